//! The releases of a service whose job type `export` changes, and the two hosts that run one: a worker, or consumers in Lambda.

use std::marker::PhantomData;
use std::process::{Child, Command, Stdio};

use serde::de::DeserializeOwned;
use sqlx::{ConnectOptions, PgConnection};
use tailcar::{Handler, Limit};
use testkit::inbox;
use testkit::runtime_api::RuntimeApi;

use crate::worker::fixtures::*;

pub const DESTINATIONS: [&str; 2] = ["default", "exports"];
/// How many jobs [`Limits::Rate`] lets run in an hour.
pub const RATE: u32 = 3;
/// No key prevents a second row: only the claim does.
pub const EFFECTS: &str = "create table effect (id serial, job_id text, job_type text, declared_in text)";

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Release {
    /// The index of the destination of `export`, if the release has that type.
    pub export_in: Option<usize>,
    pub reads: Reads,
    pub limits: Limits,
    /// Whether the handler of `export` fails to start, as for a lack of settings.
    pub lacks_settings: bool,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Reads {
    WithoutLocale,
    WithLocale,
    Both,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Limits {
    None,
    /// In both destinations.
    InOrder,
    /// Only in `exports`.
    Rate,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WithoutLocale {}

#[derive(Deserialize)]
#[expect(dead_code, reason = "it is only read from JSON")]
struct WithLocale<L> {
    locale: L,
}

struct Recorder<P>(JobType, PhantomData<P>);

impl<P: DeserializeOwned + Send + Sync> Handler for Recorder<P> {
    type Payload = P;
    type Prepared = ();

    fn job_type(&self) -> JobType {
        self.0
    }

    async fn prepare(&self, _: &Job<P>) -> Result<(), Failure> {
        Ok(())
    }

    async fn apply(&self, tx: &mut PgConnection, job: &Job<P>, (): ()) -> Result<(), Failure> {
        let insert = sqlx::query("insert into effect (job_id, job_type, declared_in) values ($1, $2, $3)");
        insert.bind(job.id().as_str()).bind(self.0.name).bind(self.0.destination).execute(tx).await?;
        Ok(())
    }
}

impl Release {
    pub fn pipeline(self) -> Pipeline {
        let other = |name, at: usize| {
            Recorder::<serde_json::Value>(JobType::new(name).destination(DESTINATIONS[at]), PhantomData)
        };
        let pipeline = Pipeline::new().handler(other("export-failed", 0)).handler(other("archive", 1));
        let pipeline = match self.limits {
            Limits::None => pipeline,
            Limits::InOrder => {
                pipeline.limit("default", Limit::in_order()).limit("exports", Limit::in_order())
            }
            Limits::Rate => pipeline.limit("exports", Limit::destination_rate(RATE, Duration::from_hours(1))),
        };
        let Some(at) = self.export_in else { return pipeline };
        let export = JobType::new("export").destination(DESTINATIONS[at]);
        let pipeline = match self.reads {
            Reads::WithoutLocale => self.with::<WithoutLocale>(pipeline, export),
            Reads::WithLocale => self.with::<WithLocale<String>>(pipeline, export),
            Reads::Both => self.with::<WithLocale<Option<String>>>(pipeline, export),
        };
        pipeline.on_failure("export", "export-failed")
    }

    fn with<P: DeserializeOwned + Send + Sync + 'static>(
        self,
        pipeline: Pipeline,
        export: JobType,
    ) -> Pipeline {
        pipeline.handler_with(export, async move |_| {
            if self.lacks_settings {
                Err("BUCKET is not set".into())
            } else {
                Ok(Recorder::<P>(export, PhantomData))
            }
        })
    }

    pub fn worker(self, db: &PgPool) -> Worker {
        Worker::new(pool(db, 4), move || self.pipeline())
    }
}

#[derive(Clone, Copy, Debug)]
pub enum Host {
    Worker,
    Lambda,
}

/// A release that runs the destination `default`, and not `exports`.
pub enum Deployed {
    Worker(Running),
    Lambda(Consumer),
}

impl Deployed {
    pub async fn start(db: &PgPool, host: Host, release: Release) -> Self {
        match host {
            Host::Worker => Self::Worker(Running::spawn(release.worker(db).destinations(["default"]))),
            Host::Lambda => Self::Lambda(Consumer::start(db, release).await),
        }
    }

    pub async fn stop(self) {
        match self {
            Self::Worker(worker) => worker.stop().await,
            Self::Lambda(consumer) => consumer.stop().await,
        }
    }
}

/// This binary as the Lambda function of `default`, with a task that plays the relay and SQS.
pub struct Consumer {
    process: Child,
    stop: oneshot::Sender<()>,
    relay: JoinHandle<()>,
}

impl Consumer {
    async fn start(db: &PgPool, release: Release) -> Self {
        release.pipeline().declare_job_types(db).await.unwrap();
        let lambda = RuntimeApi::start().await;
        let process = Command::new(std::env::current_exe().unwrap())
            .args(["--ignored", "--exact", "worker::long::releases::release::main_of_the_consumer"])
            .env_clear()
            .envs(lambda.environment("consumer"))
            .env("RELEASE", serde_json::to_string(&release).unwrap())
            .env("DATABASE_URL", db.connect_options().to_url_lossy().as_str())
            .envs([
                ("TAILCAR_FUNCTION", "default-consumer"),
                ("AWS_ENDPOINT_URL", "http://127.0.0.1:1"),
                ("AWS_EC2_METADATA_DISABLED", "true"),
                ("AWS_REGION", "eu-west-1"),
                ("DATABASE_CONNECTIONS_MAX", "2"),
                ("QUEUE_URL", "http://127.0.0.1:1/default"),
                ("FUNCTION_TIMEOUT_SECONDS", "45"),
                ("LEASE_MARGIN_SECONDS", "10"),
                ("VISIBILITY_TIMEOUT_SECONDS", "180"),
                ("RECONCILER_DELAY_SECONDS", "300"),
            ])
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        let ((stop, mut stopped), db) = (oneshot::channel(), db.clone());
        let relay = tokio::spawn(async move {
            while stopped.try_recv() == Err(oneshot::error::TryRecvError::Empty) {
                deliver(&db, &lambda).await;
            }
        });
        Self { process, stop, relay }
    }

    async fn stop(mut self) {
        drop(self.stop);
        let relay = self.relay.await;
        self.process.kill().unwrap();
        self.process.wait().unwrap();
        relay.unwrap();
    }
}

/// Delivers the messages that are due, and delivers those again that the consumer keeps.
async fn deliver(db: &PgPool, lambda: &RuntimeApi) {
    execute(db, "select tailcar_admit('default')").await;
    let send = "update outbox set send_at = null, sent_at = now(), is_taken = false
                 where destination = 'default' and send_at <= now() and (lease_until > now()) is not true
                returning job_id, tailcar_message(1, job_type, job_id, redrive_generation)";
    let sent: Vec<(String, String)> = sqlx::query_as(send).fetch_all(db).await.unwrap();
    let mut messages: Vec<_> = sent.iter().map(|(id, body)| (id.as_str(), body.clone())).collect();
    while !messages.is_empty() {
        let response = lambda.offer(inbox::event(&messages), Duration::from_secs(45));
        let response = tokio::time::timeout(PATIENCE, response).await.unwrap().unwrap().unwrap();
        messages.retain(|(id, _)| inbox::kept(&response).iter().any(|kept| kept == id));
    }
    tokio::time::sleep(Duration::from_millis(5)).await;
}

#[tokio::test]
#[ignore = "the program that the other tests start"]
async fn main_of_the_consumer() {
    if let Ok(release) = std::env::var("RELEASE") {
        serde_json::from_str::<Release>(&release).unwrap().pipeline().run().await.unwrap();
    }
}
