//! The migrator: the Lambda function that brings the database schema up to date. A deploy runs it before it updates any other
//! function.
//!
//! The migrator fails the deploy, and gives the reason, if it cannot start, the CloudFormation template does not fit the code,
//! another stack already runs the jobs of this database, the schema cannot be brought up to date, or the other functions could
//! not log in.
//!
//! `custom_resource` reads CloudFormation's request and sends the response, and `migration` does the work in between. It uses
//! `needs` to check the template, `ownership` to check for another stack, and `function_login` to try the other functions' login.
//! `remedy` adds to an error what the user should do.

mod custom_resource;
mod default_privileges;
mod function_login;
mod migration;
mod needs;
mod ownership;
mod remedy;

use std::time::Duration;

use futures::future::LocalBoxFuture;
use lambda_runtime::{LambdaEvent, service_fn};
use serde_json::Value;
use sqlx::migrate::Migrator;

use self::custom_resource::CloudFormationRequest;
use self::function_login::{FunctionLogin, User};
pub use self::migration::Error;
use self::migration::Migration;
pub use self::needs::Needs;
use crate::database::Declarations;
use crate::database::pool::SessionLimits;
use crate::lambda::functions;
use crate::lambda::sqs::received_queues;
use crate::process::Failed;
use crate::process::settings::{Reader, environment};
use crate::process::telemetry::{self, Chain, failed};
use crate::process::time_left::TimeLeft;

/// The error for a URL in the stack parameter `PoolerHost`, which should be the host name of a connection pooler. A deploy does
/// not connect to the pooler, so no other check would find this mistake.
const URL_AS_POOLER: &str =
    "PoolerHost is a URL: pass only the host, and change the password if the URL contains one";

/// What the migrator function has to install and check for one particular pipeline, that is, for one program of job handlers.
#[derive(Default)]
pub struct Plan<'a> {
    /// Whether the program is a `Pipeline`, whose outbox is in the database of the user's service, and not a set of separate
    /// functions.
    pub is_pipeline: bool,
    /// Whether the program is the only user of its database, which the migrator then creates if it is missing. Otherwise that is an
    /// error, since a service may be enqueuing jobs in the database that was meant.
    pub owns_database: bool,
    /// The migrations of the user's own tables, which run after Tailcar's.
    pub own: Option<&'a Migrator>,
    /// The queues and other resources that the code needs. A deploy compares them with those that the CloudFormation template
    /// provides, which it lists in the variable `TAILCAR_PIPELINE`.
    pub needs: Option<Needs>,
    /// The job types and limits that a `Pipeline` declares. The migrator adds those that the database lacks.
    pub declarations: Declarations,
    /// A further check that the pipeline supplies. It runs before the migrations, and its error fails the deploy.
    pub check: Option<fn() -> Check>,
}

pub type Check = LocalBoxFuture<'static, Result<(), Error>>;

/// Runs the migrator function, which migrates the database whenever CloudFormation asks for it in a deploy. Any other event
/// counts as a direct invocation, which migrates without a deploy's checks of the template, the configuration and the logins.
pub async fn serve(plan: Plan<'_>) -> Result<(), Failed> {
    let (migration, timeout) = match Box::pin(start(plan)).await {
        Ok(started) => started,
        Err(cause) => return Box::pin(serve_failure(cause)).await,
    };
    let handle = async |event: LambdaEvent<Value>| -> Result<Value, Failed> {
        let time_left = TimeLeft::of(&event.context, timeout);
        let answer = match CloudFormationRequest::parse(&event.payload).map_err(failed)? {
            None => migration.run(time_left).await.map(|migrated| migrated.to_json()).map_err(failed),
            Some(request) => custom_resource::answer(&request, &migration, time_left).await.map_err(failed),
        };
        migration.database.disconnect().await;
        answer
    };
    lambda_runtime::run(service_fn(|event| Box::pin(handle(event)))).await
}

/// Keeps the migrator function running after its start has failed with `cause`, and responds to each request with that error.
///
/// If the migrator exited instead, a deploy would wait for its response until it timed out, and the rollback would delete the
/// only log that has the cause.
pub(crate) async fn serve_failure(cause: Failed) -> Result<(), Failed> {
    if environment("AWS_LAMBDA_RUNTIME_API").is_none() {
        return Err(cause);
    }
    telemetry::init();
    let reason = format!("the migrator failed to start: {}", Chain(&*cause));
    let handle = async |event: LambdaEvent<Value>| -> Result<Value, Failed> {
        tracing::error!("{reason}");
        match CloudFormationRequest::parse(&event.payload).map_err(failed)? {
            None => Err(reason.as_str().into()),
            Some(request) => custom_resource::refuse(&request, &reason).await.map_err(failed),
        }
    };
    lambda_runtime::run(service_fn(|event| Box::pin(handle(event)))).await
}

async fn start(plan: Plan<'_>) -> Result<(Migration<'_>, Duration), Failed> {
    let read = |env: &mut Reader| {
        let logins = env.is_set_to("DATABASE_LOGINS", "iam", "none");
        let user = match env.optional("FUNCTION_SECRET_ARN") {
            Some(arn) => User::Secret(arn),
            None if logins => User::Iam,
            None => User::Owner,
        };
        let pooler = env.optional("FUNCTION_POOLER_HOST");
        env.require(!pooler.as_ref().is_some_and(|host| host.contains(['/', '@'])), URL_AS_POOLER);
        let login = (env.database(), user, pooler);
        let timeout = env.seconds_or("FUNCTION_TIMEOUT_SECONDS", Duration::from_mins(15));
        let is_stacks_cluster = env.is_set_to("TAILCAR_NEW_DATABASE", "aurora", "none");
        received_queues::refuse_own(env, plan.needs.iter().flat_map(|needs| needs.destinations.keys()));
        let open_port = env.port("SECURITY_GROUP_PORT");
        (logins, login, open_port, is_stacks_cluster, env.optional("TAILCAR_PIPELINE"), timeout)
    };
    let ((logins, (settings, user, pooler), open_port, is_stacks_cluster, template, timeout), aws, database) =
        functions::start_with_limits(|_| 1, |_| SessionLimits::IfDirect, read).await?;
    let function_login = FunctionLogin { settings, user, pooler, aws };
    Ok((
        Migration { database, plan, template, logins, function_login, open_port, is_stacks_cluster },
        timeout,
    ))
}
