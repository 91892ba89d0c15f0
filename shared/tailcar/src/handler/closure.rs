//! Handlers made of a closure or a function, which may have state and return any error.
//!
//! Stable Rust cannot require the future of an `AsyncFn` to be `Send`. It can do so for the future that an `FnOnce` returns. So
//! the closure is treated as an `FnOnce`, and since a call consumes it, each call is made on a new clone.
//!
//! The `Payload` bound is on the functions `external` and `transaction`, and not on the closure traits. If a type lacks
//! `Payload`, the compiler then says so, instead of rejecting the closure as a whole.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use sqlx::PgConnection;

use super::{ExternalHandler, Failure, Handler, Job};
use crate::job::{JobType, Payload};
use crate::process::Failed;

/// Makes a handler whose only effects are outside the database, such as a mail. It runs **at least once** for each job, so send
/// [`Job::id`] as the idempotency key.
///
/// Usually you call `Pipeline::external` instead. Use this function where a [`Handler`] is needed as a value, as in
/// `Pipeline::handler_from` and the test kit.
///
/// ```
/// # use std::sync::Arc;
/// # use tailcar::{Job, JobType, Payload};
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Welcome { address: String }
/// # impl Payload for Welcome { const TYPE: JobType = JobType::new("welcome"); }
/// # struct Mailer;
/// # impl Mailer { async fn send(&self, _: &str, _: &str) -> std::io::Result<()> { Ok(()) } }
/// let mailer = Arc::new(Mailer);
/// let handler = tailcar::external(async move |job: Job<Welcome>| {
///     mailer.send(&job.payload.address, job.id().as_str()).await
/// });
/// ```
///
/// `run` takes a `Job<P>` or a `&Job<P>`. It is cloned for each job, so put whatever is expensive to clone into an `Arc`. Any
/// error is a transient failure, unless it carries a [`Failure`]. A closure that uses `?` has to name its error type, as in
/// `async move |job: Job<Welcome>| -> Result<(), tailcar::Failed> { … }`.
pub fn external<P: Payload, Form>(run: impl ExternalClosure<P, Form>) -> impl Handler<Payload = P> {
    External(run, PhantomData)
}

/// Makes a handler that only writes rows. The rows are committed together with the job's completion, so they are written
/// **exactly once**.
///
/// Usually you call `Pipeline::transaction` instead. Like [`external`], this function is for places where a [`Handler`] is needed
/// as a value.
///
/// ```
/// # use sqlx::PgConnection;
/// # use tailcar::{Job, JobType, Payload};
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Bonus { user_id: i64 }
/// # impl Payload for Bonus { const TYPE: JobType = JobType::new("bonus"); }
/// let cents = 500;
/// let handler = tailcar::transaction(async move |tx: &mut PgConnection, job: Job<Bonus>| {
///     let credit = sqlx::query("update account set cents = cents + $1 where user_id = $2");
///     credit.bind(cents).bind(job.payload.user_id).execute(tx).await.map(drop)
/// });
/// ```
///
/// The closure's state and errors are treated as by [`external`], and the rules of [`Handler::apply`] hold.
pub fn transaction<P: Payload, Form>(apply: impl TransactionClosure<P, Form>) -> impl Handler<Payload = P> {
    InTransaction(apply, PhantomData)
}

/// Marks a closure that takes a `Job`. Without this marker and `ByReference` as a type parameter, the blanket implementations for
/// closures that take a `Job` and a `&Job` would overlap.
pub enum ByValue {}
/// Marks a closure that takes a `&Job`.
pub enum ByReference {}

/// A closure or a function that [`external`] accepts.
#[diagnostic::on_unimplemented(
    message = "this cannot be an external handler",
    label = "write `async move |job: Job<YourPayload>| …`, or an `async fn` with that argument",
    note = "it must return `Result<(), E>` with any error, and its future must be `Send`",
    note = "what it captures must be `Clone + Send + Sync`: put it into an `Arc`",
    note = "to pass state to a function, write `async move |job: Job<YourPayload>| your_fn(&state, job).await`",
    note = "a handler that also takes `&mut PgConnection` is added with `transaction`"
)]
pub trait ExternalClosure<P, Form>: Send + Sync {
    #[doc(hidden)]
    fn run(&self, job: &Job<P>) -> impl Future<Output = Result<(), Failure>> + Send;
}

#[diagnostic::do_not_recommend]
impl<P: DeserializeOwned + Send + Sync, F, R> ExternalClosure<P, ByValue> for F
where
    F: FnOnce(Job<P>) -> R + Clone + Send + Sync,
    R: Run,
{
    async fn run(&self, job: &Job<P>) -> Result<(), Failure> {
        self.clone()(job.read_again()?).outcome().await
    }
}

#[diagnostic::do_not_recommend]
impl<P: Sync, F> ExternalClosure<P, ByReference> for F
where
    F: for<'a> Borrows<(&'a Job<P>,)> + Clone + Send + Sync,
{
    async fn run(&self, job: &Job<P>) -> Result<(), Failure> {
        self.clone().call((job,)).outcome().await
    }
}

/// A closure or a function that [`transaction`] accepts.
#[diagnostic::on_unimplemented(
    message = "this cannot be a transaction handler",
    label = "write `async move |tx: &mut PgConnection, job: Job<YourPayload>| …`, or an `async fn` with these arguments",
    note = "it must return `Result<(), E>` with any error, and its future must be `Send`",
    note = "what it captures must be `Clone + Send + Sync`: put it into an `Arc`",
    note = "the connection is that of sqlx 0.9, which is also `tailcar::sqlx`",
    note = "a handler that takes only the job is added with `external`"
)]
pub trait TransactionClosure<P, Form>: Send + Sync {
    #[doc(hidden)]
    fn apply(&self, tx: &mut PgConnection, job: &Job<P>) -> impl Future<Output = Result<(), Failure>> + Send;
}

#[diagnostic::do_not_recommend]
impl<P: DeserializeOwned + Send + Sync, F> TransactionClosure<P, ByValue> for F
where
    F: for<'a> Borrows<(&'a mut PgConnection, Job<P>)> + Clone + Send + Sync,
{
    async fn apply(&self, tx: &mut PgConnection, job: &Job<P>) -> Result<(), Failure> {
        self.clone().call((tx, job.read_again()?)).outcome().await
    }
}

#[diagnostic::do_not_recommend]
impl<P: Sync, F> TransactionClosure<P, ByReference> for F
where
    F: for<'a> Borrows<(&'a mut PgConnection, &'a Job<P>)> + Clone + Send + Sync,
{
    async fn apply(&self, tx: &mut PgConnection, job: &Job<P>) -> Result<(), Failure> {
        self.clone().call((tx, job)).outcome().await
    }
}

/// The future that a handler's closure returns. Its error may be of any type that converts to `Failed`.
pub trait Run: Send {
    fn outcome(self) -> impl Future<Output = Result<(), Failure>> + Send;
}

impl<R: Future<Output = Result<(), E>> + Send, E: Into<Failed>> Run for R {
    async fn outcome(self) -> Result<(), Failure> {
        self.await.map_err(|error| Failure::from(error.into()))
    }
}

/// A function whose future may borrow from its arguments. The type of that future depends on the arguments' lifetime, so a single
/// type parameter could not name it.
pub trait Borrows<Arguments> {
    type Future: Run;

    fn call(self, arguments: Arguments) -> Self::Future;
}

impl<F: FnOnce(A) -> R, A, R: Run> Borrows<(A,)> for F {
    type Future = R;

    fn call(self, (job,): (A,)) -> R {
        self(job)
    }
}

impl<F: FnOnce(A, B) -> R, A, B, R: Run> Borrows<(A, B)> for F {
    type Future = R;

    fn call(self, (tx, job): (A, B)) -> R {
        self(tx, job)
    }
}

struct External<F, P, Form>(F, PhantomData<fn(P, Form)>);

impl<F: ExternalClosure<P, Form>, P: Payload, Form> ExternalHandler for External<F, P, Form> {
    type Payload = P;

    fn job_type(&self) -> JobType {
        P::TYPE
    }

    fn run(&self, job: &Job<P>) -> impl Future<Output = Result<(), Failure>> + Send {
        self.0.run(job)
    }
}

struct InTransaction<F, P, Form>(F, PhantomData<fn(P, Form)>);

impl<F: TransactionClosure<P, Form>, P: Payload, Form> Handler for InTransaction<F, P, Form> {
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

    fn apply(
        &self,
        tx: &mut PgConnection,
        job: &Job<P>,
        (): (),
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        self.0.apply(tx, job)
    }
}
