//! Decides from the seed what each worker does in each of its turns.
//!
//! A decision depends only on the seed, the worker and the turn's number. So the speed of the machine changes
//! how many turns there are, but not what happens in them.

use fastrand::Rng;

/// How the jobs behave. Successful ones are listed more often.
const BEHAVIOURS: [&str; 16] = [
    crate::family::PARENT,
    "quick",
    "apply-fails",
    "succeed",
    "succeed",
    "slow",
    "slow",
    "slow",
    "follow-up",
    "follow-up",
    "fail-once",
    "group-busy-once",
    "fail",
    "refuse",
    "kill",
    "panic",
];
/// The most jobs in one transaction of the producer.
const JOBS_MAX: i64 = 25;
/// The same for jobs that end or block a process at each attempt, since processes that only restart do no work, and for those
/// with parts.
const COSTLY_JOBS_MAX: i64 = 3;
const COSTLY: [&str; 4] = ["fail", "kill", "panic", crate::family::PARENT];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Produced {
    pub behave: &'static str,
    pub count: i64,
    /// The point at which the first process that tries it is killed, if any.
    pub fault: Option<&'static str>,
    /// Whether to enqueue the jobs again although they were committed.
    pub again: bool,
}

/// What the collector's next run finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    /// No changes.
    Nothing,
    /// A correction of the last day to this close.
    Correction(&'static str),
    Day,
}

/// How a batch is delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// Later batches are delivered first.
    pub held_back: bool,
    /// Delivered again after the function responded.
    pub twice: bool,
    /// The seed for the order of its messages.
    pub order: u64,
    /// Afterwards all messages in flight become visible too early.
    pub too_early: bool,
}

fn dice(seed: u64, member: u64, turn: u64) -> Rng {
    // Large odd factors, so that neighbouring turns get unrelated random numbers.
    let member = member.wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let turn = turn.wrapping_mul(0xD1B5_4A32_D192_ED03);
    Rng::with_seed(seed ^ member.rotate_left(17) ^ turn)
}

pub fn produced(seed: u64, member: u64, turn: u64) -> Produced {
    let mut dice = dice(seed, member, turn);
    let behave = BEHAVIOURS[dice.usize(0..BEHAVIOURS.len())];
    Produced {
        behave,
        count: dice.i64(1..=if COSTLY.contains(&behave) { COSTLY_JOBS_MAX } else { JOBS_MAX }),
        fault: match dice.u32(0..8) {
            0 => Some("subject::commit.before:kill:1"),
            1 => Some("subject::commit.after:kill:1"),
            _ => None,
        },
        again: dice.u32(0..8) == 0,
    }
}

pub fn news(seed: u64, member: u64, turn: u64) -> News {
    match dice(seed, member, turn).u32(0..6) {
        0 => News::Correction("100"),
        1 => News::Correction("120"),
        2 => News::Nothing,
        _ => News::Day,
    }
}

pub fn delivery(seed: u64, member: u64, turn: u64) -> Delivery {
    let mut dice = dice(seed, member, turn);
    Delivery {
        held_back: dice.u32(0..6) == 0,
        twice: dice.u32(0..4) == 0,
        order: dice.u64(..),
        too_early: dice.u32(0..8) == 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decisions(seed: u64, member: u64) -> Vec<(Produced, News, Delivery)> {
        let turn =
            |turn| (produced(seed, member, turn), news(seed, member, turn), delivery(seed, member, turn));
        (0..200).map(turn).collect()
    }

    #[test]
    fn seed_decides_the_same_turns_each_time_and_another_seed_or_member_other_ones() {
        assert_eq!(decisions(7, 1), decisions(7, 1));
        assert_ne!(decisions(7, 1), decisions(8, 1));
        assert_ne!(decisions(7, 1), decisions(7, 2));
    }

    #[test]
    fn every_behaviour_and_every_kind_of_delivery_comes_up() {
        let decisions = decisions(1, 1);

        for behave in BEHAVIOURS {
            assert!(decisions.iter().any(|(produced, ..)| produced.behave == behave), "{behave}");
        }
        assert!(decisions.iter().any(|(produced, ..)| produced.fault.is_some() && produced.again));
        assert!(decisions.iter().any(|(_, news, _)| *news == News::Nothing));
        for is_so in [|it: &Delivery| it.held_back, |it: &Delivery| it.twice, |it: &Delivery| it.too_early] {
            assert!(decisions.iter().any(|(.., delivery)| is_so(delivery)));
        }
    }
}
