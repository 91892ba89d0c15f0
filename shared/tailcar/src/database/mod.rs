//! The outbox's database: its pools, its migrations, its roles, and who runs its jobs.

pub(crate) mod backend;
pub(crate) mod bounded_pool;
mod citus;
mod declarations;
mod index_build;
pub mod job_types;
mod layout;
pub mod limits;
pub mod login;
pub mod migrate;
mod permissions;
pub mod pool;
pub(crate) mod retries;
pub mod roles;
pub mod runner;
mod script;
mod session;
mod shared_layout;
mod version;
pub(crate) mod watchdog;

pub use declarations::Declarations;
pub use layout::Layout;

#[cfg(feature = "lambda")]
pub use crate::lambda::postgres::{Error, Login, Postgres, SecretError, settings};
