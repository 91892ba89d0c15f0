//! Remembers the jobs whose work is done, but whose completion could not be written before their invocation ended.
//!
//! A claim remains valid after its lease has ended, until another consumer takes the job over. So the next batch of this
//! process completes these jobs before it claims anything, and their external calls are not made again.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use sqlx::PgPool;

use crate::Error;
use crate::attempt::claim::Claim;
use crate::attempt::finish::Finish;
use crate::job::error::is_locked;

const TRY_TIME: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Unrecorded(Mutex<Vec<Claim>>);

impl Unrecorded {
    pub(super) fn add(&self, claim: Claim) {
        self.claims().push(claim);
    }

    /// Marks the jobs as done whose completion an earlier batch could not write. A job whose row is locked is kept for the next
    /// batch. This fails only if the database is still unavailable.
    pub(super) async fn record(&self, db: &PgPool) -> Result<(), Error> {
        // The claims stay in the list until they are completed. Otherwise a concurrent batch would not see them, and could
        // claim their jobs again.
        let claims = self.claims().clone();
        for claim in claims {
            match Finish::Complete.within(db, &[&claim], TRY_TIME).await {
                Err(Error::Database(error)) if is_locked(&error) => {}
                Err(error) if error.is_transient() => return Err(error),
                _ => self.claims().retain(|other| *other != claim),
            }
        }
        Ok(())
    }

    fn claims(&self) -> MutexGuard<'_, Vec<Claim>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
