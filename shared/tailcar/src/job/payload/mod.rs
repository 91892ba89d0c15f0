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
    let value = match serde_json::to_value(payload) {
        // serde writes a unit struct as null, but a payload must be an object.
        Ok(Value::Null) => json!({}),
        Ok(value) => value,
        Err(error) if error.to_string() == "number out of range" => {
            return Err(Refusal(
                "its payload contains an integer wider than 64 bits; serialize it as a string".to_owned(),
            ));
        }
        Err(error) => return Err(Refusal(format!("its payload cannot be serialized as JSON: {error}"))),
    };
    let read_back = read::<P>(stored(&value)?.get())
        .map_err(|error| Refusal(format!("its payload cannot be deserialized from its own JSON: {error}")))?;
    if count_null_somes(&read_back)? != null_somes {
        return Err(Refusal(
            "its payload has a value such as `Some(None)` or `Some(Value::Null)`, which its JSON does not tell from `None`; use an \
             enum, or leave out the field if it is `None` and deserialize null as `Some`"
                .to_owned(),
        ));
    }
    Ok(value)
}

#[cfg(test)]
mod tests;
