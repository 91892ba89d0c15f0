//! Recognises the midnight that publishers and spreadsheets write when they know only an item's day.

use chrono::{DateTime, NaiveTime, Utc};
use tailcar::zone::Zone;

use super::FeedItem;
use crate::config::Dataset;

/// Google News uses California's midnight.
const GOOGLES_ZONE: &str = "America/Los_Angeles";

/// Whether `text`, which was read as `at`, is midnight as written, in whichever zone. Aggregators pass Google's on under the
/// publisher's link, so it is also known by its form. With a local offset, the same instant is an ordinary hour in Europe.
pub(super) fn is_written(text: &str, at: DateTime<Utc>, dataset: &Dataset) -> bool {
    let is_googles = text.ends_with("GMT") && is_in(at, Zone::named(GOOGLES_ZONE));
    (text.contains("00:00:00") || is_googles) && !is_traded(at, dataset)
}

/// Marks the times that are midnight in UTC, the `source`'s zone or the dataset's as unknown, and Google's under its own link.
pub(super) fn distrust(items: &mut [FeedItem], source: Option<Zone>, dataset: &Dataset) {
    let times: Vec<_> = items.iter().filter_map(|item| Some(item.published_at?.time())).collect();
    let are_all_alike = times.len() > 1 && times.iter().all(|time| *time == times[0]);
    for item in items {
        let Some(at) = item.published_at else { continue };
        let is_googles = item.link.as_ref().is_some_and(|link| link.host_str() == Some("news.google.com"));
        let is_midnight = is_in(at, Zone::utc()) || is_in(at, source.unwrap_or(dataset.zone));
        item.has_time &= !(is_midnight && (are_all_alike || !is_traded(at, dataset))
            || is_googles && is_in(at, Zone::named(GOOGLES_ZONE)));
    }
}

fn is_in(at: DateTime<Utc>, zone: Zone) -> bool {
    at.with_timezone(&zone).time() == NaiveTime::MIN
}

/// Whether `at` is in a session that ends for the night. News cluster at such a time: midnight in UTC is the open in Seoul.
fn is_traded(at: DateTime<Utc>, dataset: &Dataset) -> bool {
    let own_midnight = at.with_timezone(&dataset.zone).date_naive().into();
    dataset.session_date(at).is_some() && dataset.session.date_at(own_midnight).is_none()
}
