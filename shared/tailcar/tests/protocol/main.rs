//! The protocol's statements against a real PostgreSQL, with a database for each test.

#![allow(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod artifacts;
mod attempts;
mod claim_answers;
mod enqueuing;
mod enqueuing_by_sql;
mod identities;
mod indexes;
mod job_types;
mod other_transitions;
mod payloads;
mod periodic;
mod publishing;
mod rescheduling;
mod scheduling;
mod schema;
mod statements;
mod transitions;
mod typed_jobs;
mod windows;

mod long {
    mod rivals;
    mod short_cuts;
}

mod shared_only {
    mod migrations;
    mod roles;
}
