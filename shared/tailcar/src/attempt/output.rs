//! The *output* of an attempt: the result with which it completes its job, or the checkpoint with which it commits a step.
//!
//! The handler puts it into the job's claim. So it reaches whichever statement completes that claim, in any host.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use crate::Failure;
use crate::job::payload::output_text;
use crate::job::{Progress, payload};

/// The JSON object that the SQL function `tailcar_complete_with` takes. It stays text, so that no number in it is rounded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    json: Arc<str>,
    is_step: bool,
}

/// What the next step of a job waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    pub(crate) signal: Option<String>,
    pub(crate) time: Duration,
    /// Whether the signal can no longer come after `time`.
    pub(crate) is_timeout: bool,
}

impl Output {
    /// Fails permanently if `result` cannot be stored.
    pub(crate) fn result<T: Serialize + DeserializeOwned>(result: &T) -> Result<Self, Failure> {
        let text = output_text(result, "result").map_err(|why| Self::refused(false, why))?;
        Ok(Self { json: format!(r#"{{"result":{text}}}"#).into(), is_step: false })
    }

    /// Fails permanently if `checkpoint` or `progress` cannot be stored.
    pub(crate) fn step<T: Serialize + DeserializeOwned>(
        checkpoint: &T,
        progress: Option<Progress>,
        wait: Option<&Wait>,
    ) -> Result<Self, Failure> {
        let text = output_text(checkpoint, "checkpoint").map_err(|why| Self::refused(true, why))?;
        let mut fields = vec![format!(r#""checkpoint":{text}"#)];
        for (name, count) in
            [("done", progress.map(|now| now.done)), ("total", progress.and_then(|now| now.total))]
        {
            let too_large =
                |_| Self::refused(true, payload::Refusal("its progress must be below 2^63".to_owned()));
            let count = count.map(i64::try_from).transpose().map_err(too_large)?;
            fields.extend(count.map(|count| format!(r#""{name}":{count}"#)));
        }
        if let Some(Wait { signal, time, is_timeout }) = wait {
            let field = if *is_timeout { "timeout" } else { "sleep" };
            fields.push(format!(
                r#""wait_for":{},"{field}":{}"#,
                serde_json::json!(signal),
                time.as_secs_f64()
            ));
        }
        Ok(Self { json: format!("{{{}}}", fields.join(",")).into(), is_step: true })
    }

    pub(crate) fn json(&self) -> &str {
        &self.json
    }

    pub(crate) fn is_step(&self) -> bool {
        self.is_step
    }

    /// Returns the job's permanent failure if `error` says that the database has refused this output.
    pub(crate) fn refusal(&self, error: &sqlx::Error) -> Option<Failure> {
        let refusal = error.as_database_error()?;
        // Class 22 is about the value, such as its size. 54001 says that it is nested too deeply.
        let is_about_value = refusal.code().is_some_and(|code| code.starts_with("22") || code == "54001");
        is_about_value.then(|| Self::refused(self.is_step, payload::Refusal(refusal.message().to_owned())))
    }

    fn refused(is_step: bool, why: payload::Refusal) -> Failure {
        Failure::permanent(if is_step { "BAD_CHECKPOINT" } else { "BAD_RESULT" }, why)
    }
}

/// Reads the output that a child process reports.
impl<'de> Deserialize<'de> for Output {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Box::<RawValue>::deserialize(deserializer)?;
        let fields: HashMap<String, IgnoredAny> =
            serde_json::from_str(json.get()).map_err(serde::de::Error::custom)?;
        Ok(Self { json: json.get().into(), is_step: fields.contains_key("checkpoint") })
    }
}

/// The output of a claim's handler, if it has returned one. All copies of the claim share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedOutput(Arc<Mutex<Option<Output>>>);

impl SharedOutput {
    /// Replaces the output, since `apply` may run again after a rollback, and then return another.
    pub fn set(&self, output: Option<Output>) {
        *self.lock() = output;
    }

    pub fn get(&self) -> Option<Output> {
        self.lock().clone()
    }

    pub fn is_some(&self) -> bool {
        self.lock().is_some()
    }

    pub fn is_step(&self) -> bool {
        self.lock().as_ref().is_some_and(Output::is_step)
    }

    fn lock(&self) -> MutexGuard<'_, Option<Output>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PartialEq for SharedOutput {
    fn eq(&self, other: &Self) -> bool {
        self.get() == other.get()
    }
}

impl Eq for SharedOutput {}
