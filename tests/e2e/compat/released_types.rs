//! Compiles only while the core types have exactly the release's fields and variants.
//!
//! The examples would not notice a new one, since they write `..job` and `_`.

use tailcar::{
    Backoff, DeadReason, Enqueued, Error, Failure, JobStatus, JobType, NewEvent, NewJob, Part, WindowRef,
};

macro_rules! fields {
    ($name:ident: $($field:ident),+) => {
        const _: fn($name) -> $name = |value| $name { $($field: value.$field),+ };
    };
}

macro_rules! variants {
    ($name:ident: $($variant:ident),+) => {
        const _: fn($name) = |value| match value { $($name::$variant { .. } => ()),+ };
    };
}

fields!(NewJob: identity, job_type, destination, payload, artifact, window, max_attempts, max_age,
    ordering_key, trace_header);
fields!(NewEvent: destination, body, attributes, ordering_key, id);
fields!(JobType: name, destination, max_attempts, max_age, backoff);
fields!(Backoff: base, cap);
fields!(Part: key, offset, length);
fields!(WindowRef: dataset, start, generation);

variants!(Enqueued: Created, Known, Conflict);
variants!(Error: Database, ArtifactReclaimed, Conflict, Payload, Event, Migration, SchemaTooOld, NoDatabase,
    Logins);
variants!(Failure: Transient, Permanent, Stale, Later, Busy);
variants!(JobStatus: Pending, Claimed, Retry, Succeeded, Dead);
variants!(DeadReason: Stale, Expired, AttemptsExhausted, Unsendable, ArtifactMissing, Handler);
