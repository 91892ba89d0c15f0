//! A service with workers and groups. Each release has left a dump of it, so its job types and payloads must stay as they are.
//!
//! `bank work NAME` runs a worker until Ctrl-C. `bank enqueue NUMBER …` writes a job of each type for each number.
//! Both migrate first.

mod signal;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use sqlx::{PgConnection, PgPool};
use tailcar::{Failed, Failure, Job, JobType, Limit, Payload, Pipeline, Worker};

const HOUR: Duration = Duration::from_hours(1);

macro_rules! payload {
    ($payload:ident, $name:literal) => {
        #[derive(Serialize, Deserialize)]
        struct $payload {
            number: i32,
        }

        impl Payload for $payload {
            const TYPE: JobType = JobType::new($name);
        }
    };
}

payload!(Booking, "booking");
payload!(Export, "export");
payload!(Index, "index");
payload!(Mail, "mail");

async fn record<P: Payload + Serialize>(tx: &mut PgConnection, job: Job<P>) -> Result<(), Failure> {
    let insert = "insert into effect (worker, job_type, number) values ($1, $2, ($3 ->> 'number')::int)
                  returning (job_type, number) in (table trouble)";
    let row = sqlx::query_scalar(insert).bind(std::env::args().nth(2)).bind(P::TYPE.name);
    if row.bind(sqlx::types::Json(&job.payload)).fetch_one(tx).await? {
        return Err(Failure::permanent("REFUSED", "on purpose"));
    }
    Ok(())
}

fn pipeline() -> Pipeline {
    Pipeline::new()
        .transaction(record::<Booking>)
        .transaction(record::<Export>)
        .transaction(record::<Index>)
        .transaction(record::<Mail>)
        .limit("booking", Limit::in_order())
        .limit("export", Limit::group_rate(3, HOUR))
        .limit("index", Limit::latest(HOUR, 2 * HOUR))
}

async fn enqueue(db: &PgPool, number: i32) -> Result<(), Failed> {
    let (mut tx, key) = (db.begin().await?, number.to_string());
    let account = if number % 2 == 0 { "even" } else { "odd" };
    Booking { number }.key(&key).group(account).enqueue(&mut tx).await?;
    Export { number }.key(&key).group("acme").enqueue(&mut tx).await?;
    Index { number }.key(&key).group("statement").enqueue(&mut tx).await?;
    Mail { number }.key(&key).enqueue(&mut tx).await?;
    Ok(tx.commit().await?)
}

#[tokio::main]
async fn main() -> Result<(), Failed> {
    let db = PgPool::connect(&std::env::var("DATABASE_URL")?).await?;
    tailcar::migrate(&db).await?;
    if std::env::args().nth(1).as_deref() == Some("work") {
        return Ok(Worker::new(db, pipeline).run_until(signal::ctrl_c()).await?);
    }
    for number in std::env::args().skip(2) {
        enqueue(&db, number.parse()?).await?;
    }
    Ok(())
}
