//! Runs a pipeline in Lambda. All Lambda functions of a deployment share one binary, and the environment variable
//! `TAILCAR_FUNCTION` tells it which function to serve.

use std::time::Duration;

use sqlx::PgPool;
use tokio::sync::oneshot;

use super::Pipeline;
use super::router::UNKNOWN_GRACE;
use crate::database::holds::Holds;
use crate::job::job_type::destinations;
use crate::lambda::deploy::{self, Needs, Plan};
use crate::lambda::{api, functions, relay};
use crate::periodic::STACK_AHEAD;
use crate::process::{Failed, function};
use crate::receive;
use crate::relay::Settings;

/// How long a stack's holds on its destinations last. The reconciler function renews them once a minute, so one run may be late.
const HOLDS_LAST: Duration = Duration::from_secs(150);

impl Pipeline {
    /// Serves the Lambda function that runs the jobs of `destination`. It is public for the stock market pipeline in
    /// `shared/intraday`, which has a separate binary for each function.
    #[doc(hidden)]
    pub async fn serve_consumer(
        destination: &'static str,
        make: impl AsyncFnOnce() -> Result<Self, Failed>,
    ) -> Result<(), Failed> {
        let (send, builder) = oneshot::channel();
        let consumer = functions::consumer(async |start| {
            let mut pipeline = make().await?;
            let router = pipeline.router(destination, start).await?;
            drop(send.send(pipeline.build_on_demand(start.duplicate())));
            Ok(router)
        });
        let build_on_demand = async { builder.await.ok()?.await };
        tokio::select! {
            ended = Box::pin(consumer) => ended,
            Some(never) = build_on_demand => never,
        }
    }
}

/// Serves the Lambda function that the environment variable `TAILCAR_FUNCTION` names.
pub(super) async fn serve(pipeline: Pipeline) -> Result<(), Failed> {
    let job_types = pipeline.job_types();
    match function::name().unwrap_or_default().as_str() {
        "relay" => {
            let adjust = |settings| Settings { unknown_grace: UNKNOWN_GRACE, ..settings };
            relay::serve(&job_types, &pipeline.for_workers, adjust).await
        }
        "dead-letter" => functions::dead_letter(&job_types).await,
        "reconciler" => {
            let holds = Holds::of_whole_pipeline(pipeline.declarations(), HOLDS_LAST);
            let first = async |db: &PgPool| {
                pipeline.periodic.enqueue_assigned(db, STACK_AHEAD, &holds.renew(db).await?).await
            };
            functions::reconciler(first).await
        }
        "receiver" => receive::function::serve(&pipeline.subscriptions).await,
        "janitor" => functions::janitor().await,
        "sweeper" => functions::sweeper().await,
        "monitor" => functions::plain_monitor(&job_types, &pipeline.for_workers).await,
        "migrator" => {
            deploy::serve(Plan {
                own: pipeline.migrations,
                needs: Some(needs(&pipeline)),
                declarations: pipeline.declarations(),
                is_pipeline: true,
                ..Plan::default()
            })
            .await
        }
        "api" | "operator" => api::operator().await,
        // This is no Lambda function: the command `tailcar init` runs the program to learn which queues and other resources it
        // needs. Exit instead of returning, since the program may run a server beside the pipeline.
        "describe" => {
            println!("\n{}", serde_json::to_string(&needs(&pipeline))?);
            std::process::exit(0)
        }
        name => {
            let destination = consumed_by(name, &destinations(&job_types))?;
            Pipeline::serve_consumer(destination, async || Ok(pipeline)).await
        }
    }
}

/// Returns `cause`, the reason why the pipeline cannot start, as an error, except in the Lambda function that migrates the
/// database.
///
/// CloudFormation invokes that function during a deploy. It has to keep running and report the cause, or the deploy would wait
/// for its response until it timed out.
pub(super) async fn cannot_start(cause: Failed) -> Result<(), Failed> {
    match function::name().as_deref() {
        Some("migrator") => deploy::serve_failure(cause).await,
        _ => Err(cause),
    }
}

pub(super) fn needs(pipeline: &Pipeline) -> Needs {
    let needs = Needs::new(&pipeline.job_types(), &pipeline.event_queues, pipeline.artifacts)
        .leaving_to_workers(&pipeline.for_workers);
    Needs { received_queues: pipeline.subscriptions.iter().map(|each| each.queue.clone()).collect(), ..needs }
}

fn consumed_by(function: &str, destinations: &[&'static str]) -> Result<&'static str, String> {
    let consumers: Vec<_> =
        destinations.iter().map(|destination| format!("{destination}-consumer")).collect();
    consumers.iter().position(|consumer| consumer == function).map(|found| destinations[found]).ok_or_else(|| {
        format!(
            "invalid TAILCAR_FUNCTION {function:?}: expected one of {}, relay, dead-letter, reconciler, janitor, \
             sweeper, receiver, monitor, migrator, api or operator",
            consumers.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn function_that_the_pipeline_lacks_is_refused_with_those_that_it_has() {
        assert_eq!(consumed_by("mail-consumer", &["fax", "mail"]), Ok("mail"));
        let error = consumed_by("mail", &["fax", "mail"]).unwrap_err();
        assert!(error.contains("one of fax-consumer, mail-consumer, relay"), "{error}");
    }
}
