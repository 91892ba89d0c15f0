//! Prepares the state before a rehearsal: an empty database, or the result of the same rehearsal.
//!
//! Clears a database only if all of its datasets come from rehearsals; refuses any other.

use std::io;
use std::path::Path;

use serde_json::json;
use sqlx::PgPool;

use crate::lambda;
use crate::sandbox::Sandboxes;
use crate::stack::{self, Stack};

/// Every dataset of a rehearsal has this name or begins with it.
pub const PREFIX: &str = "rehearsal";

const DEADLOCK_DETECTED: &str = "40P01";
const DEADLOCKS_MAX: u32 = 10;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "the database holds {0}, which is not from a rehearsal; use a database that may be cleared as DATABASE_URL"
    )]
    NotOurs(String),
    #[error("the database cannot be prepared")]
    Database(#[from] tailcar::Error),
    #[error("the schema cannot be applied")]
    Migrator(#[from] lambda::Error),
    #[error("the stack is not complete")]
    Stack(#[from] stack::Error),
    #[error("a queue cannot be emptied")]
    Queue(#[source] Box<aws_sdk_sqs::Error>),
    #[error("the configuration cannot be written to {0}")]
    Config(String, #[source] Box<dyn std::error::Error + Send + Sync>),
}

/// What to do with existing data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// Delete everything.
    Empty,
    /// Keep rows of the same rehearsal, delete all others.
    Kept,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    Empty,
    Earlier,
}

/// Prepares database, queues and functions for `dataset`, whose configuration is `config`.
pub async fn prepare(stack: &Stack, dataset: &str, config: &str, wanted: Wanted) -> Result<Found, Error> {
    let migrator = stack.function("migrator")?;
    lambda::invoke(&stack.aws, migrator, &json!({})).await?;
    let found = decide(&datasets(stack).await?, audit::balance(&stack.db).await?.committed, dataset, wanted)?;
    write_config(stack, config).await?;
    end_sandboxes(stack);
    if found == Decision::Clear {
        clear(stack).await?;
        end_sandboxes(stack);
        lambda::invoke(&stack.aws, migrator, &json!({})).await?;
    }
    Ok(if found == Decision::Keep { Found::Earlier } else { Found::Empty })
}

async fn datasets(stack: &Stack) -> Result<Vec<String>, Error> {
    Ok(audit::windows(&stack.db).await?.into_iter().map(|windows| windows.dataset).collect())
}

#[derive(Debug, PartialEq, Eq)]
enum Decision {
    Keep,
    Clear,
}

fn decide(present: &[String], jobs: i64, dataset: &str, wanted: Wanted) -> Result<Decision, Error> {
    if let Some(other) = present.iter().find(|present| !present.starts_with(PREFIX)) {
        return Err(Error::NotOurs(format!("dataset {other}")));
    }
    if present.is_empty() && jobs > 0 {
        return Err(Error::NotOurs(format!("{jobs} jobs of no dataset")));
    }
    let same = !present.is_empty() && present.iter().all(|present| present == dataset);
    Ok(if same && wanted == Wanted::Kept { Decision::Keep } else { Decision::Clear })
}

/// Deletes every row and message, so that messages of an earlier rehearsal do not interfere.
async fn clear(stack: &Stack) -> Result<(), Error> {
    for queue in stack.deployed.queues.values().chain(stack.deployed.dead_letter_queues.values()) {
        let purged = stack.sqs.purge_queue().queue_url(queue).send().await.map_err(aws_sdk_sqs::Error::from);
        match purged {
            Ok(_) | Err(aws_sdk_sqs::Error::PurgeQueueInProgress(_)) => {}
            Err(err) => return Err(Error::Queue(Box::new(err))),
        }
    }
    Ok(drop_tables(&stack.db).await.map_err(tailcar::Error::from)?)
}

/// Retries after a deadlock. The emulator fires overdue schedules soon after its start, and their functions lock the tables in
/// another order.
async fn drop_tables(db: &PgPool) -> Result<(), sqlx::Error> {
    let mut deadlocks = 0;
    loop {
        match sqlx::raw_sql("drop schema public, tailcar_outbox cascade; create schema public")
            .execute(db)
            .await
        {
            Err(sqlx::Error::Database(error))
                if error.code().as_deref() == Some(DEADLOCK_DETECTED) && deadlocks < DEADLOCKS_MAX =>
            {
                deadlocks += 1;
            }
            result => return result.map(drop),
        }
    }
}

/// Kills every sandbox, so that new ones read the new configuration.
fn end_sandboxes(stack: &Stack) {
    let sandboxes = Sandboxes::of(stack.deployed.emulator_pid);
    let ours: Vec<&String> = stack.deployed.functions.values().collect();
    for sandbox in sandboxes.all() {
        if ours.contains(&&sandbox.function) {
            sandboxes.kill(&sandbox);
        }
    }
}

async fn write_config(stack: &Stack, config: &str) -> Result<(), Error> {
    let place = &stack.deployed.config;
    let written: Result<(), Box<dyn std::error::Error + Send + Sync>> = match s3_object(place) {
        Some((bucket, key)) => {
            let body = config.as_bytes().to_vec().into();
            stack
                .s3
                .put_object()
                .bucket(bucket)
                .key(key)
                .body(body)
                .send()
                .await
                .map(drop)
                .map_err(Into::into)
        }
        None => write_file(Path::new(place), config).map_err(Into::into),
    };
    written.map_err(|err| Error::Config(place.clone(), err))
}

fn write_file(path: &Path, text: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    std::fs::write(path, text)
}

fn s3_object(place: &str) -> Option<(&str, &str)> {
    place.strip_prefix("s3://")?.split_once('/')
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn decided(present: &[&str], wanted: Wanted) -> Result<Decision, Error> {
        let present: Vec<String> = present.iter().map(ToString::to_string).collect();
        decide(&present, 0, "rehearsal-mine", wanted)
    }

    #[test]
    fn database_with_a_dataset_of_somebody_else_is_refused() {
        for wanted in [Wanted::Empty, Wanted::Kept] {
            let refused = decided(&["rehearsal-mine", "us8"], wanted);
            assert_matches!(refused, Err(Error::NotOurs(what)) if what == "dataset us8");
        }
    }

    #[test]
    fn database_of_a_pipeline_without_windows_is_refused() {
        assert_matches!(decide(&[], 3, "rehearsal", Wanted::Empty), Err(Error::NotOurs(_)));
    }

    #[test]
    fn only_the_same_rehearsal_keeps_its_state() {
        assert_eq!(decided(&["rehearsal-mine"], Wanted::Kept).unwrap(), Decision::Keep);
        assert_eq!(decided(&["rehearsal-mine"], Wanted::Empty).unwrap(), Decision::Clear);
        assert_eq!(decided(&["rehearsal-mine", "rehearsal"], Wanted::Kept).unwrap(), Decision::Clear);
        assert_eq!(decided(&[], Wanted::Kept).unwrap(), Decision::Clear);
    }

    #[test]
    fn configuration_may_lie_in_a_bucket() {
        assert_eq!(s3_object("s3://bucket/some/key.toml"), Some(("bucket", "some/key.toml")));
        assert_eq!(s3_object("/tmp/tailcar.toml"), None);
    }

    #[testkit::test(Market)]
    async fn tables_are_dropped_although_a_function_causes_a_deadlock(db: PgPool) {
        // `second` is dropped only as a child of `first`, so it is locked after it.
        sqlx::raw_sql(
            "create table first (); create schema other; create table other.second () inherits (first)",
        )
        .execute(&db)
        .await
        .unwrap();
        let mut function = db.begin().await.unwrap();
        // The long timeout leaves it to the other side to find the deadlock, and to be its victim.
        sqlx::raw_sql("set local deadlock_timeout = '1h'; lock other.second")
            .execute(&mut *function)
            .await
            .unwrap();
        let mut delay = db.begin().await.unwrap();
        sqlx::raw_sql("lock only first").execute(&mut *delay).await.unwrap();
        let until_waiting = async |sessions: i64| {
            let waiting = "select count(*) from pg_locks where relation = 'first'::regclass and not granted";
            while sqlx::query_scalar::<_, i64>(waiting).fetch_one(&db).await.unwrap() < sessions {
                tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            }
        };
        let lock_both = async {
            until_waiting(1).await;
            sqlx::raw_sql("lock only first").execute(&mut *function).await.unwrap();
            function.commit().await.unwrap();
        };
        let release = async {
            until_waiting(2).await;
            delay.commit().await.unwrap();
        };

        let (dropped, (), ()) = tokio::join!(drop_tables(&db), lock_both, release);

        dropped.unwrap();
        let is_gone = sqlx::query_scalar::<_, bool>(
            "select coalesce(to_regclass('other.second'), to_regclass('tailcar_outbox.job')) is null",
        )
        .fetch_one(&db);
        assert!(is_gone.await.unwrap());
    }
}
