//! Tells people of a new move, of its first cause, and of its withdrawal.
//!
//! A notice is a job for each channel, enqueued in the transaction that writes what it tells. It is sent at least once,
//! and only after its trigger's previous notice.

mod format;
mod message;
mod rows;
mod webhook;

use std::time::Duration;

use chrono::Utc;
use serde::{Deserialize, Serialize};
use sqlx::{PgConnection, PgPool};
use tailcar::lambda::telemetry::Chain;
use tailcar::{Error, ExternalHandler, Failed, Failure, Job, JobType, Payload};
use tracing::warn;

use self::message::Message;
use self::rows::Topic;
use self::webhook::Webhook;
use super::evidence::{News, TriggerEvidence};
use super::relevance::Period;
use super::since_close;
use super::trigger::{Rule, TriggerKey, has_doubled};
use crate::config::{Config, Dataset, Key, Notifications};
use crate::job_types::NOTIFY;
use crate::model::health;

/// The pages find the webhook's last failure under this name, beside those of models.
pub(crate) const WEBHOOK: &str = "(webhook)";
const GREETING: &str = "Tailcar has started, and will post sharp moves here.";
/// A correction is stored minute by minute, so for a moment the bars can show a move that never was.
const SETTLING: Duration = Duration::from_secs(10);
/// A job that waits for more than a minute needs no message meanwhile.
const WAIT_SECONDS_MAX: u64 = 64;

/// The payload of a notify job.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Notice {
    channel: Channel,
    trigger_id: String,
    /// Counts the notices of its trigger, from 1.
    number: i32,
    message: Message,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum Channel {
    Terminal,
    Webhook,
}

impl Payload for Notice {
    const TYPE: JobType = NOTIFY;
}

impl Notice {
    /// The key of the notice with this `number`, about the same trigger and in the same channel.
    fn key_of(&self, number: i32) -> String {
        format!("{} {:?} {number}", self.trigger_id, self.channel)
    }
}

#[derive(Debug)]
pub struct NotifyHandler {
    db: PgPool,
    webhook: Option<Webhook>,
}

impl NotifyHandler {
    pub fn new(config: &Config, db: PgPool) -> Result<Self, reqwest::Error> {
        Ok(Self { db, webhook: config.notifications.webhook.clone().map(Webhook::new).transpose()? })
    }

    async fn has_its_turn(&self, notice: &Notice) -> Result<bool, Error> {
        if notice.number == 1 {
            return Ok(true);
        }
        let previous = Notice::state(&self.db, notice.key_of(notice.number - 1)).await?;
        Ok(previous.is_none_or(tailcar::JobState::is_finished))
    }
}

impl ExternalHandler for NotifyHandler {
    type Payload = Notice;

    fn job_type(&self) -> JobType {
        NOTIFY
    }

    async fn run(&self, job: &Job<Notice>) -> Result<(), Failure> {
        let notice = &job.payload;
        if !self.has_its_turn(notice).await? {
            let wait = Duration::from_secs(2_u64.saturating_pow(job.deferrals()).min(WAIT_SECONDS_MAX));
            return Err(Failure::later(
                Some(wait),
                "the previous notice about this move has not been sent yet",
            ));
        }
        match (notice.channel, &self.webhook) {
            #[allow(
                clippy::print_stdout,
                reason = "only a watch list, which runs in a terminal, has this channel"
            )]
            (Channel::Terminal, _) => {
                println!("{}", notice.message);
                Ok(())
            }
            (Channel::Webhook, Some(webhook)) => {
                let posted = webhook.post(&notice.message, job.id(), job.deferrals()).await;
                record(&self.db, &posted).await;
                posted
            }
            (Channel::Webhook, None) => Err(Failure::transient(
                "the webhook is no longer configured; configure it again, or cancel this job",
            )),
        }
    }
}

/// Posts one line, so that a wrong webhook shows before a move is missed. Only a variable that is no URL is an error, since
/// it cannot be corrected while the process runs. After any other failure the terminal and the pages still work.
pub(crate) async fn try_webhook(place: &Key, db: &PgPool) -> Result<(), Failed> {
    if matches!(place, Key::Environment(_)) {
        webhook::address(place).await?;
    }
    let id = NOTIFY.identity().text("started_at", &Utc::now().to_rfc3339()).job_id();
    let greeting = Message { text: GREETING.to_owned(), link: None };
    let posted = Webhook::new(place.clone())?.post(&greeting, &id, 0).await;
    if let Err(failure) = &posted {
        warn!("starting even though a test notice failed: {}", Chain(failure));
    }
    record(db, &posted).await;
    Ok(())
}

/// Tells the pages how a request ended. It never fails, or a notice that was sent would be sent again.
async fn record(db: &PgPool, posted: &Result<(), Failure>) {
    let failure = posted.as_ref().err().map(|failure| Chain(failure).to_string());
    if let Err(error) = health::record(db, WEBHOOK, failure).await {
        warn!("the webhook's status on the pages may be out of date: {}", Chain(&error));
    }
}

/// Call it before the explanation is written, under the lock of its trigger. It postpones the job of a move that
/// was found just now.
pub(super) async fn explained(
    tx: &mut PgConnection,
    settings: &Notifications,
    dataset: &Dataset,
    evidence: &TriggerEvidence,
    cause: Option<&News>,
) -> Result<(), Failure> {
    // The notices of a move that goes on at the open are those of its beginning, so only a first cause is news.
    let beginning = told_before_the_open(tx, dataset, evidence).await?;
    let key = beginning.as_ref().unwrap_or(&evidence.subject.key);
    let topic = if cause.is_some() { Topic::Cause } else { Topic::Move };
    let Some(next) = next_notice(tx, settings, dataset, key, topic).await? else { return Ok(()) };
    let message = match cause {
        Some(cause) if next.is_move_told => Message::of_cause(dataset, key, cause),
        _ => Message::of_move(dataset, evidence, since_close::read(tx, dataset, evidence).await?, cause),
    };
    tell(tx, settings, &key.id(&dataset.name), next.number, &message).await
}

/// The trigger of the extended hours that has told of this gap at the open, unless the move has since doubled or reversed.
async fn told_before_the_open(
    tx: &mut PgConnection,
    dataset: &Dataset,
    TriggerEvidence { subject, prices, .. }: &TriggerEvidence,
) -> Result<Option<TriggerKey>, sqlx::Error> {
    let key = &subject.key;
    let is_gap = key.rule == Rule::PreviousClose && prices.extended_hours.is_none();
    if !(is_gap && dataset.session.has_extended_hours() && Period::around(dataset, key.at).is_at_open(key.at))
    {
        return Ok(None);
    }
    let Some((told, change)) = rows::told_in_the_night(tx, &dataset.name, key, prices.reference.at).await?
    else {
        return Ok(None);
    };
    let is_same = told.direction == key.direction && !has_doubled(change.abs(), prices.change.abs());
    Ok(is_same.then_some(told))
}

pub(crate) async fn withdrawn(
    tx: &mut PgConnection,
    settings: &Notifications,
    dataset: &Dataset,
    key: &TriggerKey,
) -> Result<(), Failure> {
    let Some(next) = next_notice(tx, settings, dataset, key, Topic::Withdrawal).await? else { return Ok(()) };
    tell(tx, settings, &key.id(&dataset.name), next.number, &Message::of_withdrawal(dataset, key)).await
}

fn channels(settings: &Notifications) -> Vec<Channel> {
    let terminal = settings.has_terminal.then_some(Channel::Terminal);
    terminal.into_iter().chain(settings.webhook.is_some().then_some(Channel::Webhook)).collect()
}

/// `None` if nobody listens, or `topic` is nothing new.
async fn next_notice(
    tx: &mut PgConnection,
    settings: &Notifications,
    dataset: &Dataset,
    key: &TriggerKey,
    topic: Topic,
) -> Result<Option<rows::Numbered>, Failure> {
    if channels(settings).is_empty() {
        return Ok(None);
    }
    match rows::number(tx, dataset, key, topic).await? {
        Some(next) if next.number == 1 && next.age_seconds.unsigned_abs() < SETTLING.as_secs() => {
            Err(Failure::later(Some(SETTLING), "prices for a new move may still be coming in"))
        }
        next => Ok(next),
    }
}

async fn tell(
    tx: &mut PgConnection,
    settings: &Notifications,
    trigger_id: &str,
    number: i32,
    message: &Message,
) -> Result<(), Failure> {
    for channel in channels(settings) {
        let notice = Notice { channel, trigger_id: trigger_id.to_owned(), number, message: message.clone() };
        let job_key = notice.key_of(number);
        crate::job_types::enqueue_all(tx, [notice.key(job_key)]).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;
    use axum::{Router, routing::post};
    use testkit::http::Server;

    use super::*;

    #[testkit::test(Market)]
    async fn failure_of_the_webhook_is_stored_until_a_request_works(db: PgPool) {
        let server = Server::start(Router::new().route("/right", post(StatusCode::NO_CONTENT))).await;
        let webhook = Webhook::new(Key::Environment(String::new())).unwrap();
        let message = Message { text: GREETING.to_owned(), link: None };

        for (path, has_failed) in [("wrong", true), ("right", false)] {
            let url = format!("{}/{path}", server.url()).parse().unwrap();
            record(&db, &webhook.post_to(url, &message, &NOTIFY.identity().job_id(), 0).await).await;

            let stored =
                sqlx::query_scalar::<_, String>("select failure from model_failure").fetch_optional(&db);
            assert_eq!(
                stored.await.unwrap().map(|failure| failure.contains("status 404")),
                has_failed.then_some(true)
            );
        }
    }
}
