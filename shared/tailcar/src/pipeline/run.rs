//! Decides whether a pipeline runs in Lambda or locally, and turns the error that ends either into a readable message.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use sqlx::PgPool;

use super::{Pipeline, function, local};
use crate::database::login::Source;
use crate::process::Failed;
use crate::process::function::is_lambda;
use crate::process::telemetry::Chain;

impl Pipeline {
    /// For `tailcar run`: like [`run`](Self::run), but outside Lambda the database's connection options come from `login` instead
    /// of from `DATABASE_URL`.
    #[doc(hidden)]
    pub async fn run_with_login(self, login: Option<Arc<dyn Source>>) -> Result<(), Failed> {
        with_login(self, login).await
    }
}

pub(super) fn anywhere(pipeline: Pipeline) -> Pin<Box<dyn ToSpawnAPipelineUseAWorker>> {
    with_login(pipeline, None)
}

fn with_login(
    pipeline: Pipeline,
    login: Option<Arc<dyn Source>>,
) -> Pin<Box<dyn ToSpawnAPipelineUseAWorker>> {
    Box::pin(async {
        let ended = if let Err(cause) = pipeline.check() {
            Box::pin(function::cannot_start(cause)).await
        } else if is_lambda() {
            Box::pin(function::serve(pipeline)).await
        } else {
            Box::pin(local::run(pipeline, login)).await
        };
        ended.map_err(Explained::boxed)
    })
}

pub(super) async fn locally_until<T>(
    pipeline: Pipeline,
    db: &PgPool,
    stop: impl Future<Output = T>,
) -> Result<T, Failed> {
    pipeline.check().map_err(Explained::boxed)?;
    Box::pin(local::run_until(pipeline, db, stop)).await.map_err(Explained::boxed)
}

/// The type of the future of [`Pipeline::run`], which is not `Send`. If a user tries to spawn that future, the compiler's error
/// shows this trait's name as advice, instead of listing every type inside the future.
pub(super) trait ToSpawnAPipelineUseAWorker: Future<Output = Result<(), Failed>> {}

impl<F: Future<Output = Result<(), Failed>>> ToSpawnAPipelineUseAWorker for F {}

/// An error that prints itself and its causes as one sentence. Its `Debug` form does the same, because that is the form which
/// Rust prints when `main` returns an error.
#[derive(thiserror::Error)]
#[error("{}", Chain(&**.0))]
struct Explained(Failed);

impl Explained {
    fn boxed(error: Failed) -> Failed {
        Box::new(Self(error))
    }
}

impl fmt::Debug for Explained {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
