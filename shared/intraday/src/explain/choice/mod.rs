//! A model chooses the cause of a move among the headlines, or says that there is none.
//!
//! An explain job never waits for it: it applies the stored answer, and enqueues a choose job if the question has changed
//! since. That job asks, stores the answer and explains again. Its key is the number of the round, so however much news
//! arrives, a round has one such job, and one more if a headline brings it forward. The later of the two is stale.

mod listing;
mod question;
mod rounds;
mod rows;
mod scope;

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use tailcar::lambda::telemetry::Chain;
use tailcar::{Failure, Handler, Job, JobType, Payload};
use tracing::warn;

use self::question::{Pick, Question};
use self::rounds::{Outcome, Rounds};
pub(super) use self::scope::Scope;
use super::evidence::TriggerEvidence;
use super::trigger::TriggerKey;
use super::{Subject, since_close};
use crate::config::{Config, Dataset, ModelSettings};
use crate::job_types::CHOOSE;
use crate::model::Model;
use crate::model::client::AskError;
use crate::model::prompt::Prompt;

/// The first call about a past session is made once none of its news has been read for this long.
const QUIET: Duration = Duration::from_secs(30);
/// Other calls wait longer, or a catch-up that pauses for each minute's budget of requests would use up all of them.
const LONG_QUIET: Duration = Duration::from_mins(3);
const PERMIT_WAIT: Duration = Duration::from_secs(3);
/// The last call waits this long in any case: a laptop that has just woken has yet to fetch the news.
const LAST_WAIT: Duration = Duration::from_mins(2);
/// For an answer that is due within this time, people are not told of the rules' cause.
const SOON: TimeDelta = TimeDelta::minutes(5);

/// The payload of a choose job. It is about whichever revision its trigger has by then.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Round {
    dataset: String,
    #[serde(flatten)]
    trigger: TriggerKey,
    /// From 1.
    number: u32,
}

impl Payload for Round {
    const TYPE: JobType = CHOOSE;
}

impl Round {
    fn subject(&self, revision: i32) -> Subject {
        Subject { dataset: self.dataset.clone(), key: self.trigger.clone(), revision }
    }
}

/// Whether the cause in a trigger's evidence is worth a notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    Stands,
    AwaitsModel,
}

/// Applies the stored answer to `evidence`, and enqueues the next round if one is needed and left.
pub(super) async fn consult(
    tx: &mut PgConnection,
    settings: &ModelSettings,
    dataset: &Dataset,
    evidence: &mut TriggerEvidence,
) -> Result<Cause, Failure> {
    let trigger = evidence.subject.key.clone();
    let rows::State { rounds, now, .. } =
        rows::lock(tx, &dataset.name, &trigger).await?.ok_or(Failure::Stale)?;
    let question = Question::read(tx, dataset, evidence).await?;
    if let Some(answer) = &rounds.answer {
        question.apply(answer, evidence);
    }
    let Some(due) = rounds.next_call(&question, settings) else { return Ok(Cause::Stands) };
    let round = Round { dataset: dataset.name.clone(), trigger, number: rounds.ended + 1 };
    let key = format!("{} {}", round.trigger.id(&dataset.name), round.number);
    let (key, due) = match due.early {
        Some(early) if due.regular > now => (format!("{key} early"), early),
        _ => (key, due.regular),
    };
    crate::job_types::enqueue_all(tx, [round.key(key).run_at(due)]).await?;
    let awaits = evidence.choice.is_none() && !rounds.has_failed && due <= now + SOON;
    Ok(if awaits { Cause::AwaitsModel } else { Cause::Stands })
}

#[derive(Clone, Debug)]
pub struct ChooseHandler {
    pub config: Config,
    pub model: Option<Model>,
}

impl Handler for ChooseHandler {
    type Payload = Round;
    type Prepared = Outcome;

    fn job_type(&self) -> JobType {
        CHOOSE
    }

    async fn prepare(&self, job: &Job<Round>) -> Result<Outcome, Failure> {
        let (Some(model), Some(settings)) = (&self.model, self.config.chooser()) else {
            return Ok(Outcome::Needless);
        };
        let round = &job.payload;
        let dataset = self.config.dataset_of_job(&round.dataset)?;
        // Outside of a transaction, so the locks end at once.
        let mut db = model.db.acquire().await?;
        let rows::State { revision, rounds, now } =
            rows::lock(&mut db, &round.dataset, &round.trigger).await?.ok_or(Failure::Stale)?;
        if round.number <= rounds.ended {
            return Err(Failure::Stale);
        }
        let Some((evidence, _)) = super::read(&mut db, &self.config, &round.subject(revision)).await? else {
            return Ok(Outcome::Needless);
        };
        let question = Question::read(&mut db, dataset, &evidence).await?;
        let prompt = question.prompt(since_close::read(&mut db, dataset, &evidence).await?);
        drop(db);

        if rounds.next_call(&question, settings).is_none() {
            Ok(Outcome::Needless)
        } else if now < question.news_in_at {
            // Not retried: a later round follows, and people wait for the rules' cause meanwhile.
            ask(model, &question, &prompt, true).await
        } else if let Some(wait) = wait_for_news(&question, &rounds, settings, job.deferrals(), now) {
            Err(Failure::later(Some(wait), "the session's news may still be coming in"))
        } else {
            ask(&model.with_reserve(), &question, &prompt, job.is_last_attempt()).await
        }
    }

    async fn apply(&self, tx: &mut PgConnection, job: &Job<Round>, outcome: Outcome) -> Result<(), Failure> {
        let round = &job.payload;
        let rows::State { revision, rounds, now } =
            rows::lock(tx, &round.dataset, &round.trigger).await?.ok_or(Failure::Stale)?;
        rows::end_round(tx, round, &rounds.0.after(outcome, now)).await?.ok_or(Failure::Stale)?;
        match super::explain(tx, &self.config, &round.subject(revision), None).await {
            // The round must end even so, or a withdrawn trigger that comes back could begin no other.
            Err(Failure::Stale) => Ok(()),
            explained => explained,
        }
    }
}

fn wait_for_news(
    question: &Question,
    rounds: &Rounds,
    settings: &ModelSettings,
    deferrals: u32,
    now: DateTime<Utc>,
) -> Option<Duration> {
    let is_last = rounds.is_last_call(settings);
    let quiet = if rounds.is_first_call() && !is_last { QUIET } else { LONG_QUIET };
    if is_last && deferrals == 0 && rounds.refusals == 0 {
        Some(LAST_WAIT)
    } else {
        (question.news_read_at > Some(now - quiet)).then_some(QUIET)
    }
}

async fn ask(
    model: &Model,
    question: &Question,
    prompt: &Prompt,
    is_last_attempt: bool,
) -> Result<Outcome, Failure> {
    let Ok(_permit) = model.choices.try_acquire() else {
        return Err(Failure::later(Some(PERMIT_WAIT), "the model is busy with other moves"));
    };
    let mut pick = None;
    let check = |response: &str| {
        let checked = question.pick(response);
        pick = Some(checked.clone().unwrap_or(Pick::Unusable));
        checked
    };
    match model.ask(prompt, is_last_attempt, check).await {
        // A pause of the destination would hold up the explanations and notices, which need no model.
        Err(Failure::Busy { after, source }) if matches!(source.downcast_ref(), Some(AskError::Busy(..))) => {
            return Ok(Outcome::Refused(after));
        }
        Err(Failure::Busy { source, .. }) if !is_last_attempt => {
            return Err(Failure::Transient(source));
        }
        Err(Failure::Busy { source, .. }) => {
            warn!(error = %Chain(&*source), "the model did not choose a cause");
        }
        other => drop(other?),
    }
    Ok(pick.map_or(Outcome::Failed, |pick| Outcome::Answered(question.answer(&model.settings.id, pick))))
}
