//! Makes sure that only one CloudFormation stack runs the jobs of an outbox, which is Tailcar's tables in one database. A second
//! stack would run the jobs of the first, and give up on those whose type it does not know.
//!
//! Each deploy records its stack in the database. That record alone cannot show whether another stack still runs the outbox,
//! since deleting a stack does not update the record, and a restored copy of the database contains it too. The sign of a live
//! stack is its relay, the function that runs each minute to send the outbox's messages to SQS. So a stack that is new to an
//! outbox waits until no relay has run for five minutes, and is refused if a relay runs meanwhile.

use std::time::Duration;

use sqlx::PgPool;
use tracing::{info, warn};

use super::Error;
use crate::database::runner::stacks::{self, Record, Replaced};
use crate::process::telemetry::Chain;
use crate::process::time_left::TimeLeft;

/// How long no relay may have used the database before another stack is taken to be gone. A live stack runs its relay, the
/// function that sends messages to SQS, every minute.
const SILENCE: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The time that is reserved for the migrations. The migrator waits for another stack to fall silent only if this much of its
/// invocation will be left afterwards.
const TIME_TO_MIGRATE: Duration = Duration::from_secs(30);
/// The most tries at writing this stack's id to the database. A try fails only if another deploy has written its own stack's id
/// meanwhile.
const CONFLICTS_MAX: usize = 10;
const CONTENDED: &str =
    "failed to record this stack in the outbox: deploy again when no other deploy is using this database";

/// What a deploy does to its CloudFormation stack. This decides whether the deploy has to check that no other stack uses the same
/// database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Create,
    /// An update of the stack's database parameters, or the rollback of such an update. The new parameters may still lead to the
    /// same database.
    Database,
    /// Any deploy with `ShareOutbox: true`, the template's setting that lets several stacks use one outbox on purpose.
    Share,
    /// The update that turns `ShareOutbox` off, and so says that the other stacks are gone.
    StopSharing,
    Other,
}

/// The stack that is being deployed.
#[derive(Clone, Copy, Debug)]
pub struct Stack<'a> {
    /// The stack's id, which has the form `arn:PARTITION:cloudformation:REGION:ACCOUNT:stack/NAME/UUID`.
    pub id: &'a str,
    pub change: Change,
}

/// The result of a passed check that no other stack uses the outbox. `old` has the stack ids that the database listed at the
/// check, and `record` replaces them with `new`, provided that they have not changed since.
#[derive(Debug)]
pub struct Admission<'a> {
    stack: Stack<'a>,
    old: Vec<String>,
    new: Vec<String>,
}

impl<'a> Stack<'a> {
    /// Checks that no other CloudFormation stack runs the jobs of this database, and fails if one does. The check can take five
    /// minutes, since it may have to watch for that stack's activity.
    ///
    /// It writes nothing, and holds no lock while it waits.
    pub async fn admit(self, db: &PgPool, time_left: TimeLeft) -> Result<Admission<'a>, Error> {
        let mut record = stacks::read(db).await?;
        let is_recorded = record.stacks.iter().any(|id| id == self.id);
        let mut new = match self.change {
            Change::Share | Change::Other => record.stacks.clone(),
            Change::Database if is_recorded => record.stacks.clone(),
            Change::StopSharing => Vec::new(),
            Change::Create | Change::Database => {
                if !self.has_name_of_all(&record.stacks) {
                    record = wait_for_silence(db, record, time_left).await?;
                }
                Vec::new()
            }
        };
        if new.iter().all(|id| id != self.id) {
            new.push(self.id.to_owned());
        }
        Ok(Admission { stack: self, old: record.stacks, new })
    }

    /// Whether `ids` is not empty, and all of them have this stack's name, account and region. Within an account and region,
    /// CloudFormation reuses a name only after a deletion, so such stacks are certainly gone.
    fn has_name_of_all(self, ids: &[String]) -> bool {
        !ids.is_empty() && ids.iter().all(|id| describe(id) == describe(self.id))
    }
}

impl Admission<'_> {
    /// Writes the stack's id to the database's list of the stacks that use it. The database has to have this release's schema by
    /// now.
    ///
    /// If two new stacks have passed the check for other stacks at the same time, the second finds that the list has changed, and
    /// is checked again.
    pub async fn record(mut self, db: &PgPool, time_left: TimeLeft) -> Result<(), Error> {
        for _ in 0..CONFLICTS_MAX {
            match stacks::replace(db, &self.old, &self.new).await? {
                Replaced::Done => return Ok(()),
                Replaced::Conflict => self = self.stack.admit(db, time_left).await?,
            }
        }
        Err(Error::Configuration { source: CONTENDED.into(), is_temporary: false })
    }
}

/// Waits until no relay has used the database for five minutes, which shows that no other stack is alive: a stack runs its relay,
/// the function that sends messages to SQS, every minute.
///
/// Returns the record as it was at the end of the wait. Fails if a relay runs meanwhile, or if the invocation has too little time
/// left for the wait.
async fn wait_for_silence(db: &PgPool, mut record: Record, time_left: TimeLeft) -> Result<Record, Error> {
    let can_wait = |time: Duration| !time.is_zero() && time_left.allows(time + TIME_TO_MIGRATE);
    let last_relay = record.relayed_at;
    info!(stacks = ?record.stacks, ?last_relay, "checking for up to five minutes that no other stack runs the outbox");
    loop {
        if record.relayed_at > last_relay {
            return Err(refusal(&record, "already runs the outbox in this database"));
        }
        let wait = until_silent(record.since_relay);
        if !wait.is_zero() && !can_wait(wait) {
            let seconds = wait.as_secs() + 1;
            let finding = format!(
                "recently ran the outbox in this database; if it has been deleted, try again in {seconds} s"
            );
            return Err(refusal(&record, &finding));
        }
        // Another stack that has only just recorded its id is still being created, and its relay cannot have run yet. So if there
        // is time, the wait also lasts until the list of stack ids has been unchanged for five minutes.
        if wait.is_zero() && !can_wait(until_silent(record.since_change)) {
            return Ok(record);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        match stacks::read(db).await {
            Err(error) if error.is_transient() && can_wait(SILENCE) => {
                warn!(error = %Chain(&error), "failed to check for another stack; retrying");
            }
            read => record = read?,
        }
    }
}

fn until_silent(since: Option<Duration>) -> Duration {
    since.map_or(Duration::ZERO, |since| SILENCE.saturating_sub(since))
}

fn refusal(record: &Record, finding: &str) -> Error {
    // Name only the newest three stacks, since the reason is cut short for CloudFormation and the advice at its end must still
    // fit.
    let names: Vec<String> = record.stacks.iter().rev().take(3).map(|id| describe(id)).collect();
    let other = if names.is_empty() { "another stack".to_owned() } else { names.join(" or ") };
    let reason = format!(
        "{other} {finding}. Two stacks would take each other's jobs: use a different DatabaseName for this one, or delete \
         the other first. To move from one to the other without downtime, set `ShareOutbox: true` in the template"
    );
    Error::Configuration { source: reason.into(), is_temporary: false }
}

fn describe(id: &str) -> String {
    match id.split([':', '/']).collect::<Vec<_>>()[..] {
        [_, _, _, region, account, _, name, _] => format!("the stack {name} ({region}, account {account})"),
        _ => id.to_owned(),
    }
}

#[cfg(test)]
mod tests;
