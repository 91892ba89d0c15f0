//! Recognises the errors which say that a job or an integration event is invalid, or conflicts with an existing one.
//!
//! A handler gets such an error when it enqueues a follow-up job or publishes an event. A retry would fail in the same way, so
//! the handler's own job becomes DEAD at once.

use std::cell::Cell;

use sqlx::error::DatabaseError;

use super::Error;

const JOB_CONFLICT: &str = "JOB_CONFLICT";
const BAD_PAYLOAD: &str = "BAD_PAYLOAD";
const BAD_EVENT: &str = "BAD_EVENT";

thread_local! {
    /// The `dead_reason` that a job should get for the last [`Error`] whose `source` was called on this thread, if that error is
    /// about an invalid job or event. This is how such an error is found inside a wrapper; see [`record_asked`].
    static LAST_ASKED: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// If `error` says that a handler has tried to write an invalid or conflicting job or event, returns the `dead_reason` with which
/// the handler's own job should be given up. It examines only `error` itself, so the caller has to go through the causes.
pub(crate) fn dead_reason(error: &(dyn std::error::Error + 'static)) -> Option<&'static str> {
    LAST_ASKED.set(None);
    error.source();
    LAST_ASKED.take().or_else(|| of_refusal(&**error.downcast_ref::<Box<dyn DatabaseError>>()?))
}

/// Records that the `source` of `error` has been called, which is how [`dead_reason`] detects an [`Error`] inside a wrapper.
/// `anyhow` hides the error from a downcast, but forwards calls of `source`. A `Failure` is detected in the same way.
pub(super) fn record_asked(error: &Error) {
    LAST_ASKED.set(match error {
        Error::Conflict(_) => Some(JOB_CONFLICT),
        Error::Payload(_) | Error::Parts(_) | Error::Signal(_) | Error::Schedule(_) => Some(BAD_PAYLOAD),
        Error::Event(_) => Some(BAD_EVENT),
        _ => None,
    });
}

/// Returns the `dead_reason` for a handler's job if one of Tailcar's SQL functions has refused an invalid or conflicting job or
/// event. The handler's own statements can fail with the same SQLSTATEs, so those functions name the reason as the constraint.
fn of_refusal(refusal: &dyn DatabaseError) -> Option<&'static str> {
    let named = refusal.constraint()?.strip_prefix("tailcar_")?;
    [JOB_CONFLICT, BAD_PAYLOAD, BAD_EVENT].into_iter().find(|reason| reason.eq_ignore_ascii_case(named))
}
