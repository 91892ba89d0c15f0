//! Handlers made of one `async fn` without state, whose error is a [`Failure`].

use std::marker::PhantomData;

use sqlx::PgConnection;

use super::{ExternalHandler, Failure, Handler, Job};
use crate::job::{JobType, Payload};

/// Like [`external`](super::external()), for a function without state that returns a [`Failure`].
pub fn external_fn<P, F>(run: F) -> impl Handler<Payload = P>
where
    P: Payload,
    F: AsyncFn(&Job<P>) -> Result<(), Failure> + for<'a> ExternalFn<'a, P>,
{
    External(run, PhantomData)
}

/// Like [`transaction`](super::transaction()), for a function without state that returns a [`Failure`].
pub fn transaction_fn<P, F>(apply: F) -> impl Handler<Payload = P>
where
    P: Payload,
    F: AsyncFn(&mut PgConnection, &Job<P>) -> Result<(), Failure> + for<'a> TransactionFn<'a, P>,
{
    InTransaction(apply, PhantomData)
}

/// Any `async fn(&Job<P>) -> Result<(), Failure>` whose future is `Send`. This trait exists because an `AsyncFn` bound cannot
/// require the future to be `Send`.
pub trait ExternalFn<'a, P: 'a>: Fn(&'a Job<P>) -> Self::Future + Send + Sync {
    /// The future that the function returns.
    type Future: Future<Output = Result<(), Failure>> + Send;
}

impl<'a, P: 'a, F, R> ExternalFn<'a, P> for F
where
    F: Fn(&'a Job<P>) -> R + Send + Sync,
    R: Future<Output = Result<(), Failure>> + Send,
{
    type Future = R;
}

/// Any `async fn(&mut PgConnection, &Job<P>) -> Result<(), Failure>` whose future is `Send`.
pub trait TransactionFn<'a, P: 'a>:
    Fn(&'a mut PgConnection, &'a Job<P>) -> Self::Future + Send + Sync
{
    /// The future that the function returns.
    type Future: Future<Output = Result<(), Failure>> + Send;
}

impl<'a, P: 'a, F, R> TransactionFn<'a, P> for F
where
    F: Fn(&'a mut PgConnection, &'a Job<P>) -> R + Send + Sync,
    R: Future<Output = Result<(), Failure>> + Send,
{
    type Future = R;
}

struct External<P, F>(F, PhantomData<P>);

impl<P: Payload, F: for<'a> ExternalFn<'a, P>> ExternalHandler for External<P, F> {
    type Payload = P;

    fn job_type(&self) -> JobType {
        P::TYPE
    }

    async fn run(&self, job: &Job<P>) -> Result<(), Failure> {
        self.0(job).await
    }
}

struct InTransaction<P, F>(F, PhantomData<P>);

impl<P: Payload, F: for<'a> TransactionFn<'a, P>> Handler for InTransaction<P, F> {
    type Payload = P;
    type Prepared = ();

    fn job_type(&self) -> JobType {
        P::TYPE
    }

    fn prepares(&self) -> bool {
        false
    }

    async fn prepare(&self, _: &Job<P>) -> Result<(), Failure> {
        Ok(())
    }

    async fn apply(&self, tx: &mut PgConnection, job: &Job<P>, (): ()) -> Result<(), Failure> {
        self.0(tx, job).await
    }
}
