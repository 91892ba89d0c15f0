//! Connects to the outbox's database, installs its schema, and records which code runs on it.
//!
//! - Connections: `pool` opens and checks them, and `login` keeps their credentials current. `bounded_pool` limits how many of
//!   them Tailcar's own statements use, and `watchdog`, `backend` and `pooled` detect a connection that has been lost. `url`
//!   reads a database URL, and `pooler` finds out whether other clients share a connection's server process.
//! - Schema: `migrate` installs the files of `release`, mostly as a `script` that runs in a locked `session`, and `own_migrations`
//!   applies those of a service. `version` checks that the schema is new enough, and `roles` creates the users that log in.
//! - Running code: `job_types` and `limits` are what a pipeline declares, and `holds` decides whose declarations are in force.
//!   `runner` records whether the outbox belongs to production or to a developer's machine.

pub(crate) mod backend;
pub(crate) mod bounded_pool;
mod citus;
mod declarations;
pub mod holds;
mod index_build;
pub mod job_types;
pub(crate) mod kept_settings;
pub mod limits;
pub mod login;
pub mod migrate;
mod own_migrations;
mod permissions;
pub mod pool;
pub(crate) mod pooled;
mod pooler;
mod release;
pub(crate) mod retries;
pub mod roles;
pub mod runner;
mod script;
mod session;
pub(crate) mod throttle;
mod url;
mod version;
pub(crate) mod watchdog;

pub use declarations::Declarations;

#[cfg(feature = "lambda")]
pub use crate::lambda::postgres::{Error, Login, Postgres, SecretError, settings};
