//! When a model is asked about a move, and how often. Pure.

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use super::question::{Answer, Question};
use crate::config::ModelSettings;

/// The least minutes after each call, so that a burst of news does not use up all of them. The last repeats.
const WAIT_MINUTES: [i64; 4] = [1, 4, 15, 60];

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
    /// The newest. Its question may be outdated.
    pub answer: Option<Answer>,
}

/// How a round ends.
#[derive(Clone, Debug)]
pub enum Outcome {
    Answered(Answer),
    /// The model is unavailable, or the day's budget is used up.
    Failed,
    /// There was nothing to ask any more.
    Needless,
}

impl Rounds {
    /// When `question` may be asked; `None` if it need not, or no call is left.
    pub(super) fn next_call(&self, question: &Question, settings: &ModelSettings) -> Option<DateTime<Utc>> {
        if !question.is_open(self.answer.as_ref()) || self.calls >= settings.calls_per_move {
            return None;
        }
        if self.is_last_call(settings) {
            return Some(question.news_in_at);
        }
        let minutes = WAIT_MINUTES.into_iter().take(self.calls as usize).next_back().unwrap_or_default();
        Some((self.called_at.unwrap_or_default() + TimeDelta::minutes(minutes)).min(question.news_in_at))
    }

    pub(super) fn is_last_call(&self, settings: &ModelSettings) -> bool {
        self.calls + 1 == settings.calls_per_move
    }

    pub(super) fn after(self, outcome: Outcome, now: DateTime<Utc>) -> Self {
        let (ended, calls, called_at) = (self.ended + 1, self.calls + 1, Some(now));
        match outcome {
            Outcome::Answered(answer) => {
                Self { ended, calls, called_at, has_failed: false, answer: Some(answer) }
            }
            Outcome::Failed => Self { ended, calls, called_at, has_failed: true, ..self },
            Outcome::Needless => Self { ended, ..self },
        }
    }
}
