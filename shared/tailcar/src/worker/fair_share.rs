//! The rule by which a worker's destinations share a scarce resource. A *unit* of it is either a connection for transactions or
//! a child process.
//!
//! A free unit goes to the waiting destination that holds the fewest, and among equals to the one whose last grant is the
//! oldest. If the worker has several competing destinations, the last free unit goes only to one that holds none. So a
//! destination whose jobs are stuck cannot stop all the others.
//!
//! Units that the pipeline has [reserved](crate::Pipeline::reserve) for a destination go to no other, and it gets them without a
//! turn.

use std::collections::BTreeMap;
use std::mem;

#[derive(Default)]
pub(super) struct FairShare {
    pub total: usize,
    usage: BTreeMap<&'static str, Usage>,
    /// How many calls of `grant` have handed out anything so far. The count also serves as the sequence number of the newest
    /// grant.
    grants: u64,
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Usage {
    pub held: usize,
    pub waiting: usize,
    pub reserved: usize,
    /// The value of `FairShare::grants` when this destination last got a connection or a process. Among destinations that hold
    /// equally many, the one with the lowest value is served first.
    last_grant: u64,
}

impl FairShare {
    pub fn usage(&self, destination: &str) -> Usage {
        self.usage.get(destination).copied().unwrap_or_default()
    }

    /// Returns how much `destination` holds and waits for. The first call registers the destination, so that the last free
    /// connection or process is from then on kept for a destination that holds none.
    pub fn usage_mut(&mut self, destination: &'static str) -> &mut Usage {
        self.usage.entry(destination).or_default()
    }

    /// Sums up what all destinations hold and wait for. Each question to the result then takes no longer with many destinations.
    pub fn survey(&self) -> Survey<'_> {
        let mut survey = Survey {
            share: self,
            free: self.total,
            kept: 0,
            most_held: 0,
            unreserved: 0,
            first_waiting: [None; 2],
        };
        for (name, usage) in &self.usage {
            survey.free = survey.free.saturating_sub(usage.held);
            survey.kept += usage.kept();
            survey.most_held = survey.most_held.max(usage.held);
            survey.unreserved += usize::from(usage.reserved == 0);
            let mut turn = (usage.waiting > 0).then_some(((usage.held, usage.last_grant), *name));
            for first in &mut survey.first_waiting {
                if first.is_none() || turn.is_some() && turn < *first {
                    mem::swap(first, &mut turn);
                }
            }
        }
        survey
    }

    /// Gives `destination` as many of the `wanted` connections or processes as are [available](Survey::available) to it, and
    /// returns how many.
    pub fn grant(&mut self, destination: &'static str, wanted: usize) -> usize {
        let granted = self.survey().available(destination, wanted);
        if granted > 0 {
            self.grants += 1;
            let (last_grant, usage) = (self.grants, self.usage_mut(destination));
            *usage = Usage { held: usage.held + granted, last_grant, ..*usage };
        }
        granted
    }
}

impl Usage {
    /// How many of its reserved units the destination does not hold.
    fn kept(self) -> usize {
        self.reserved.saturating_sub(self.held)
    }
}

/// A destination's place among those that wait: how many units it holds, and its last grant. The lowest is served first.
type Turn = (usize, u64);

pub(super) struct Survey<'a> {
    pub share: &'a FairShare,
    free: usize,
    /// How many units are reserved and not held.
    kept: usize,
    most_held: usize,
    /// How many destinations have reserved nothing.
    unreserved: usize,
    /// Two, so that the first has a rival to compare with.
    first_waiting: [Option<(Turn, &'static str)>; 2],
}

impl Survey<'_> {
    /// The most connections or processes that `destination` can hold.
    pub fn share_max(&self, destination: &str) -> usize {
        let own = self.share.usage(destination).reserved;
        let reserved: usize = self.share.usage.values().map(|each| each.reserved).sum();
        self.share.total.saturating_sub(reserved - own + self.spare(destination)).max(own).max(1)
    }

    pub fn holds_fewer_than_another(&self, destination: &str) -> bool {
        self.share.usage(destination).held < self.most_held
    }

    /// How many of the `wanted` connections or processes `destination` could take now.
    pub fn available(&self, destination: &str, wanted: usize) -> usize {
        let own = self.share.usage(destination);
        let (kept, spare) = (self.kept - own.kept(), self.spare(destination));
        let first_rival = self.first_waiting.iter().flatten().find(|(_, name)| *name != destination);
        let may_take = |taken: &usize| {
            let held = own.held + taken;
            held < own.reserved
                || self.free - taken > kept + spare.min(held)
                    && first_rival.is_none_or(|(rival, _)| (held, own.last_grant) <= *rival)
        };
        (0..self.free.min(wanted)).take_while(may_take).count()
    }

    /// Returns how many connections or processes `destination` leaves to those that hold none: one, unless all others have reserved
    /// their own.
    fn spare(&self, destination: &str) -> usize {
        let is_unreserved = self.share.usage.get(destination).is_some_and(|own| own.reserved == 0);
        usize::from(self.unreserved > usize::from(is_unreserved))
    }
}

/// Checks that `total` units, which a message calls `units`, are enough for the destinations that share them. `reserved` says how many
/// each has reserved. Those that have reserved none need one between them.
pub(super) fn check_reserved(total: usize, units: &str, reserved: &[usize]) -> Result<(), String> {
    let sum: usize = reserved.iter().sum();
    let needed = sum + usize::from(reserved.contains(&0));
    if reserved.len() > 1 && sum > 0 && total < needed {
        return Err(format!(
            "its destinations need {needed} {units} with what the pipeline reserves, but it has {total}"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_unit_is_for_a_destination_without_one_and_a_free_one_for_that_with_the_fewest() {
        let mut share = FairShare { total: 5, ..FairShare::default() };
        share.usage_mut("a");
        assert_eq!(share.survey().available("a", 9), 5);
        share.usage_mut("b");
        assert_eq!((share.grant("a", 9), share.grant("b", 9)), (4, 1));

        share.usage_mut("b").waiting = 1;
        share.usage_mut("a").held = 2;

        assert_eq!((share.grant("a", 9), share.grant("b", 9)), (0, 1));
    }

    #[test]
    fn reserved_units_stay_free_beside_any_number_of_busy_destinations() {
        let mut share = FairShare { total: 5, ..FairShare::default() };
        share.usage_mut("urgent").reserved = 2;
        share.usage_mut("a");
        assert_eq!((share.survey().share_max("a"), share.survey().available("a", 9)), (3, 3));

        assert_eq!(["a", "b", "c", "d"].map(|name| share.grant(name, 1)), [1, 1, 1, 0]);
        share.usage_mut("d").waiting = 1;

        assert_eq!(share.grant("urgent", 9), 2);
    }
}
