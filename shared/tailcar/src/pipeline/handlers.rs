//! The methods that add handlers to a [`Pipeline`], and the hook around them.

use std::panic::Location;
use std::sync::Arc;

use super::{MakeHandler, Pipeline};
use crate::handler::closure::{TakesConnectionAndJob, TakesJob};
use crate::handler::output::Yields;
use crate::handler::{ExternalClosure, Start, TransactionClosure};
use crate::process::Failed;
use crate::{Handler, Hook, Job, JobType, Payload};

impl Pipeline {
    /// Adds a handler whose only effects are outside the database. It runs at least once for each job.
    ///
    /// `run` is an `async fn` or an async closure that takes a `Job<P>` or a `&Job<P>`, and returns `Result<(), E>` with an
    /// error that converts to [`Failed`], as `anyhow`'s and any `std::error::Error + Send + Sync` do. Its future must be `Send`,
    /// and what it captures must be `Clone + Send + Sync`. The traits in the signature only express these rules, so you never
    /// implement or name them. [`external`](crate::external()) has an example.
    ///
    /// Instead of `()` it may return its type's [result](crate::Returns), or a [`Step`](crate::Step).
    #[expect(clippy::implied_bounds_in_impls, reason = "the repeated bound improves the compiler's errors")]
    pub fn external<P: Payload + Yields<T, Kind>, Form: 'static, T: 'static, Kind: 'static>(
        self,
        run: impl TakesJob<P, Form> + ExternalClosure<P, Form, T> + 'static,
    ) -> Self {
        self.handler(crate::external(run))
    }

    /// Adds a handler that writes rows in the transaction that completes its job. The handler may run more than once for a job,
    /// but the rows of that transaction are committed only once.
    ///
    /// `apply` is an `async fn` or an async closure that takes a `&mut PgConnection` and then the job. Otherwise it follows the
    /// same rules as for [`external`](Self::external).
    /// [`transaction`](crate::transaction()) has an example.
    #[expect(clippy::implied_bounds_in_impls, reason = "the repeated bound improves the compiler's errors")]
    pub fn transaction<P: Payload + Yields<T, Kind>, Form: 'static, T: 'static, Kind: 'static>(
        self,
        apply: impl TakesConnectionAndJob<P, Form> + TransactionClosure<P, Form, T> + 'static,
    ) -> Self {
        self.handler(crate::transaction(apply))
    }

    /// Adds a [`Handler`], such as the one that [`prepare_and_apply`](crate::prepare_and_apply) makes for a job that both calls
    /// another service and writes rows.
    pub fn handler(self, handler: impl Handler + 'static) -> Self {
        self.handler_with(Handler::job_type(&handler), async |_| Ok(handler))
    }

    /// Adds a handler that needs connections, clients or settings, and that `make` builds at startup.
    ///
    /// `make` is called only in a process that runs the jobs of the handler's destination, or that meets a job of this type in a
    /// destination which the type has left. So on AWS, the pipeline's other Lambda functions do not need those settings.
    ///
    /// ```
    /// # use tailcar::{Job, JobType, Payload, Pipeline};
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Welcome;
    /// # impl Payload for Welcome { const TYPE: JobType = JobType::new("welcome"); }
    /// # async fn send_mail(_: &str, _: Welcome) -> std::io::Result<()> { Ok(()) }
    /// let pipeline = Pipeline::new().handler_from(async |_| {
    ///     let token = std::env::var("MAIL_TOKEN")?;
    ///     Ok(tailcar::external(async move |job: Job<Welcome>| send_mail(&token, job.payload).await))
    /// });
    /// ```
    pub fn handler_from<H: Handler<Payload: Payload> + 'static>(
        self,
        make: impl AsyncFnOnce(&Start) -> Result<H, Failed> + 'static,
    ) -> Self {
        self.handler_with(H::Payload::TYPE, make)
    }

    /// Like [`handler_from`](Self::handler_from), for a handler whose payload type does not implement [`Payload`]. You pass the
    /// job type instead.
    pub fn handler_with<H: Handler + 'static>(
        mut self,
        job_type: JobType,
        make: impl AsyncFnOnce(&Start) -> Result<H, Failed> + 'static,
    ) -> Self {
        let make: MakeHandler = Box::new(|start| Box::pin(async { Ok(Box::new(make(start).await?) as _) }));
        self.handlers.push((job_type, make));
        if let Some(original) = job_type.undoes {
            self.add_failure_job(original, job_type.name, true, format!("the handler of {}", job_type.name));
        }
        self
    }

    /// Calls `begin` before each attempt to create a [`Hook`], which wraps the handler and is told how the attempt has ended.
    ///
    /// Use this for error reporting and tracing. A hook cannot change the outcome of the job. A pipeline can have only one hook.
    #[track_caller]
    pub fn around<H: Hook>(
        mut self,
        begin: impl Fn(&Job<serde_json::Value>) -> H + Send + Sync + 'static,
    ) -> Self {
        if self.hook.replace(Arc::new(move |job| Box::new(begin(job)))).is_some() {
            self.mistakes.push(format!("{}: the pipeline already has a hook", Location::caller()));
        }
        self
    }
}
