//! Until when requests wait: as long as a host asks for, or ever longer while a source is throttled without a time.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use chrono::{DateTime, TimeDelta, Utc};
use reqwest::Url;
use rust_decimal::Decimal;
use rust_decimal::prelude::ToPrimitive;

/// Over before the next minute's run, so that a limit for each minute costs no run.
const BACKOFF_MIN: TimeDelta = TimeDelta::seconds(45);
const BACKOFF_MAX: TimeDelta = TimeDelta::minutes(15);

#[derive(Default)]
pub(super) struct Pauses {
    hosts: Mutex<HashMap<String, DateTime<Utc>>>,
    /// By the address as configured. A host that always refuses its news may still send its bars.
    sources: Mutex<HashMap<String, Backoff>>,
}

#[derive(Default)]
struct Backoff {
    until: Option<DateTime<Utc>>,
    /// That of the last pause; zero after a success.
    length: TimeDelta,
    has_answered: bool,
}

impl Pauses {
    /// When `source` may next be asked for `url`; `None` if it may `now`.
    pub(super) fn until(&self, source: &str, url: &Url, now: DateTime<Utc>) -> Option<DateTime<Utc>> {
        let of_host = locked(&self.hosts).get(url.host_str()?).copied();
        let of_source = locked(&self.sources).get(source).and_then(|backoff| backoff.until);
        of_host.max(of_source).filter(|until| *until > now)
    }

    /// `asked` is the wait that the response names.
    pub(super) fn throttled(&self, source: &str, url: &Url, asked: Option<TimeDelta>, now: DateTime<Utc>) {
        let mut sources = locked(&self.sources);
        let backoff = sources.entry(source.to_owned()).or_default();
        if let Some(wait) = asked {
            locked(&self.hosts).insert(url.host_str().unwrap_or_default().to_owned(), now + wait);
        } else if backoff.until <= Some(now) {
            // Requests that were under way together count once.
            backoff.length = (backoff.length * 2).clamp(BACKOFF_MIN, BACKOFF_MAX);
            backoff.until = Some(now + backoff.length);
        }
    }

    pub(super) fn answered(&self, source: &str) {
        let mut sources = locked(&self.sources);
        let backoff = sources.entry(source.to_owned()).or_default();
        (backoff.length, backoff.has_answered) = (TimeDelta::zero(), true);
    }

    /// Whether `source` was throttled, and has never answered this process.
    pub(super) fn is_refused(&self, source: &str) -> bool {
        locked(&self.sources).get(source).is_some_and(|backoff| !backoff.has_answered)
    }
}

/// The wait that a header `Retry-After` asks for, in seconds or by a date. `None` if it is unreadable or over.
pub(crate) fn retry_after(header: &str) -> Option<TimeDelta> {
    let seconds = header.parse::<Decimal>().ok().and_then(|seconds| seconds.ceil().to_u32());
    let date = || Some(DateTime::parse_from_rfc2822(header).ok()?.to_utc() - Utc::now());
    seconds
        .map(|seconds| TimeDelta::seconds(seconds.into()))
        .or_else(date)
        .filter(|wait| *wait > TimeDelta::zero())
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::sources::Fetcher;

    impl Fetcher {
        /// For tests whose minutes take no time.
        pub(crate) fn end_pauses(&self) {
            locked(&self.http.pauses.sources).clear();
        }
    }

    #[test]
    fn pause_of_a_source_doubles_until_it_answers() {
        let (pauses, url) = (Pauses::default(), Url::parse("https://example.org/").unwrap());
        let mut now = DateTime::UNIX_EPOCH;
        let mut refuse = || {
            (0..4).for_each(|_| pauses.throttled("news", &url, None, now));
            assert_eq!(pauses.until("bars", &url, now), None);
            let length = pauses.until("news", &url, now).unwrap() - now;
            now += length;
            length.num_seconds()
        };

        assert_eq!([(); 7].map(|()| refuse()), [45, 90, 180, 360, 720, 900, 900]);
        assert!(pauses.is_refused("news"));
        pauses.answered("news");
        assert_eq!((refuse(), pauses.is_refused("news")), (45, false));
    }

    #[test]
    fn wait_that_is_over_or_unreadable_is_none() {
        assert_eq!(["0", "-1", "soon", "Wed, 04 Apr 2018 15:30:00 GMT"].map(retry_after), [None; 4]);
    }
}
