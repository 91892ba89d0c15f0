//! Makes sure that a handler gets the same payload that was enqueued, although it is stored as `jsonb` in between. A payload that
//! would change is refused before any statement is sent.
//!
//! `check` finds the values that cannot be stored, `text` writes the JSON and checks its size, and `read` parses it again without
//! rounding floats.

mod check;
mod read;
mod text;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub(super) use self::check::check;
use self::check::count_null_somes;
pub use self::read::read;
#[cfg(feature = "worker")]
pub(crate) use self::text::EXPANDED_BYTES_MAX;
pub(super) use self::text::stored;
use super::{Error, InvalidJob, JobId};

/// Why a job cannot be enqueued as it is.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Refusal(pub String);

impl Refusal {
    pub(crate) fn of_job(self, id: JobId) -> Error {
        Error::Payload(InvalidJob { id, reason: self.0 })
    }
}

/// Converts a typed payload to JSON. It also reads that JSON back, so that a payload which its handler could not read, or would
/// read differently, is refused now.
pub(super) fn to_value<P: Serialize + DeserializeOwned>(payload: &P) -> Result<Value, Refusal> {
    let null_somes = count_null_somes(payload)?;
    let value = match serialize(payload)? {
        // serde writes a unit struct as null, but a payload must be an object.
        Value::Null => json!({}),
        value => value,
    };
    check_read_back::<P>(stored(&value)?.get(), null_somes)?;
    Ok(value)
}

/// Returns the text to store for a result, a checkpoint or a signal, which follows the rules of a payload but may be any JSON value. `noun`
/// names it in a refusal.
pub(crate) fn output_text<T: Serialize + DeserializeOwned>(
    output: &T,
    noun: &str,
) -> Result<String, Refusal> {
    let checked = count_null_somes(output).and_then(|null_somes| {
        let text = text::stored_output(&serialize(output)?)?;
        check_read_back::<T>(&text, null_somes).map(|()| text)
    });
    checked.map_err(|Refusal(why)| {
        let problem = why.strip_prefix("its payload ").or(why.strip_prefix("it ")).unwrap_or(&why);
        Refusal(format!("its {noun} {problem}"))
    })
}

fn serialize(payload: &impl Serialize) -> Result<Value, Refusal> {
    serde_json::to_value(payload).map_err(|error| {
        Refusal(if error.to_string() == "number out of range" {
            "its payload contains an integer wider than 64 bits; serialize it as a string".to_owned()
        } else {
            format!("its payload cannot be serialized as JSON: {error}")
        })
    })
}

/// Fails unless `text` can be read as a `P` that has as many `Some` values written as null as the original had.
fn check_read_back<P: Serialize + DeserializeOwned>(text: &str, null_somes: usize) -> Result<(), Refusal> {
    let read_back = read::<P>(text)
        .map_err(|error| Refusal(format!("its payload cannot be deserialized from its own JSON: {error}")))?;
    if count_null_somes(&read_back)? != null_somes {
        return Err(Refusal(
            "its payload has a value such as `Some(None)` or `Some(Value::Null)`, which its JSON does not tell from `None`; use an \
             enum, or leave out the field if it is `None` and deserialize null as `Some`"
                .to_owned(),
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
