//! The protocol's statements against a real PostgreSQL, with a database for each test.

mod artifacts;
mod attempts;
mod claim_answers;
mod enqueuing;
mod enqueuing_by_sql;
mod failure_jobs;
mod identities;
mod indexes;
mod job_types;
mod keys;
mod moves;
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
mod unrunnable;
mod windows;

mod needs_session {
    mod migrations;
    mod roles;
}
