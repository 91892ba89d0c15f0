//! What a handler reads beside its payload and its own checkpoint: its job's signals, and the checkpoint of the job that has died.
//!
//! Neither is declared with the handler, so a value of another type shows only when it is read. The job is then unrunnable.

use std::collections::HashMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::{Failure, Job};
use crate::job::{Death, Signal, Steps, Undo, payload};

/// What the SQL function `tailcar_signals_of` returns.
#[derive(Default, Deserialize)]
struct Decided<'a> {
    #[serde(borrow)]
    sent: HashMap<String, &'a RawValue>,
    timed_out: Vec<String>,
}

fn read<T: DeserializeOwned>(what: &str, value: &RawValue) -> Result<T, Failure> {
    payload::read(value.get())
        .map_err(|error| Failure::Unrunnable(format!("{what} has another type: {error}").into()))
}

impl<P> Job<P> {
    /// Returns the value of `signal` if it had been sent when this attempt began. It is `None` if the signal has
    /// [timed out](Self::has_timed_out), or may still come.
    ///
    /// # Errors
    ///
    /// [`Failure::Unrunnable`] if the value has another type. Return that, so that the job waits for a release that can read it.
    #[expect(clippy::needless_pass_by_value, reason = "a signal is usually a constant")]
    pub fn signal<T: DeserializeOwned>(&self, signal: Signal<T>) -> Result<Option<T>, Failure> {
        let name = signal.name();
        self.decided().sent.get(name).map(|value| read(&format!("the signal {name:?}"), value)).transpose()
    }

    /// Whether a wait for `signal` has timed out, so that it can never come.
    #[expect(clippy::needless_pass_by_value, reason = "a signal is usually a constant")]
    pub fn has_timed_out<T>(&self, signal: Signal<T>) -> bool {
        self.decided().timed_out.iter().any(|name| name == signal.name())
    }

    fn decided(&self) -> Decided<'_> {
        let json = self.claimed().signals.as_deref();
        json.map_or_default(|json| serde_json::from_str(json).expect("the database writes this form"))
    }
}

impl Death {
    /// Returns the checkpoint of the dead job's last step, if it had committed one. The step after that may have had effects too.
    ///
    /// # Errors
    ///
    /// [`Failure::Unrunnable`] if the checkpoint is not a `T`.
    pub fn checkpoint<T: DeserializeOwned>(&self) -> Result<Option<T>, Failure> {
        self.checkpoint.as_ref().map(|text| read("the dead job's checkpoint", &text.0)).transpose()
    }
}

impl<P: Steps> Job<Undo<P>> {
    /// Like [`Death::checkpoint`], with the type that the original declares.
    pub fn last_checkpoint(&self) -> Result<Option<P::Checkpoint>, Failure> {
        self.death().map_or(Ok(None), Death::checkpoint)
    }
}
