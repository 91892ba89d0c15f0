//! How often a source may be asked, and when its data are expected.

use chrono::TimeDelta;

use super::section::Section;

const DAY_MINUTES: u32 = 24 * 60;
/// Longer than the 15 minutes by which many plans delay their bars.
const BARS_STALE_MINUTES: u32 = 20;
/// Longer than a weekend.
const NEWS_STALE_MINUTES: u32 = 3 * DAY_MINUTES;
/// Providers list some headlines two or three hours late, and an outage of theirs may last a night.
const NEWS_DELAY_MINUTES: u32 = 15 * 60;
const CONCURRENCY: u32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// The most requests of one fetch, pages included.
    pub requests_max: usize,
    /// The most requests at the same time.
    pub concurrency: usize,
    /// The time between two scheduled fetches.
    pub interval: TimeDelta,
    /// How late the provider publishes. A bar is not asked for until then, and news are asked for again until then.
    pub delay: TimeDelta,
    /// How long the source may bring nothing new. For bars only trading minutes count.
    pub stale_after: Option<TimeDelta>,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            requests_max: usize::MAX,
            concurrency: CONCURRENCY as usize,
            interval: TimeDelta::minutes(1),
            delay: TimeDelta::zero(),
            stale_after: None,
        }
    }
}

impl Pace {
    pub(super) fn read(kind: &str, table: &mut Section) -> Self {
        let minutes = |count: u32| TimeDelta::minutes(count.into());
        let (delay, stale_after) = match kind {
            "bars" => (0, BARS_STALE_MINUTES),
            _ => (NEWS_DELAY_MINUTES, NEWS_STALE_MINUTES),
        };
        let stale_after = table.number("stale_after_minutes", 0..=366 * DAY_MINUTES, stale_after);
        Self {
            requests_max: table.number("requests_per_minute", 1..=1_000_000, u32::MAX) as usize,
            concurrency: table.number("concurrency", 1..=256, CONCURRENCY) as usize,
            interval: minutes(table.number("interval_minutes", 1..=DAY_MINUTES, 1)),
            delay: minutes(table.number("delay_minutes", 0..=DAY_MINUTES, delay)),
            stale_after: (stale_after > 0).then(|| minutes(stale_after)),
        }
    }
}
