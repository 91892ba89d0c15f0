//! What the cases have reached, so that the test fails if they miss the interesting places.

use std::collections::BTreeSet;

use tailcar::attempt::answer::Answer;
use tailcar::job::JobStatus;

use crate::model::outcome::Outcome;
use crate::model::rows::FailureRow;

/// What every run with the default settings must reach, as outcomes are written.
const WANTED: [&str; 51] = [
    "Exchanged(Some(Done)",
    "Exchanged(Some(Lost)",
    "}, true)",
    "}, false)",
    "Action(\"RUN",
    "Action(\"DELETE",
    "Action(\"KEEP",
    "Cancelled { was: Scheduled }",
    "Cancelled { was: Running }",
    "Cancelled { was: Dead }",
    "Finished(Succeeded)",
    "Rescheduled { was: Queued }",
    "Rescheduled { was: Retrying }",
    "Rescheduled { was: Cancelled }",
    "TooLate(Running)",
    "Ended(InOutbox)",
    "Renewed(true)",
    "Renewed(false)",
    "Woken(true)",
    "Resumed(true)",
    "Lost",
    "Dead",
    "Waiting",
    "Rows(0)",
    "Superseded",
    "Finished",
    "Held",
    "Returned",
    "Released(Dead)",
    "pauses: 2",
    "UnknownJob",
    "WrongDestination",
    "FutureGeneration",
    "BackingOff",
    "failures: 1",
    "Buried(0)",
    "Buried(1)",
    "Moved",
    "Already",
    "Stale",
    "NotDead",
    "Missing",
    "Requeued([P",
    "Expired([P",
    "Removed(0)",
    "Removed(1)",
    "second life SUCCEEDED",
    "reason: \"ATTEMPTS_EXHAUSTED\", is_skipped: false",
    "reason: \"EXPIRED\", is_skipped: false",
    "reason: \"UNREADABLE\", is_skipped: false",
    "is_skipped: true",
];

/// The outcomes so far.
#[derive(Default)]
pub struct Seen(BTreeSet<String>);

impl Seen {
    pub fn note(&mut self, outcome: &Outcome) {
        if let Outcome::Answers(answers) = outcome {
            self.0.extend(answers.iter().map(|answer| format!("answer {answer:?}")));
        }
        self.0.insert(format!("{outcome:?}"));
    }

    /// Records the states of jobs that were removed and enqueued again.
    pub fn note_second_lives(&mut self, states: impl Iterator<Item = JobStatus>) {
        self.0.extend(states.map(|status| format!("second life {status}")));
    }

    pub fn record_failure_jobs(&mut self, rows: &[FailureRow]) {
        self.0.extend(rows.iter().map(|row| format!("{row:?}")));
    }

    /// Adds what another case has reached.
    pub fn add(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// What should have been reached but was not.
    pub fn missing(&self) -> Vec<String> {
        // No wait here is so short that its message stays in the queue.
        let answers = Answer::ALL.into_iter().filter(|answer| *answer != Answer::Early);
        let answers = answers.map(|answer| format!("answer {answer:?}"));
        let wanted = WANTED.into_iter().map(str::to_owned).chain(answers);
        wanted.filter(|words| !self.0.iter().any(|outcome| outcome.contains(words.as_str()))).collect()
    }
}
