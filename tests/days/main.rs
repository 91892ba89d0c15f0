//! The functions of the `days` tests and `make bench-cost`, whose jobs wait, compute, hold memory and write as their payloads say.
//!
//! The function `plain-consumer` is the peer. It does the same work for each message with `lambda_runtime` alone.

mod steps;

use std::hint::black_box;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use futures::future::try_join_all;
use lambda_runtime::{LambdaEvent, service_fn};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sqlx::{PgConnection, PgExecutor, PgPool};
use tailcar::{Failed, Failure, Handler, Job, JobType, Limit, Payload, Pipeline};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The times are in seconds.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
struct Work {
    wait: f64,
    cpu: f64,
    megabytes: usize,
    write: f64,
    ignores_stop: bool,
    is_refused: bool,
    fails: bool,
}

impl Work {
    async fn call(self, is_stopped: impl Fn() -> bool + Send + 'static) -> Result<(), Failure> {
        println!("CALLED");
        if self.fails {
            return Err(Failure::transient("500"));
        }
        if self.is_refused {
            return Err(Failure::busy(Some(RETRY_AFTER), "429"));
        }
        if let Ok(address) = std::env::var("PROVIDER") {
            ask_provider(&address).await?;
        }
        let _memory = black_box(vec![1_u8; self.megabytes << 20]);
        if std::env::var("OUTAGE_FILE").is_ok_and(|file| Path::new(&file).exists()) {
            std::future::pending::<()>().await;
        }
        tokio::time::sleep(Duration::from_secs_f64(self.wait)).await;
        tokio::task::spawn_blocking(move || self.compute(is_stopped)).await.map_err(Failure::transient)?
    }

    fn compute(self, is_stopped: impl Fn() -> bool) -> Result<(), Failure> {
        let end = cpu_time()? + Duration::from_secs_f64(self.cpu);
        while cpu_time()? < end {
            if is_stopped() && !self.ignores_stop {
                return Err(Failure::transient("stopped"));
            }
        }
        Ok(())
    }

    async fn write(self, db: impl PgExecutor<'_>) -> Result<(), Failure> {
        if self.write > 0.0 {
            sqlx::query("insert into effect select from pg_sleep($1)").bind(self.write).execute(db).await?;
        }
        Ok(())
    }
}

/// Calls a provider with a rate limit, which answers `y` or `n`.
async fn ask_provider(address: &str) -> Result<(), Failure> {
    let mut provider = TcpStream::connect(address).await.map_err(Failure::transient)?;
    match provider.read_u8().await.map_err(Failure::transient)? {
        b'y' => Ok(()),
        _ => Err(Failure::busy(Some(RETRY_AFTER), "429")),
    }
}

/// The CPU time that this thread has used.
fn cpu_time() -> Result<Duration, Failure> {
    let fields = std::fs::read_to_string("/proc/thread-self/schedstat").map_err(Failure::transient)?;
    let nanoseconds = fields.split(' ').next().unwrap_or_default().parse().map_err(Failure::transient)?;
    Ok(Duration::from_nanos(nanoseconds))
}

impl Payload for Work {
    const TYPE: JobType = JobType::new("call").destination("work");
}

async fn call(job: &Job<Work>) -> Result<(), Failure> {
    let stop = job.stop_signal();
    job.payload.call(move || stop.is_set()).await
}

struct CallAndWrite;

impl Handler for CallAndWrite {
    type Payload = Work;
    type Prepared = ();

    fn job_type(&self) -> JobType {
        let mut job_type = Work::TYPE;
        job_type.name = "write";
        job_type
    }

    async fn prepare(&self, job: &Job<Work>) -> Result<(), Failure> {
        call(job).await
    }

    async fn apply(&self, tx: &mut PgConnection, job: &Job<Work>, (): ()) -> Result<(), Failure> {
        job.payload.write(tx).await
    }
}

async fn plain(db: &PgPool, event: LambdaEvent<Value>) -> Result<Value, Failed> {
    let run = async |record: &Value| -> Result<(), Failed> {
        let work: Work = serde_json::from_str(record["body"].as_str().unwrap_or_default())?;
        loop {
            match work.call(|| false).await {
                Err(Failure::Busy { .. }) => tokio::time::sleep(RETRY_AFTER).await,
                called => break called?,
            }
        }
        println!(
            "DONE {} {}",
            record["messageId"].as_str().unwrap_or_default(),
            UNIX_EPOCH.elapsed()?.as_secs_f64()
        );
        Ok(work.write(db).await?)
    };
    try_join_all(event.payload["Records"].as_array().into_iter().flatten().map(run)).await?;
    Ok(json!({ "batchItemFailures": [] }))
}

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<(), Failed> {
    if std::env::var("TAILCAR_FUNCTION")? == "plain-consumer" {
        let db = PgPool::connect_lazy(&std::env::var("DATABASE_URL")?)?;
        return lambda_runtime::run(service_fn(|event| plain(&db, event))).await;
    }
    let mut pipeline = steps::add_to(Pipeline::new().external(call).handler(CallAndWrite));
    if let Ok(destination) = std::env::var("LEFT_TO_WORKERS") {
        pipeline = pipeline.leave_to_workers(&destination);
    }
    if let Ok(seconds) = std::env::var("TYPE_TIMEOUT") {
        pipeline = pipeline.timeout("call", Duration::from_secs(seconds.parse()?));
    }
    if let Ok(jobs) = std::env::var("AT_ONCE") {
        pipeline = pipeline.batch_concurrency("work", jobs.parse()?);
    }
    if let Ok(jobs) = std::env::var("LIMIT") {
        pipeline = pipeline.limit("work", Limit::concurrency(jobs.parse()?));
    }
    pipeline.run().await
}
