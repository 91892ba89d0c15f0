//! What the command `tailcar` is made of.

mod account;
mod action;
mod cloudformation;
mod command;
mod concurrency;
mod database;
mod database_url;
mod destinations;
mod endpoint;
mod function;
mod init;
mod job_types;
mod jobs;
mod open;
mod output;
mod python;
mod samconfig;
mod smoke;
mod spellings;
mod stack;
mod status;
mod subscribers;
mod table;
mod target;
#[cfg(unix)]
mod worker;

pub use command::main;
pub use tailcar::lambda::signed;

type Error = Box<dyn std::error::Error + Send + Sync>;
