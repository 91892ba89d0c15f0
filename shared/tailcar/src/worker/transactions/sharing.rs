//! Runs several jobs in one transaction, if their handler allows that. The task of the first job to be ready waits until it may
//! use a connection, and then runs the transaction for all jobs that are ready by then.
//!
//! A job that the shared transaction does not finish is run again in a transaction of its own. So a job never loses an attempt
//! because another job has failed.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::sleep;
use tracing::info;

use super::Transactions;
use crate::FinishMode;
use crate::attempt::host::Host;
use crate::attempt::transaction::{Aborted, SHARED_TIME_MAX, Transaction};
use crate::attempt::{Ready, Unfinished};
use crate::worker::leases::Hold;

/// How long the first job of a shared transaction waits for others to join. It is enough for the tasks of jobs that were claimed
/// together.
const GATHER_TIME: Duration = Duration::from_millis(1);

/// A destination and a transaction mode. Jobs share a transaction only if both are the same.
type Kind = (&'static str, FinishMode);

struct Member {
    kind: Kind,
    ready: Arc<Ready<'static>>,
    hold: Arc<Hold>,
    reply: oneshot::Sender<Result<(), Unfinished>>,
}

#[derive(Default)]
pub(super) struct Members(Mutex<Vec<Member>>);

impl Members {
    /// Adds a job to those that wait for a shared transaction. Returns whether no other job of the same destination and mode was
    /// waiting, in which case the caller has to run the transaction.
    fn add(&self, member: Member) -> bool {
        let mut waiting = self.waiting();
        let is_first = waiting.iter().all(|other| other.kind != member.kind);
        waiting.push(member);
        is_first
    }

    fn take(&self, kind: Kind) -> Vec<Member> {
        let mut members: Vec<_> = self.waiting().extract_if(.., |member| member.kind == kind).collect();
        // A job whose lease may be about to end is left out. It then runs in a transaction of its own, which extends the lease
        // first.
        members.retain(|member| member.hold.is_certain());
        // A job may belong to a time window of a dataset. Jobs of earlier windows go first, because the work on a later window
        // may build on theirs.
        members.sort_by(|one, other| one.ready.window.cmp(&other.ready.window));
        members
    }

    fn waiting(&self) -> MutexGuard<'_, Vec<Member>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Transactions {
    pub async fn finish_shared(
        &self,
        ready: &Arc<Ready<'static>>,
        hold: &Arc<Hold>,
    ) -> Result<(), Unfinished> {
        let (kind, (reply, done)) = ((hold.destination(), ready.effects.finish_mode()), oneshot::channel());
        if self.members.add(Member { kind, ready: Arc::clone(ready), hold: Arc::clone(hold), reply }) {
            sleep(GATHER_TIME).await;
            let _permit = self.permits.take(hold.destination()).await;
            Box::pin(self.share(self.members.take(kind))).await;
        }
        // If the reply was dropped, the shared transaction has not finished this job.
        match done.await {
            Ok(done) => done,
            Err(_) => Box::pin(self.finish(ready, hold, None)).await,
        }
    }

    async fn share(&self, mut members: Vec<Member>) {
        let [Member { hold, .. }, _, ..] = &members[..] else { return };
        let transaction =
            Transaction::of(members.iter().map(|member| &*member.ready)).with_settings(hold.settings());
        let Ok(open) = super::begin(&transaction, hold).await else { return };
        match transaction.chained(true).run(open, SHARED_TIME_MAX, &**hold).await {
            Ok(done) => members.drain(..done.jobs).for_each(|member| drop(member.reply.send(Ok(())))),
            // The handler of the job at `position` has itself committed or rolled back the transaction. That job's rows may be
            // committed, so it gets an error instead of a second try.
            Err(Aborted::EndedBy(position)) => {
                drop(members.remove(position).reply.send(Err(Unfinished::TransactionEnded)));
            }
            Err(_) => {
                info!(
                    jobs = members.len(),
                    "the jobs could not be finished together; each is finished alone"
                );
            }
        }
    }
}
