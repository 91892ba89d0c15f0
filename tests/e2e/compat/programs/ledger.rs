//! A service with a stack. Each release has left a dump of it, so its job types, payloads and migration must stay as they are.
//!
//! Without arguments it is each function of its stack. With a verb and a name it is the writer, and prints the outcome.

use std::rc::Rc;

use chrono::{TimeDelta, Utc};
use serde::{Deserialize, Serialize};
use sqlx::migrate::Migrator;
use sqlx::{PgConnection, PgPool};
use tailcar::{Failed, Failure, Job, JobType, NewEvent, Payload, Pipeline, external};

static MIGRATIONS: Migrator = sqlx::migrate!();

#[derive(Serialize, Deserialize)]
struct Entry {
    name: String,
    cents: i64,
}

impl Payload for Entry {
    const TYPE: JobType = JobType::new("entry").destination("ledger").max_attempts(3);
}

#[derive(Serialize, Deserialize)]
struct Tick {
    minute: String,
}

impl Payload for Tick {
    const TYPE: JobType = JobType::new("tick").destination("ledger");
}

async fn book(tx: &mut PgConnection, job: Job<Entry>) -> Result<(), Failure> {
    let Entry { name, cents } = &job.payload;
    sqlx::query("insert into entry values ($1, $2)").bind(name).bind(cents).execute(&mut *tx).await?;
    let trouble = sqlx::query_scalar("select is_permanent from trouble where name = $1").bind(name);
    match trouble.fetch_optional(tx).await? {
        None => Ok(()),
        Some(true) => Err(Failure::permanent("REFUSED", "on purpose")),
        Some(false) => Err(Failure::transient("on purpose")),
    }
}

#[allow(clippy::unused_async, reason = "a handler has to be async")]
async fn tick(_: Job<Tick>) -> Result<(), Failure> {
    Ok(())
}

/// Both closures hold an `Rc`, so neither may be required to be `Send`.
fn pipeline() -> Pipeline {
    let format: Rc<str> = Rc::from("%H:%M");
    let held = Rc::clone(&format);
    Pipeline::new()
        .migrations(&MIGRATIONS)
        .event_queue("audit.fifo")
        .transaction(book)
        .handler_with(Tick::TYPE, async move |_| {
            tokio::task::yield_now().await;
            drop(held);
            Ok(external(tick))
        })
        .every_with("* * * * *", move |time| Tick { minute: time.format(&format).to_string() })
}

async fn write(tx: &mut PgConnection, verb: &str, name: &str) -> Result<String, Failed> {
    let job = Entry { name: name.to_owned(), cents: -700 }.key(name);
    let event = NewEvent {
        destination: "audit.fifo".to_owned(),
        body: name.to_owned(),
        ordering_key: Some("ledger".to_owned()),
        id: Some(name.to_owned()),
        ..NewEvent::default()
    };
    Ok(match verb {
        "enqueue" => job.enqueue(tx).await?.is_new.to_string(),
        "schedule" => job.run_at(Utc::now() + TimeDelta::days(1)).enqueue(tx).await?.is_new.to_string(),
        "cancel" => format!("{:?}", Entry::cancel(tx, name).await?),
        "state" => format!("{:?}", Entry::state(tx, name).await?),
        "publish" => format!("{:?}", tailcar::publish(tx, &event).await?),
        other => return Err(format!("{other} is no verb").into()),
    })
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failed> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [verb, name] = &arguments[..] else { return pipeline().run().await };
    let db = PgPool::connect(&std::env::var("DATABASE_URL")?).await?;
    let mut tx = db.begin().await?;
    println!("{}", write(&mut tx, verb, name).await?);
    Ok(tx.commit().await?)
}
