//! Repairs what a crash or an outage has left behind, and lets a person decide about dead jobs.
//!
//! It has four parts:
//!
//! - `reconciler` finds jobs whose SQS message was lost, and has another sent from the outbox.
//! - `dead_letter` does the same for jobs whose message SQS has moved to a dead-letter queue.
//! - `janitor` removes old rows.
//! - `operator` carries out a person's requests, such as a redrive, which runs a dead job again.

#[cfg(feature = "lambda")]
pub mod dead_letter;
pub mod janitor;
pub mod operator;
pub mod reconciler;
pub mod settings;
