//! Sends a *signal* to a job: a named value for which one of its steps may wait. The SQL function `tailcar_signal` decides.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;
use sqlx::PgConnection;

use super::payload::{Refusal, output_text};
use super::words::words;
use super::{Error, JobId, wake};
use crate::fault::FaultPoint;

/// The name of a signal, with the type of its value.
///
/// ```
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Decision { approved: bool }
/// const APPROVAL: tailcar::Signal<Decision> = tailcar::Signal::new("approval");
/// ```
///
/// For each job, a signal is decided once: by its first sender, or by its timeout. A value has at most 64 KiB, and a job 100 signals.
pub struct Signal<T> {
    name: Cow<'static, str>,
    value: PhantomData<fn(T) -> T>,
}

impl<T> Signal<T> {
    /// Declares a signal. Renaming it strands the jobs that wait for the old name until their timeouts.
    pub const fn new(name: &'static str) -> Self {
        Self { name: Cow::Borrowed(name), value: PhantomData }
    }

    /// Returns another signal of the same type, such as `approval:ada`, for one of several approvers or rounds.
    #[must_use]
    pub fn with(&self, suffix: impl fmt::Display) -> Self {
        Self { name: format!("{}:{suffix}", self.name).into(), value: PhantomData }
    }

    /// Returns its name, with any suffix.
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl<T> Clone for Signal<T> {
    fn clone(&self) -> Self {
        Self { name: self.name.clone(), value: PhantomData }
    }
}

impl<T> fmt::Debug for Signal<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Signal").field(&self.name).finish()
    }
}

words! {
    /// What has become of a signal.
    #[must_use = "a signal may have come too late"]
    Signalled {
        /// It is stored in time, so no step will see it time out.
        Sent = "SENT",
        /// It was sent before, with the same value.
        Known = "KNOWN",
        /// It has timed out, it was sent with another value, or the job has ended for good.
        TooLate = "TOO_LATE",
        /// There is no such job.
        Unknown = "UNKNOWN",
    }
}

impl Signalled {
    pub(crate) fn decode(outcome: &str) -> Result<Self, Error> {
        Self::parse(outcome).ok_or_else(|| {
            sqlx::Error::Decode(format!("unknown outcome of a signal: {outcome}").into()).into()
        })
    }
}

/// Sends the job a signal, provided that `tx` commits. It may come before the job waits for it.
///
/// [`Payload::signal`](super::Payload::signal) finds the job by its key instead of its id.
///
/// # Errors
///
/// [`Error::Signal`] if the value cannot be stored, or the job has 100 signals already. Roll the transaction back.
pub fn signal<T: Serialize + DeserializeOwned>(
    tx: &mut PgConnection,
    id: &JobId,
    signal: Signal<T>,
    value: &T,
) -> impl Future<Output = Result<Signalled, Error>> + Send {
    send(tx, id.clone(), signal, value)
}

/// The value is serialized before the future is made, so that it need not be `Sync`.
pub(super) fn send<T: Serialize + DeserializeOwned>(
    tx: &mut PgConnection,
    id: JobId,
    signal: Signal<T>,
    value: &T,
) -> impl Future<Output = Result<Signalled, Error>> + Send {
    let value = output_text(value, "value");
    async move {
        let refused = |why: &str| Error::Signal(format!("cannot send the signal {:?}: {why}", signal.name));
        let value = value.map_err(|Refusal(why)| refused(&why))?;
        let outcome = sqlx::query_scalar!(
            r#"
            -- signal::send
            select tailcar_outbox.tailcar_signal($1, $2, $3::text::jsonb) as "outcome!"
            "#,
            id.as_str(),
            signal.name(),
            value,
        );
        let outcome = outcome.fetch_one(tx).fault_point("signal::send").await.map_err(|error| match error
            .as_database_error()
        {
            Some(refusal) if refusal.code().as_deref() == Some("22023") => refused(refusal.message()),
            _ => Error::of_writer(error),
        })?;
        let outcome = Signalled::decode(&outcome)?;
        // It is the relay that wakes the job, and it may have stopped for lack of work.
        if outcome == Signalled::Sent {
            wake().await;
        }
        Ok(outcome)
    }
}
