//! A transactional outbox for PostgreSQL, SQS and Lambda.
//!
//! A service commits a job together with its own rows, and the job runs. Whichever process dies at whichever
//! line, the job is neither lost nor applied twice.
//!
//! | to | use |
//! |---|---|
//! | declare a kind of work | [`JobType`] |
//! | commit a job with your rows | [`NewJob`], [`enqueue_one`], [`enqueue()`] |
//! | tell others what happened | [`NewEvent`], [`publish()`] |
//! | do the work | [`Handler`], which gets a [`Job`] and may return a [`Failure`] |
//! | do work that writes no rows | [`ExternalHandler`] |
//! | run the functions in Lambda | [`serve`] |
//! | start workflows | [`workflow`], with the feature `step-functions` or `temporal` |
//! | show people what happens | `api`, with the feature of that name |
//! | store what is too large for a row | [`artifact`] |
//! | tie jobs to a time window that may be corrected | [`window`] |
//!
//! Without its default feature `lambda` the crate only enqueues, and needs neither the AWS SDK nor the Lambda
//! runtime.
//!
//! Inside, each component has a folder with its SQL, its settings and its unit tests. A folder uses only those
//! after it in this list: `api`, `serve`, `monitor`, `artifact`, `relay`, `repair`, `workflow`, `consumer`, `database`,
//! `job`, `lambda`, `fault`.

#[cfg(feature = "api")]
pub mod api;
#[cfg(feature = "lambda")]
pub mod artifact;
#[cfg(feature = "lambda")]
pub mod lambda;
#[cfg(feature = "lambda")]
pub mod serve;
#[cfg(feature = "lambda")]
pub mod workflow;

#[cfg(feature = "lambda")]
pub use consumer::{ExternalHandler, Failure, FinishMode, Handler, Isolation, Job};
pub use fault::FaultPoint;
pub use job::identity::sha256_hex;
pub use job::window;
pub use job::{
    Backoff, DeadReason, Enqueued, Error, Identity, JobId, JobStatus, JobType, NewEvent, NewJob, Part,
    WindowRef, enqueue, enqueue_one, publish,
};

// For Tailcar's own functions, tools and tests. They may change in any release.
#[cfg(feature = "lambda")]
#[doc(hidden)]
pub mod consumer;
#[cfg(feature = "lambda")]
#[doc(hidden)]
pub mod database;
#[doc(hidden)]
pub mod fault;
#[cfg(any(test, fuzzing))]
#[doc(hidden)]
pub mod fuzzing;
#[doc(hidden)]
pub mod job;
#[cfg(feature = "lambda")]
#[doc(hidden)]
pub mod monitor;
#[cfg(feature = "lambda")]
#[doc(hidden)]
pub mod relay;
#[cfg(feature = "lambda")]
#[doc(hidden)]
pub mod repair;
