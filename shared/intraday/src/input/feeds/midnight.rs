//! Recognises the midnight that publishers and spreadsheets write when they know only an item's day.

use chrono::{DateTime, NaiveTime, Utc};
use tailcar::zone::Zone;

use super::FeedItem;
use crate::config::Dataset;

/// Marks the times that are midnight in UTC, the `source`'s zone or the dataset's as unknown. Google News uses California's,
/// and aggregators pass that on under the publisher's link.
pub(super) fn distrust(items: &mut [FeedItem], source: Option<Zone>, dataset: &Dataset) {
    let zones @ [.., california] = [Zone::utc(), source.unwrap_or(dataset.zone), Zone::named("US/Pacific")];
    let times: Vec<_> = items.iter().filter_map(|item| Some(item.published_at?.time())).collect();
    let are_all_alike = times.len() > 1 && times.iter().all(|time| *time == times[0]);
    for item in items {
        let Some(at) = item.published_at else { continue };
        let is_midnight_in = |zone: Zone| at.with_timezone(&zone).time() == NaiveTime::MIN;
        let is_googles = item.link.as_ref().is_some_and(|link| link.host_str() == Some("news.google.com"));
        let is_doubtful = zones.into_iter().any(is_midnight_in) && (are_all_alike || !is_traded(at, dataset));
        item.has_time &= !(is_doubtful || is_googles && is_midnight_in(california));
    }
}

/// Whether `at` is in a session that ends for the night. News cluster at such a time: midnight in UTC is the open in Seoul.
pub(super) fn is_traded(at: DateTime<Utc>, dataset: &Dataset) -> bool {
    let own_midnight = at.with_timezone(&dataset.zone).date_naive().into();
    dataset.session_date(at).is_some() && dataset.session.date_at(own_midnight).is_none()
}
