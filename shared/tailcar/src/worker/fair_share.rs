//! The rule by which a worker's destinations share a scarce resource. A *unit* of it is either a connection for transactions or
//! a child process.
//!
//! A free unit goes to the waiting destination that holds the fewest, and among equals to the one whose last grant is the
//! oldest. If the worker has several competing destinations, the last free unit goes only to one that holds none. So a
//! destination whose jobs are stuck cannot stop all the others.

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

    /// The most connections or processes that one destination can hold.
    pub fn share_max(&self) -> usize {
        self.total.saturating_sub(self.reserve()).max(1)
    }

    pub fn holds_fewer_than_another(&self, destination: &str) -> bool {
        let held = self.usage(destination).held;
        self.usage.values().any(|other| other.held > held)
    }

    /// How many of the `wanted` connections or processes `destination` could take now.
    pub fn available(&self, destination: &str, wanted: usize) -> usize {
        let own = self.usage(destination);
        let free = self.total.saturating_sub(self.usage.values().map(|each| each.held).sum());
        let rivals = self.usage.iter().filter(|(name, each)| each.waiting > 0 && **name != destination);
        let first_rival = rivals.map(|(_, rival)| (rival.held, rival.last_grant)).min();
        let may_take = |taken: &usize| {
            let held = own.held + taken;
            free - taken > self.reserve().min(held)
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

    /// Returns how many connections or processes are kept for destinations that hold none: one, unless there is only one
    /// destination.
    fn reserve(&self) -> usize {
        usize::from(self.usage.len() > 1)
    }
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
}
