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

    /// The most connections or processes that `destination` can hold.
    pub fn share_max(&self, destination: &str) -> usize {
        let reserved: usize = self.others(destination).map(|other| other.reserved).sum();
        self.total
            .saturating_sub(reserved + self.spare(destination))
            .max(self.usage(destination).reserved)
            .max(1)
    }

    pub fn holds_fewer_than_another(&self, destination: &str) -> bool {
        let held = self.usage(destination).held;
        self.usage.values().any(|other| other.held > held)
    }

    /// How many of the `wanted` connections or processes `destination` could take now.
    pub fn available(&self, destination: &str, wanted: usize) -> usize {
        let own = self.usage(destination);
        let free = self.total.saturating_sub(self.usage.values().map(|each| each.held).sum());
        let kept: usize =
            self.others(destination).map(|other| other.reserved.saturating_sub(other.held)).sum();
        let rivals = self.others(destination).filter(|other| other.waiting > 0);
        let first_rival = rivals.map(|rival| (rival.held, rival.last_grant)).min();
        let spare = self.spare(destination);
        let may_take = |taken: &usize| {
            let held = own.held + taken;
            held < own.reserved
                || free - taken > kept + spare.min(held)
                    && first_rival.is_none_or(|rival| (held, own.last_grant) <= rival)
        };
        (0..free.min(wanted)).take_while(may_take).count()
    }

    /// Gives `destination` as many of the `wanted` connections or processes as are [available](Self::available) to it, and
    /// returns how many.
    pub fn grant(&mut self, destination: &'static str, wanted: usize) -> usize {
        let granted = self.available(destination, wanted);
        if granted > 0 {
            self.grants += 1;
            let (last_grant, usage) = (self.grants, self.usage_mut(destination));
            *usage = Usage { held: usage.held + granted, last_grant, ..*usage };
        }
        granted
    }

    /// Returns how many connections or processes `destination` leaves to those that hold none: one, unless all others have reserved
    /// their own.
    fn spare(&self, destination: &str) -> usize {
        usize::from(self.others(destination).any(|other| other.reserved == 0))
    }

    fn others(&self, destination: &str) -> impl Iterator<Item = &Usage> {
        self.usage.iter().filter(move |(name, _)| **name != destination).map(|(_, usage)| usage)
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
        assert_eq!(share.available("a", 9), 5);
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
        assert_eq!((share.share_max("a"), share.available("a", 9)), (3, 3));

        assert_eq!(["a", "b", "c", "d"].map(|name| share.grant(name, 1)), [1, 1, 1, 0]);
        share.usage_mut("d").waiting = 1;

        assert_eq!(share.grant("urgent", 9), 2);
    }
}
