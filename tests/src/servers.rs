//! The servers and built components that all worlds of a run share.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use serde_json::json;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{AssertSqlSafe, ConnectOptions};
use tailcar::database::roles;
use uuid::Uuid;

use crate::Result;
use crate::components::Components;
use crate::identity::Identities;
use crate::queue::Queue;
use crate::sandbox::Invoked;
use crate::subject::DESTINATION;
use crate::world::{Stack, VISIBILITY, World};

/// More than any scenario uses.
pub const RECEIVES_MAX: u32 = 100;
const MIGRATOR_TIMEOUT: Duration = Duration::from_mins(1);

/// Create one for the whole run.
pub struct Servers {
    database_url: String,
    sqs: aws_sdk_sqs::Client,
    s3: aws_sdk_s3::Client,
    pub components: Components,
    identities: Identities,
    folder: PathBuf,
}

impl Servers {
    /// Reads `DATABASE_URL` and the AWS variables, and builds the components.
    pub async fn new() -> Result<Self> {
        let missing = "run it as `python3 -m tools.stack run -- …`: DATABASE_URL and AWS_ENDPOINT_URL must name test servers";
        let database_url = std::env::var("DATABASE_URL").map_err(|_| missing)?;
        std::env::var("AWS_ENDPOINT_URL").map_err(|_| missing)?;
        let config = tailcar::lambda::aws::defaults().load().await;
        let s3 = aws_sdk_s3::config::Builder::from(&config).force_path_style(true).build();
        let components = Components::build()?;
        let folder = components.folder.join(format!("run-{}", std::process::id()));
        std::fs::create_dir_all(&folder)?;
        Ok(Self {
            database_url,
            sqs: aws_sdk_sqs::Client::new(&config),
            s3: aws_sdk_s3::Client::from_conf(s3),
            components,
            identities: Identities::from_env()?,
            folder,
        })
    }

    /// A new world with the pipeline of test jobs.
    pub async fn world(&self, name: &str) -> Result<World> {
        self.world_with(name, Stack::Pipeline, RECEIVES_MAX).await
    }

    /// A new world with the market's functions.
    pub async fn market(&self, name: &str) -> Result<World> {
        self.world_with(name, Stack::Market, RECEIVES_MAX).await
    }

    /// Gives `world` a queue for integration events.
    pub async fn add_event_queue(&self, world: &mut World) -> Result<()> {
        world.events = Some(Queue::plain(&self.sqs, &format!("{}.fifo", world.id), 30, None).await?);
        Ok(())
    }

    /// Gives `world` a queue to receive.
    pub async fn add_received_queue(&self, world: &mut World) -> Result<()> {
        world.received = Some(Queue::plain(&self.sqs, &format!("{}-others", world.id), 30, None).await?);
        Ok(())
    }

    /// Deploys a limit of two jobs at a time for each group of `world`.
    pub async fn add_limit(&self, world: &mut World) -> Result<()> {
        world.is_limited = true;
        migrate(world).await
    }

    /// Gives `world` what `Profile=on-demand` adds.
    pub async fn add_wake_up_queue(&self, world: &mut World) -> Result<()> {
        world.wake_ups = Some(Queue::plain(&self.sqs, &format!("{}_wake", world.id), 30, None).await?);
        Ok(())
    }

    /// A new world with queues that move a message to the dead-letter queue after `receives_max` deliveries.
    pub async fn world_with(&self, name: &str, stack: Stack, receives_max: u32) -> Result<World> {
        let id = format!("{name}-{}", &Uuid::new_v4().simple().to_string()[..8]);
        let folder = self.folder.join(&id);
        std::fs::create_dir_all(&folder)?;
        let options = self.create_database(&id.replace('-', "_")).await?;
        let database_url = options.to_url_lossy().to_string();
        // Only for the scenarios' own SQL. The functions have to find the outbox without it.
        let ours = options.clone().options([("search_path", "public,tailcar_outbox")]);
        let db = PgPoolOptions::new().max_connections(4).connect_with(ours).await?;
        let mut queues = BTreeMap::new();
        for &destination in stack.destinations() {
            let visibility = u32::try_from(VISIBILITY.as_secs())?;
            let pair =
                Queue::create(&self.sqs, &format!("{id}-{destination}"), visibility, receives_max).await?;
            queues.insert(destination, pair);
        }
        self.s3.create_bucket().bucket(&id).send().await?;
        let mut world = World {
            stack,
            role_prefix: String::new(),
            database: options.get_database().unwrap_or_default().to_owned(),
            admin_url: self.database_url.clone(),
            components: self.components.clone(),
            identities: self.identities.clone(),
            s3: self.s3.clone(),
            id,
            folder,
            database_url,
            db,
            queues,
            events: None,
            received: None,
            wake_ups: None,
            is_limited: false,
        };
        migrate(&world).await?;
        roles::create_logins(&world.db).await?;
        world.role_prefix = roles::prefix(&world.db).await?;
        Ok(world)
    }

    pub fn s3(&self) -> &aws_sdk_s3::Client {
        &self.s3
    }

    async fn create_database(&self, name: &str) -> Result<PgConnectOptions> {
        let options = PgConnectOptions::from_str(&self.database_url)?;
        let mut admin = options.connect().await?;
        // Safe: the name consists only of letters, digits and `_`, see above.
        let create = format!(r#"create database "{name}""#);
        sqlx::raw_sql(AssertSqlSafe(create)).execute(&mut admin).await?;
        Ok(options.database(name))
    }
}

/// Runs the stack's migrator function, as a deploy does first.
async fn migrate(world: &World) -> Result<()> {
    let timeout = MIGRATOR_TIMEOUT.as_secs().to_string();
    let environment = world.environment(DESTINATION).with("FUNCTION_TIMEOUT_SECONDS", timeout);
    match world.start("migrator", &environment).await?.invoke(json!({}), MIGRATOR_TIMEOUT).await {
        Invoked::Answered(_) => Ok(()),
        other => Err(format!("migrator: {other:?}").into()),
    }
}
