//! Fault points: named places in the code at which a test can kill or freeze this process.
//!
//! Without the feature `fault-points` they compile to nothing. With the feature, each time that the process reaches a point is a
//! *passage*. `TAILCAR_FAULT` selects one passage of one point, and all others do nothing. A build without debug assertions
//! refuses the feature, so no release can contain it.
//!
//! A point usually wraps the future of one SQL statement or one AWS call, and is then passed twice: as `….before` when the future
//! is first polled, and as `….after` when it is done but has not yet returned its result.
//!
//! ```text
//! TAILCAR_FAULT=finish::complete.after:kill:3         end as kill -9 does (exit status 137) at the third passage
//! TAILCAR_FAULT=sqs::send_message_batch.after:stop:1  freeze (SIGSTOP) until somebody sends SIGCONT
//! TAILCAR_FAULT_LOG=/path                             append the name of each passage to this file
//! ```

#[cfg(all(feature = "fault-points", not(debug_assertions)))]
compile_error!("fault points are for tests: a release must not be able to end itself");

#[cfg(feature = "fault-points")]
mod armed;
#[cfg(feature = "fault-points")]
pub use armed::{Guarded, point};

/// The future that a [`FaultPoint`] returns. Without the feature `fault-points`, that is the original future.
#[cfg(not(feature = "fault-points"))]
pub type Guarded<F> = F;

/// Marks a place in the code at which a test can kill or freeze the process. Does nothing without the feature `fault-points`.
#[cfg(not(feature = "fault-points"))]
#[inline]
pub const fn point(_name: &'static str) {}

/// Puts *fault points* before and after a future: named places at which a test can kill or freeze the process.
pub trait FaultPoint: Future + Sized {
    /// Wraps this future so that a test can kill or freeze the process at the point `name.before`, when the future starts, or at
    /// `name.after`, when it is done.
    ///
    /// The point of an SQL statement has the statement's name. The point of an AWS call is named after the service and the call.
    #[must_use = "a future does nothing unless it is awaited"]
    fn fault_point(self, name: &'static str) -> Guarded<Self>;
}

impl<F: Future> FaultPoint for F {
    #[cfg(not(feature = "fault-points"))]
    #[inline]
    fn fault_point(self, _name: &'static str) -> Self {
        self
    }

    #[cfg(feature = "fault-points")]
    fn fault_point(self, name: &'static str) -> Guarded<Self> {
        Guarded::new(name, self)
    }
}
