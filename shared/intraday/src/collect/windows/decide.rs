//! Which bars of a window change, given those that are stored and what the sources returned.
//!
//! | | adds | changes | removes |
//! |---|---|---|---|
//! | schedule | yes | each bar at most nine times | never |
//! | replay | yes | yes | between bars that were returned for the symbol |
//! | backfill | yes | never | never |
//!
//! A backfill makes no jobs, so triggers ignore what it adds. A replay writes those bars again, as ordinary ones.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use tailcar::window::Seen;

use crate::collect::coverage::heard::Heard;
use crate::collect::plan::Purpose;
use crate::collect::price_bar::{Changes, StoredBar};
use crate::input::bars::Bar;

/// After so many the schedule stops correcting a bar: its source changes with each fetch.
const CORRECTIONS_MAX: i16 = 9;

/// What happened to a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WindowOutcome {
    Opened,
    Corrected {
        generation: i32,
    },
    /// Collected before with the same content.
    Unchanged,
    /// Left to a later run: a source has not answered, or the window is in use or was refused.
    Postponed,
    /// Another run changed it after we read it: fetch again.
    ChangedMeanwhile,
}

#[derive(Default)]
pub(super) struct Decision {
    pub changes: Changes,
    /// A bar stays although the sources have other values or lack it.
    pub is_different: bool,
    /// A replay keeps a bar because a source has not answered for it.
    pub is_unanswered: bool,
}

/// The bars of a minute by symbol, each with the rank of its source. A later source wins.
pub(super) type Offered<'h> = BTreeMap<&'h str, (usize, &'h Bar)>;

pub(super) fn offered<'h>(heard: &'h [Heard<'_>], start: DateTime<Utc>) -> Offered<'h> {
    let mut offered = Offered::new();
    for (rank, source) in heard.iter().enumerate() {
        let bars = source.bars.get(&start).into_iter().flatten();
        offered.extend(bars.map(|(symbol, bar)| (symbol.as_str(), (rank, bar))));
    }
    offered
}

/// `stored` has at least the bars of the `offered` symbols, and for a replay all.
pub(super) fn decide(
    purpose: Purpose,
    start: DateTime<Utc>,
    seen: Option<&Seen>,
    stored: &BTreeMap<String, StoredBar>,
    offered: &Offered<'_>,
    heard: &[Heard<'_>],
) -> Decision {
    let mut decision = Decision::default();
    let from_backfill = purpose == Purpose::Backfill && seen.is_some_and(|seen| !seen.backfilled);
    let have_answered =
        |sources: &[Heard], symbol| sources.iter().all(|source| source.has_answered(symbol, start));
    for (symbol, (rank, bar)) in offered {
        let source_rank = i16::try_from(*rank).ok();
        let may_outrank = |old: &StoredBar| old.source_rank.is_none() || old.source_rank > source_rank;
        let bar = match stored.get(*symbol) {
            Some(StoredBar { bar: old, .. }) if heard[*rank].has_cut_volume(bar) => {
                &Bar { volume: old.volume, volume_missing: old.volume_missing, ..(*bar).clone() }
            }
            _ => *bar,
        };
        let corrections = match stored.get(*symbol) {
            None => 0,
            Some(old) if old.bar == *bar && !(old.from_backfill && purpose == Purpose::Replay) => continue,
            Some(old) if may_outrank(old) && !have_answered(&heard[rank + 1..], *symbol) => {
                decision.is_unanswered |= purpose == Purpose::Replay;
                continue;
            }
            Some(old)
                if purpose == Purpose::Replay
                    || (purpose == Purpose::Schedule && old.corrections < CORRECTIONS_MAX) =>
            {
                old.corrections.saturating_add(1)
            }
            Some(_) => {
                decision.is_different = true;
                continue;
            }
        };
        decision.changes.written.push(StoredBar {
            bar: bar.clone(),
            corrections,
            source_rank,
            from_backfill,
        });
    }
    if purpose == Purpose::Replay {
        for (symbol, old) in stored.iter().filter(|(symbol, _)| !offered.contains_key(symbol.as_str())) {
            // Only the source that brought a bar can take it back: another may never have had it.
            let own = old.source_rank.and_then(|rank| heard.get(usize::try_from(rank).ok()?));
            let witnesses = own.map_or(heard, std::slice::from_ref);
            if !have_answered(heard, symbol) {
                decision.is_unanswered = true;
            } else if witnesses.iter().any(|source| source.surrounds(symbol, start)) {
                decision.changes.removed.push(symbol.clone());
            } else {
                decision.is_different = true;
            }
        }
    }
    decision
}
