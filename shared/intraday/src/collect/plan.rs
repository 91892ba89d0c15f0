//! The requests to the collector, and which windows each of them covers. Whether a window needs work is
//! decided later.

use chrono::{DateTime, TimeDelta, Utc};
use serde::Deserialize;
use serde_json::Value;

use super::coverage::requests::bars_max;
use crate::config::Dataset;
use crate::config::calendar::{WINDOW, covers, floor};

/// How far back a scheduled run looks for missing windows. Older ones need a backfill.
pub const LOOK_BACK: TimeDelta = TimeDelta::minutes(60);

/// How long a scheduled run may take until it has finished the windows of its look-back.
const RUN_MAX: TimeDelta = TimeDelta::minutes(5);

/// The most windows per run: a month of sessions, more than a run has time for.
const WINDOWS_MAX: usize = 10_000;
/// A range is cut to what fits into `max_bytes`, but to no fewer windows than this.
const WINDOWS_MIN: usize = 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CollectRequest {
    /// Catch up, then close the window that just ended.
    Schedule {
        /// `None`: all datasets.
        dataset: Option<String>,
        /// Run as if the schedule had fired at this instant; `None`: now, by the database's clock.
        at: Option<DateTime<Utc>>,
    },
    /// Collect the windows of a range, including existing ones.
    Range {
        dataset: String,
        /// Start of the first window.
        from: DateTime<Utc>,
        /// Start of the last window, inclusive.
        to: DateTime<Utc>,
        /// Store missing windows without jobs, instead of replaying them as if in real time.
        backfill: bool,
    },
}

/// Why a request is refused. The caller has to correct it.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error(
        "invalid request: expected {{}}, {{\"dataset\", \"at\"}} or {{\"dataset\", \"from\", \"to\", \"backfill\"}} \
         with times such as 2018-04-04T13:31:00Z"
    )]
    Invalid(#[source] Option<serde_json::Error>),
    #[error("the range ends before it begins")]
    Backwards,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    dataset: Option<String>,
    at: Option<DateTime<Utc>>,
    from: Option<DateTime<Utc>>,
    to: Option<DateTime<Utc>>,
    #[serde(default)]
    backfill: bool,
}

impl CollectRequest {
    /// Reads an invocation's event: a request by hand, or whatever a schedule sends.
    pub fn parse(event: Value) -> Result<Self, RequestError> {
        // EventBridge events have these fields, requests do not.
        if event.get("detail-type").is_some() || event.is_null() {
            return Ok(Self::Schedule { dataset: None, at: None });
        }
        let fields: Fields =
            serde_json::from_value(event).map_err(|error| RequestError::Invalid(Some(error)))?;
        if [fields.at, fields.from, fields.to].into_iter().flatten().any(|instant| !covers(instant)) {
            return Err(RequestError::Invalid(None));
        }
        match fields {
            Fields { dataset: Some(dataset), at: None, from: Some(from), to: Some(to), backfill } => {
                if from > to {
                    return Err(RequestError::Backwards);
                }
                Ok(Self::Range { dataset, from, to, backfill })
            }
            Fields { dataset, at, from: None, to: None, backfill: false }
                if at.is_none() || dataset.is_some() =>
            {
                Ok(Self::Schedule { dataset, at })
            }
            _ => Err(RequestError::Invalid(None)),
        }
    }
}

/// Why windows are collected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Close the window that just ended, and catch up on missing or incomplete ones in the look-back.
    Schedule,
    /// Collect a range as if each minute had just ended. Existing windows are compared too.
    Replay,
    /// Store missing windows, without jobs, and add missing bars to those that exist.
    Backfill,
}

/// The windows of one run.
pub(super) struct Plan {
    pub purpose: Purpose,
    /// The minute in which the run counts as started.
    pub now: DateTime<Utc>,
    /// Oldest first. The schedule adds older ones that are still in doubt.
    pub windows: Vec<DateTime<Utc>>,
    /// How far back the sources are read.
    pub since: DateTime<Utc>,
    /// News published before this instant are collected; `None`: no news in this run.
    pub news_until: Option<DateTime<Utc>>,
    /// How many requested windows are left to the schedule.
    pub too_recent: usize,
    /// The first window of the range that is left to another run.
    pub next: Option<DateTime<Utc>>,
}

impl Plan {
    pub(super) fn of(request: &CollectRequest, dataset: &Dataset, clock: DateTime<Utc>) -> Self {
        let plan = match request {
            CollectRequest::Schedule { at, .. } => {
                Self::schedule(dataset, floor(at.unwrap_or(clock).min(clock)))
            }
            CollectRequest::Range { from, to, backfill, .. } => {
                let purpose = if *backfill { Purpose::Backfill } else { Purpose::Replay };
                Self::range(purpose, dataset, *from, *to, clock)
            }
        };
        Self { news_until: plan.news_until.filter(|_| !dataset.is_extended()), ..plan }
    }

    fn schedule(dataset: &Dataset, end: DateTime<Utc>) -> Self {
        let windows = dataset.windows_between(end - LOOK_BACK, end - WINDOW).collect();
        Self { purpose: Purpose::Schedule, windows, since: end - LOOK_BACK, ..Self::only_news(end) }
    }

    /// A run without windows, for news of before the minute `now`.
    pub(super) fn only_news(now: DateTime<Utc>) -> Self {
        Self {
            purpose: Purpose::Replay,
            now,
            windows: Vec::new(),
            since: now,
            news_until: Some(now),
            too_recent: 0,
            next: None,
        }
    }

    /// Leaves out windows that have not ended. A backfill also skips the schedule's look-back: windows it
    /// stored there would never get jobs. And it skips the minutes just before, which a scheduled run may still
    /// be working on.
    pub(super) fn range(
        purpose: Purpose,
        dataset: &Dataset,
        from: DateTime<Utc>,
        to: DateTime<Utc>,
        clock: DateTime<Utc>,
    ) -> Self {
        let mut asked = dataset.windows_between(from, to).peekable();
        let ended = std::iter::from_fn(|| asked.next_if(|start| *start + WINDOW <= clock));
        let fitting = dataset.bars.iter().map(|source| bars_max(source) / dataset.instruments.len().max(1));
        let most = fitting.fold(WINDOWS_MAX, usize::min).max(WINDOWS_MIN);
        let mut windows: Vec<_> = ended.take(most).collect();
        let next = asked.next();
        // News do not end with the session: those of a night between two runs belong to the first.
        let end = next.unwrap_or(floor(to) + WINDOW).min(floor(clock));
        let (mut too_recent, mut news_until) = (0, (from < end).then_some(end));
        if purpose == Purpose::Backfill {
            let old = windows.partition_point(|start| *start < floor(clock) - LOOK_BACK - RUN_MAX);
            (too_recent, news_until) = (windows.len() - old, None);
            windows.truncate(old);
        }
        Self { purpose, now: floor(clock), windows, since: from, news_until, too_recent, next }
    }
}

/// The number of the period of `minutes` that holds `at`, if periods begin `offset` minutes early. Work that is due once in
/// each period keeps its rhythm when a run is missed.
pub(super) fn slot(at: DateTime<Utc>, minutes: usize, offset: usize) -> usize {
    (usize::try_from(at.timestamp() / 60).unwrap_or_default() + offset) / minutes
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn parse(text: &str) -> Result<CollectRequest, RequestError> {
        CollectRequest::parse(serde_json::from_str(text).unwrap())
    }

    #[test]
    fn schedule_asks_for_every_dataset_now() {
        let expected = CollectRequest::Schedule { dataset: None, at: None };
        assert_eq!(parse("{}").unwrap(), expected);
        assert_eq!(parse("null").unwrap(), expected);
        let event = r#"{"version":"0","detail-type":"Scheduled Event","source":"aws.events","detail":{}}"#;
        assert_eq!(parse(event).unwrap(), expected);
    }

    #[test]
    fn dataset_and_instant_ask_as_if_the_schedule_had_fired_then() {
        let request = parse(r#"{"dataset":"us8","at":"2018-04-04T09:31:00-04:00"}"#).unwrap();
        let at = Some("2018-04-04T13:31:00Z".parse().unwrap());
        assert_eq!(request, CollectRequest::Schedule { dataset: Some("us8".to_owned()), at });
    }

    #[test]
    fn range_is_replayed_unless_it_says_backfill() {
        let range = r#""dataset":"us8","from":"2018-04-04T13:30:00Z","to":"2018-04-04T20:00:00Z""#;
        assert_matches!(parse(&format!("{{{range}}}")), Ok(CollectRequest::Range { backfill: false, .. }));
        let backfill = parse(&format!("{{{range},\"backfill\":true}}"));
        assert_matches!(backfill, Ok(CollectRequest::Range { backfill: true, .. }));
    }

    #[test]
    fn half_a_request_is_refused() {
        for text in [
            r#"{"at":"2018-04-04T13:31:00Z"}"#,
            r#"{"dataset":"us8","from":"2018-04-04T13:31:00Z"}"#,
            r#"{"dataset":"us8","backfill":true}"#,
            r#"{"dataset":"us8","at":"13:31"}"#,
            r#"{"dataset":"us8","until":"2018-04-04T13:31:00Z"}"#,
            r#"{"dataset":"us8","at":"-262143-01-01T00:00:00Z"}"#,
            r#"{"dataset":"us8","from":"2018-04-04T13:31:00Z","to":"+262142-12-31T23:59:00Z"}"#,
            "[]",
        ] {
            assert_matches!(parse(text), Err(RequestError::Invalid(_)), "{text}");
        }
        let backwards = r#"{"dataset":"us8","from":"2018-04-04T13:31:00Z","to":"2018-04-04T13:30:00Z"}"#;
        assert_matches!(parse(backwards), Err(RequestError::Backwards));
    }
}
