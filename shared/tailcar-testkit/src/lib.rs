//! Helpers for testing your Tailcar handlers, and the code that enqueues their jobs, on a real PostgreSQL.
//!
//! [`HandlerKit`] runs a handler in the real consumer; see [`handler`] for repeated deliveries and crashes, and
//! [`HandlerKit::run`] for a job with steps or parts. [`assert_enqueued`]
//! checks that your code has enqueued a job, and [`published`] lists its events. [`fire_schedule`] fires a stored schedule's next
//! tick. [`first_attempt`] makes a job for a test without a database.
//!
//! ```
//! # use tailcar::{Failure, Job, JobType, Payload, external};
//! # #[derive(serde::Serialize, serde::Deserialize)]
//! # struct Welcome { user_id: i64 }
//! # impl Payload for Welcome { const TYPE: JobType = JobType::new("welcome"); }
//! # async fn greet(_: &Job<Welcome>) -> Result<(), Failure> { Ok(()) }
//! async fn new_user_is_greeted(db: sqlx::PgPool) {
//!     let kit = tailcar_testkit::HandlerKit::install(db, external(greet)).await;
//!     let job = kit.add(Welcome { user_id: 17 }).await;
//!
//!     kit.deliver(&job).await;
//!
//!     kit.assert_succeeded(&job).await;
//! }
//! ```

#![warn(missing_docs)]
#![allow(clippy::unwrap_used, reason = "a fixture that fails must fail its test")]

mod enqueued;
mod first_attempt;
pub mod handler;
mod number;
mod queue;
mod schedule;

pub use enqueued::{assert_enqueued, declare, enqueued, install, published};
pub use first_attempt::first_attempt;
pub use handler::HandlerKit;
pub use schedule::{at_tick, fire_schedule};
