//! Migrator: updates the schema to this release and returns the migrations it applied.
//!
//! Invoked by CloudFormation as a custom resource, or directly with `{}`. Calling it again is harmless, even
//! if the schema is newer than this release.

mod custom_resource;
mod function_login;
mod handle;
mod migration;

use std::sync::Arc;

use lambda_runtime::{Error, LambdaEvent, service_fn};
use serde_json::Value;
use tailcar::lambda::settings::Reader;
use tailcar::lambda::time_left::TimeLeft;
use tailcar::serve;

use crate::function_login::FunctionLogin;
use crate::migration::Migration;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let read = |env: &mut Reader| {
        let direct = env.optional("DATABASE_POOLER").is_none_or(|pooler| pooler == "none");
        env.require(direct, "DATABASE_POOLER must be none here: migrations need a session of their own");
        let open_port = env.optional("SECURITY_GROUP_PORT").and_then(|port| port.parse().ok());
        let functions = env
            .optional("FUNCTION_SECRET_ARN")
            .map(|secret| (env.database(), secret, env.optional("FUNCTION_POOLER_HOST")));
        (env.is_set_to("DATABASE_LOGINS", "iam", "none"), functions, open_port, env.timeout())
    };
    let ((logins, functions, open_port, function_timeout), aws, database) = serve::start(read).await?;
    let function_login =
        functions.map(|(settings, secret, pooler)| FunctionLogin::new(settings, secret, pooler, aws));
    let migration = Migration { database: Arc::new(database), logins, function_login, open_port };
    lambda_runtime::run(service_fn(|event: LambdaEvent<Value>| {
        let time_left = TimeLeft::of(&event.context, function_timeout);
        Box::pin(handle::handle(&migration, event.payload, time_left))
    }))
    .await
}
