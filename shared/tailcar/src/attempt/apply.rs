//! Runs the transaction of one job, or one that several jobs share, and says what its end means for each job. Consumers and workers
//! differ only in where the connection comes from, and in how long a transaction may take.

use std::borrow::Borrow;

use tracing::info;

use super::host::Host;
use super::transaction::{Aborted, Transaction};
use super::{Ready, Unfinished, claim};

/// Gets a connection for each try of a transaction.
pub(crate) trait Transact: Send {
    /// Runs `transaction`, and returns how many jobs it has completed.
    fn transact(
        &mut self,
        transaction: Transaction<'_, '_>,
    ) -> impl Future<Output = Result<usize, Aborted>> + Send;
}

/// Applies and completes one job in a transaction of its own.
pub(crate) async fn alone(db: &mut impl Transact, host: &dyn Host, ready: &Ready<'_>) -> Result<(), Aborted> {
    let mut done = db.transact(Transaction::of([ready])).await;
    // If the job's claim was gone inside the transaction but is back after the rollback, the handler has cancelled its own job. The
    // second try tells the database which claim is running, so that the database refuses that cancellation.
    if matches!(done, Err(Aborted::Unfinished(Unfinished::Lost)))
        && !ready.attempt.applies_once()
        && claim::is_held(host, &ready.attempt.claim).await
    {
        done = db.transact(Transaction::of([ready]).naming_its_claim()).await;
    }
    done.map(drop)
}

/// Runs `jobs` in one shared transaction. Removes those whose outcome that has decided, and returns them with it. If there are none,
/// each job needs a transaction of its own, so that it never loses an attempt because another has failed.
pub(crate) async fn together<'d, J: Borrow<Ready<'d>> + Send>(
    db: &mut impl Transact,
    jobs: &mut Vec<J>,
) -> Vec<(J, Result<(), Unfinished>)> {
    // The work on a later window of a dataset may build on the rows of an earlier one.
    jobs.sort_by(|one, other| one.borrow().window.cmp(&other.borrow().window));
    let transaction = Transaction::of(jobs.iter().map(Borrow::borrow));
    match db.transact(transaction).await {
        Ok(done) => jobs.drain(..done).map(|job| (job, Ok(()))).collect(),
        // This job's handler has ended the transaction itself. Its rows may be committed, so it must not run again.
        Err(Aborted::EndedBy(position)) => vec![(jobs.remove(position), Err(Unfinished::TransactionEnded))],
        Err(_) => {
            info!(jobs = jobs.len(), "the jobs could not be finished together; each is finished alone");
            Vec::new()
        }
    }
}
