//! The world of one scenario: a database, queues with their dead-letter queues, a bucket and settings.
//!
//! Worlds share only the two servers. Time is simulated: to move it forward, all times in the database are
//! moved back and all visibility timeouts end.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use serde_json::json;
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions, PgPool};
use testkit::network::Network;

use crate::Result;
use crate::components::Components;
use crate::environment::Environment;
use crate::identity::Identities;
use crate::mapping::Mapping;
use crate::queue::Queue;
use crate::sandbox::Sandbox;
use crate::subject::{CONSUMER, DESTINATION, RECEIVED_QUEUE};

/// The timeout of each function: long, so that slow machines get the same results.
pub const FUNCTION_TIMEOUT: Duration = Duration::from_secs(10);
/// The collector's timeout, as deployed, because it divides it among its sources.
const COLLECTOR_TIMEOUT: Duration = Duration::from_secs(55);
pub const WAKE_URL: &str = "TAILCAR_WAKE_URL";
const LEASE_MARGIN: Duration = Duration::from_secs(2);
pub(crate) const VISIBILITY: Duration = Duration::from_secs(30);
const RECONCILER_DELAY: Duration = Duration::from_secs(30);

pub fn timeout_of(component: &str) -> Duration {
    if component == "collector" { COLLECTOR_TIMEOUT } else { FUNCTION_TIMEOUT }
}

/// What is deployed in a world.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stack {
    /// What users deploy: a `Pipeline` on the schema `tailcar_outbox`. The program `subject` is each function.
    Pipeline,
    /// The market's functions.
    Market,
}

impl Stack {
    pub fn destinations(self) -> &'static [&'static str] {
        match self {
            Self::Pipeline => &[DESTINATION],
            Self::Market => &["news", "price", "explain"],
        }
    }
}

pub struct World {
    pub stack: Stack,
    /// What the names of its database roles begin with.
    pub(crate) role_prefix: String,
    pub(crate) admin_url: String,
    pub(crate) database: String,
    pub(crate) database_url: String,
    pub(crate) id: String,
    pub(crate) components: Components,
    pub identities: Identities,
    pub(crate) s3: aws_sdk_s3::Client,
    pub(crate) queues: BTreeMap<&'static str, (Queue, Queue)>,
    /// A FIFO queue of others, which nobody reads here.
    pub events: Option<Queue>,
    /// A queue of others, which the function `receiver` reads.
    pub received: Option<Queue>,
    /// With it, writers send wake-ups, and a relay that lingers runs on demand.
    pub wake_ups: Option<Queue>,
    /// Whether its pipeline limits the concurrency of each group.
    pub(crate) is_limited: bool,
    /// The logs of its processes, and input files written by scenarios.
    pub folder: PathBuf,
    /// Our own connections.
    pub db: PgPool,
}

impl World {
    /// Panics if `destination` is not one of its stack.
    pub fn queue(&self, destination: &str) -> &Queue {
        &self.queues[destination].0
    }

    /// Panics if `destination` is not one of its stack.
    pub fn dead_letters(&self, destination: &str) -> &Queue {
        &self.queues[destination].1
    }

    pub fn bucket(&self) -> &str {
        &self.id
    }

    /// The path of this world's own configuration, if it has one.
    pub fn configuration(&self) -> PathBuf {
        self.folder.join("tailcar.toml")
    }

    /// The file with the URL of this world's webhook, if it has one.
    pub(crate) fn webhook(&self) -> PathBuf {
        self.folder.join("webhook")
    }

    /// A new network in front of its database, for [`Environment::through`].
    pub async fn network(&self) -> Network {
        Network::before(&self.db.connect_options()).await
    }

    pub fn mapping(&self, destination: &str) -> Mapping {
        Mapping::new(self.queue(destination).clone(), FUNCTION_TIMEOUT)
    }

    /// The environment of every function; `destination` is that of a consumer.
    pub fn environment(&self, destination: &str) -> Environment {
        self.environment_of(destination, false)
    }

    /// The same for `component`. The dead-letter function gets its queues in `QUEUE_URLS`.
    pub fn environment_for(&self, component: &str, destination: &str) -> Environment {
        self.environment_of(destination, component == "dead-letter")
    }

    fn environment_of(&self, destination: &str, dead_letters: bool) -> Environment {
        let urls = |dead: bool| {
            let url = |pair: &(Queue, Queue)| if dead { pair.1.url.clone() } else { pair.0.url.clone() };
            json!(self.queues.iter().map(|(name, pair)| (*name, url(pair))).collect::<BTreeMap<_, _>>())
                .to_string()
        };
        let own = [
            ("DATABASE_URL", self.database_url.clone()),
            ("DATABASE_CONNECTIONS_MAX", "3".to_owned()),
            ("SSL_CERT_FILE", self.components.root_certificate().display().to_string()),
            ("ARTIFACT_BUCKET", self.id.clone()),
            ("QUEUE_URL", self.queue(destination).url.clone()),
            ("QUEUE_URLS", urls(dead_letters)),
            ("RELAY_LINGER_SECONDS", "0".to_owned()),
            ("FUNCTION_TIMEOUT_SECONDS", FUNCTION_TIMEOUT.as_secs().to_string()),
            ("LEASE_MARGIN_SECONDS", LEASE_MARGIN.as_secs().to_string()),
            ("VISIBILITY_TIMEOUT_SECONDS", VISIBILITY.as_secs().to_string()),
            ("RECONCILER_DELAY_SECONDS", RECONCILER_DELAY.as_secs().to_string()),
        ];
        let events = self.events.iter().map(|queue| ("EVENT_QUEUE_ARNS", queue.arn.clone()));
        let received = self
            .received
            .iter()
            .map(|queue| ("RECEIVED_QUEUE_ARNS", format!("{RECEIVED_QUEUE}={}", queue.arn)));
        let wake_ups = self.wake_ups.iter().map(|queue| (WAKE_URL, queue.url.clone()));
        let configuration = self.configuration();
        let own_file = configuration
            .is_file()
            .then(|| ("TAILCAR_CONFIG".to_owned(), configuration.display().to_string()));
        let servers =
            std::env::vars().filter(|(name, _)| name.starts_with("AWS_") || name == "TEMPORAL_ADDRESS");
        let webhook = std::fs::read_to_string(self.webhook()).map(|url| ("WEBHOOK", url));
        let own = own
            .into_iter()
            .chain(events)
            .chain(received)
            .chain(wake_ups)
            .chain(webhook)
            .chain(self.is_limited.then(|| (crate::subject::IS_LIMITED, "true".to_owned())))
            .map(|(name, value)| (name.to_owned(), value));
        Environment(servers.chain(own).chain(own_file).collect())
    }

    /// Starts the function `component` as Lambda does: without arguments. `starter` is another pipeline's consumer.
    pub async fn start(&self, component: &str, environment: &Environment) -> Result<Sandbox> {
        let mut environment = environment.clone();
        let (program, function) = match (self.stack, component) {
            (Stack::Market, _) => (component, component),
            (Stack::Pipeline, "starter") => ("starter", CONSUMER),
            (Stack::Pipeline, _) => ("subject", component),
        };
        if self.stack == Stack::Pipeline {
            environment = environment.with("TAILCAR_FUNCTION", function);
        }
        if function == "collector" {
            environment =
                environment.with("FUNCTION_TIMEOUT_SECONDS", COLLECTOR_TIMEOUT.as_secs().to_string());
        }
        let identity = if function == "receiver" { CONSUMER } else { function };
        let environment = self.identities.of(identity, &self.role_prefix, environment)?;
        Sandbox::start(&self.components.path(program), &environment.0, &self.log(component)).await
    }

    /// Runs the test program in a role that is not a function.
    pub async fn run_subject(
        &self,
        arguments: &[&str],
        environment: &Environment,
    ) -> Result<std::process::ExitStatus> {
        crate::sandbox::run(&self.components.path("subject"), arguments, &environment.0, &self.log("subject"))
            .await
    }

    pub fn log(&self, component: &str) -> PathBuf {
        self.folder.join(format!("{component}.log"))
    }

    /// Moves all times in this world back by `by`. Ends sessions that are idle in a transaction, as the
    /// server's own limit does after 30 s.
    pub async fn time_passes(&self, by: Duration) -> Result<()> {
        sqlx::query(
            "select pg_terminate_backend(pid) from pg_stat_activity \
             where datname = current_database() and state like 'idle in transaction%' and pid <> pg_backend_pid()",
        )
        .execute(&self.db)
        .await?;
        Ok(testkit::try_elapse(&self.db, by).await?)
    }

    /// Returns the single number that `query` selects.
    pub async fn count(&self, query: &'static str) -> Result<i64> {
        Ok(sqlx::query_scalar(query).fetch_one(&self.db).await?)
    }

    /// New sessions confirm a COMMIT only when it is in the server's log. The test servers confirm it
    /// earlier, but here a crash would then lose commits.
    pub async fn keep_commits(&self) -> Result<()> {
        let command = format!(r#"alter database "{}" set synchronous_commit = on"#, self.database);
        sqlx::raw_sql(AssertSqlSafe(command)).execute(&self.db).await?;
        Ok(())
    }

    /// The keys that rows refer to but that are not in the bucket.
    pub async fn absent_objects(&self) -> Result<Vec<String>> {
        let referred = "select key from artifact where state = 'REFERENCED' order by key";
        let mut keys: Vec<String> = sqlx::query_scalar(referred).fetch_all(&self.db).await?;
        let mut pages = self.s3.list_objects_v2().bucket(&self.id).into_paginator().send();
        let mut present = BTreeSet::new();
        while let Some(page) = pages.try_next().await? {
            present.extend(page.contents.unwrap_or_default().into_iter().filter_map(|object| object.key));
        }
        keys.retain(|key| !present.contains(key));
        Ok(keys)
    }

    /// Deletes the database and keeps the logs.
    pub async fn end(self) -> Result<()> {
        self.db.close().await;
        let mut admin = PgConnectOptions::from_str(&self.admin_url)?.connect().await?;
        let drop = format!(r#"drop database "{}" with (force)"#, self.database);
        sqlx::raw_sql(AssertSqlSafe(drop)).execute(&mut admin).await?;
        Ok(())
    }
}
