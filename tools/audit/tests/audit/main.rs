//! The audit against a real PostgreSQL.

#![allow(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod jobs;
mod market;
