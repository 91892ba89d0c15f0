//! Handlers that complete their own job. An external handler can take the [finish statement](crate::Job::finish_statement), and
//! run it in a transaction of its own, with any driver.
//!
//! Once a handler has asked for that statement, Tailcar never completes the job itself. The handler's result then proves nothing:
//! it may return `Ok` without a commit, or fail after one. The job is done if and only if the database says so.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use tracing::warn;

use super::claim::Claim;
use super::finish::Finish;
use super::host::Host;
use super::output::Output;
use super::report::Kind;
use super::{Attempt, Unfinished};
use crate::process::telemetry::Chain;
use crate::{Failure, Statement};

/// The SQL statement that a handler runs in a transaction of its own to complete its job. It locks the job's row, which prevents
/// any takeover, so it also sets an idle timeout. Otherwise a process that froze before its commit would block the job for ever.
const FINISH: &str = "\
    select set_config('idle_in_transaction_session_timeout', '30s', true) \
      from tailcar_outbox.tailcar_finish(split_part($1::text, ' ', 1), \
                                         set_config('tailcar.claim', split_part($1::text, ' ', 2), true)::uuid)";

/// The variant of [`FINISH`] for a job that is allowed only one attempt. It waits for a lock on the job's row instead of timing
/// out, since a failure would make the job DEAD.
const FINISH_ONLY_ATTEMPT: &str = "\
    select set_config('idle_in_transaction_session_timeout', '30s', true) \
      from tailcar_outbox.tailcar_finish(split_part($1::text, ' ', 1), \
                                         set_config('tailcar.only_attempt', \
                                                    set_config('tailcar.claim', split_part($1::text, ' ', 2), true), true)::uuid)";

/// The variant of [`FINISH`] that stores an output, which is the JSON object at the end of the parameter. The parameter's third
/// word repeats the claim's token if the job is allowed only one attempt. That setting is named in the call, so it is set first.
const FINISH_WITH: &str = "\
    select set_config('idle_in_transaction_session_timeout', '30s', true) \
      from set_config('tailcar.only_attempt', split_part($1::text, ' ', 3), true) as only_attempt, \
           tailcar_outbox.tailcar_finish_with(split_part($1::text, ' ', 1), \
                                              set_config('tailcar.claim', split_part($1::text, ' ', 2), only_attempt is not null)::uuid, \
                                              substr($1::text, strpos($1::text, '{'))::jsonb)";

const NOT_COMMITTED: &str = "its handler took the finish statement but returned without committing it";

/// Parts of PostgreSQL's messages about conflicts between transactions. The handler may use any driver, so only the text of its
/// error can be read.
const CONTENTION: [&str; 3] = ["could not serialize access", "deadlock detected", "due to lock timeout"];
const CONCURRENT_UPDATE: &str = "could not serialize access due to concurrent update";

/// Records whether the handler has asked for the SQL statement that completes its job, in order to run it in a transaction of its
/// own. All copies of a claim share this record.
#[derive(Clone, Debug, Default)]
pub(crate) struct Delegation(Arc<Flags>);

#[derive(Debug, Default)]
struct Flags {
    taken_at: OnceLock<Instant>,
    is_committed: AtomicBool,
}

impl Delegation {
    pub(crate) fn take(claim: &Claim) -> Statement {
        claim.delegation().0.taken_at.get_or_init(Instant::now);
        let sql = if claim.is_only_attempt() { FINISH_ONLY_ATTEMPT } else { FINISH };
        Statement { sql, parameter: format!("{} {}", claim.job_id(), claim.claimed_by()) }
    }

    /// Like [`take`](Self::take), for a statement that also stores `output`.
    pub(crate) fn take_with(claim: &Claim, output: &Output) -> Statement {
        let ids = Self::take(claim).parameter;
        let only_attempt =
            if claim.is_only_attempt() { claim.claimed_by().to_string() } else { "-".to_owned() };
        Statement { sql: FINISH_WITH, parameter: format!("{ids} {only_attempt} {}", output.json()) }
    }

    pub(crate) fn is_taken(&self) -> bool {
        self.taken_at().is_some()
    }

    pub(crate) fn taken_at(&self) -> Option<Instant> {
        self.0.taken_at.get().copied()
    }

    /// Records that the handler's transaction has committed the job's completion, so that the database need not be asked. This is
    /// for a handler in a child process, where Tailcar's own library runs the commit and reports it.
    pub(crate) fn mark_committed(&self) {
        self.0.is_committed.store(true, Ordering::SeqCst);
    }
}

impl PartialEq for Delegation {
    fn eq(&self, other: &Self) -> bool {
        self.is_taken() == other.is_taken()
    }
}

impl Eq for Delegation {}

/// Asks the database whether the job is done, after its handler has asked for the SQL statement that completes the job in the
/// handler's own transaction. `unfinished` is why the handler did not return `Ok`, if it did not.
pub(super) async fn confirm_completion(
    host: &dyn Host,
    attempt: &Attempt,
    unfinished: Option<Unfinished>,
) -> Result<(), Unfinished> {
    if attempt.claim.delegation().0.is_committed.load(Ordering::SeqCst) {
        return Ok(());
    }
    // If the database does not answer, the caller releases the job to run again. That is safe even if the handler has completed
    // the job, because releasing a completed job changes nothing.
    let is_done = host.finish(&attempt.claim, Finish::Confirm).await;
    match (is_done.map_err(Unfinished::blocked)?, unfinished) {
        (true, None) => Ok(()),
        (true, Some(unfinished)) => {
            let error = match unfinished {
                Unfinished::Failed(_, failure) => Some(Chain(&failure).to_string()),
                Unfinished::Unconnected { why, .. } | Unfinished::TimedOut(_, why) => Some(why),
                Unfinished::Remote(remote) => Some(remote.report.error),
                _ => None,
            };
            warn!(parent: &attempt.span, error, "the job is done, but its handler failed or was stopped afterwards");
            Ok(())
        }
        (false, None) => Err(Unfinished::Failed("complete", Failure::transient(NOT_COMMITTED))),
        (false, Some(unfinished)) => Err(of_contention(host, &unfinished).unwrap_or(unfinished)),
    }
}

/// Recognises a handler's failure that is a conflict between transactions, such as a deadlock. Tailcar's own locks and lease
/// renewals may have caused it, so it becomes `Blocked`, which costs the job no attempt. It stays a failure only if the next
/// attempt would meet the same conflict. Returns `None` for any other failure.
fn of_contention(host: &dyn Host, unfinished: &Unfinished) -> Option<Unfinished> {
    let why = match unfinished {
        Unfinished::Failed(_, Failure::Transient(source)) => Chain(&**source).to_string(),
        Unfinished::Remote(remote) if remote.report.kind == Kind::Blocked => remote.report.error.clone(),
        _ => return None,
    };
    if why.contains(CONCURRENT_UPDATE)
        && let Err(advice) = host.avoid_conflict()
    {
        return Some(Unfinished::Failed("prepare", Failure::transient(format!("{why}: {advice}"))));
    }
    let is_unrecognised = matches!(unfinished, Unfinished::Failed(..));
    (is_unrecognised && CONTENTION.iter().any(|message| why.contains(message)))
        .then_some(Unfinished::Blocked(why))
}
