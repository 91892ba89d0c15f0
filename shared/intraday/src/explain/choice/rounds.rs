//! When a model is asked about a move, and how often. Pure.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use super::question::{Answer, Question};
use crate::config::ModelSettings;

/// The least minutes after each call, so that a burst of news does not use up all of them. The last repeats.
const WAIT_MINUTES: [i64; 3] = [10, 20, 60];
/// The same for a headline that names the company. Shorter, so that it takes the call before the market's chatter does.
const NAMED_WAIT_MINUTES: [i64; 2] = [1, 4];
/// How many calls are kept for the second half of the period, besides the one after the close.
const LATE_CALLS: u32 = 2;

/// After so many refusals in a row the call counts as failed, so that a server that always refuses is not asked for ever.
/// With [`BACKOFF_MAX`] they take at least an hour.
const REFUSALS_MAX: u32 = 20;
const BACKOFF_MAX: Duration = Duration::from_mins(5);
/// A daily quota is renewed by then, whatever the server says.
const WAIT_MAX: Duration = Duration::from_hours(24);

/// The choose jobs of one trigger so far, as they are stored.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Rounds {
    pub ended: u32,
    /// How many of them needed the model, and when the last of those ended.
    calls: u32,
    called_at: Option<DateTime<Utc>>,
    /// That one got no response.
    pub has_failed: bool,
    /// How often in a row the server has been too busy, and when it may be asked again. Those rounds are no calls.
    pub refusals: u32,
    refused_until: Option<DateTime<Utc>>,
    /// The newest. Its question may be outdated.
    pub answer: Option<Answer>,
}

/// How a round ends.
#[derive(Clone, Debug)]
pub enum Outcome {
    Answered(Answer),
    /// The server is throttled or overloaded, and may have said for how long.
    Refused(Option<Duration>),
    /// The model has failed, or the day's budget is used up.
    Failed,
    /// There was nothing to ask any more.
    Needless,
}

/// When the next call is due.
#[derive(Clone, Copy, Debug)]
pub(super) struct Due {
    pub regular: DateTime<Utc>,
    /// An earlier time, if a new headline names the company.
    pub early: Option<DateTime<Utc>>,
}

impl Rounds {
    /// When `question` may be asked; `None` if it need not, or no call is left.
    pub(super) fn next_call(&self, question: &Question, settings: &ModelSettings) -> Option<Due> {
        let Due { regular, early } = self.planned_call(question, settings)?;
        let allowed = |at: DateTime<Utc>| self.refused_until.map_or(at, |until| until.max(at));
        Some(Due { regular: allowed(regular), early: early.map(allowed) })
    }

    /// Of six calls, two are for any change, one for a headline that names the company, two for such headlines in the second
    /// half of the period, and one for when the news are in. The later of those two waits for the last quarter, so that
    /// chatter cannot take both at once.
    fn planned_call(&self, question: &Question, settings: &ModelSettings) -> Option<Due> {
        if !question.is_open(self.answer.as_ref()) || self.calls >= settings.calls_per_move {
            return None;
        }
        if self.is_last_call(settings) {
            return Some(Due { regular: question.news_in_at, early: None });
        }
        let after = |waits: &[i64]| {
            let minutes = waits.iter().take(self.calls as usize).next_back().copied().unwrap_or_default();
            (self.called_at.unwrap_or_default() + TimeDelta::minutes(minutes)).min(question.news_in_at)
        };
        let live_calls = settings.calls_per_move - 1;
        let free_calls = (live_calls / 2).max(1);
        let regular = if self.calls < free_calls { after(&WAIT_MINUTES) } else { question.news_in_at };
        let first_late_call = live_calls.saturating_sub(LATE_CALLS).max(free_calls + 1);
        let named = question.newest_unseen_named(self.answer.as_ref());
        let is_urgent = named.is_some_and(|at| self.calls < first_late_call || at >= question.halftime);
        let mut early = after(&NAMED_WAIT_MINUTES);
        if self.calls > first_late_call {
            early = early.max(question.last_quarter);
        }
        Some(Due { regular, early: (is_urgent && early < regular).then_some(early) })
    }

    pub(super) fn is_first_call(&self) -> bool {
        self.calls == 0
    }

    pub(super) fn is_last_call(&self, settings: &ModelSettings) -> bool {
        self.calls + 1 == settings.calls_per_move
    }

    pub(super) fn after(self, outcome: Outcome, now: DateTime<Utc>) -> Self {
        let ended = self.ended + 1;
        let called = Self { ended, calls: self.calls + 1, called_at: Some(now), ..Self::default() };
        match outcome {
            Outcome::Answered(answer) => Self { answer: Some(answer), ..called },
            Outcome::Refused(asked) if self.refusals < REFUSALS_MAX => {
                let backoff = Duration::from_secs(1 << self.refusals).min(BACKOFF_MAX);
                let refused_until = Some(now + asked.unwrap_or_default().clamp(backoff, WAIT_MAX));
                Self { ended, has_failed: true, refusals: self.refusals + 1, refused_until, ..self }
            }
            Outcome::Refused(_) | Outcome::Failed => Self { has_failed: true, answer: self.answer, ..called },
            Outcome::Needless => Self { ended, ..self },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_no_calls_until_they_have_lasted_an_hour() {
        let (mut rounds, mut now) = (Rounds::default(), DateTime::UNIX_EPOCH);
        while rounds.is_first_call() {
            rounds = rounds.after(Outcome::Refused(None), now);
            now = rounds.refused_until.unwrap_or(now);
        }
        assert_eq!((rounds.ended, now.timestamp() / 3_600), (REFUSALS_MAX + 1, 1));
    }
}
