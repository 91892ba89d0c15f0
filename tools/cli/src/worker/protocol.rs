//! What a worker and its children tell each other. It is private, and a change that a released library would not
//! understand raises its version.
//!
//! Each message is a line of JSON on a socket, which is the child's standard input. Its output is the worker's own.
//!
//! ```text
//! parent                child
//! Start          →      loads the pipeline, and tries its login
//!                ←      ready, or refused
//! an Assignment  →      runs the handler; a transaction also completes the job
//!                ←      done, failed, or refused if it has not begun
//!                ←      ready, once its hook has ended
//! SIGINT         →      stops the handler
//! end of input   →      exits
//! ```
//!
//! A child whose first job comes with a thread's number is threaded. All later messages in both directions have such a number,
//! and each thread goes through the steps above by itself. In place of the signal, there are two more messages:
//!
//! ```text
//! stop           →      sets the job's stop signal, and cancels an async handler
//! ping           →
//!                ←      pong, to either, from the event loop if the job is waiting for that
//! ```
//!
//! With `preload`, the child does not connect, and is a fork server once it is ready. A request is one byte with three
//! descriptors: the new process's socket, its lifeline, and a socket to which the fork server writes its id and later its
//! wait status, each in four big-endian bytes. The new process tries its login, and goes on as above.

use std::collections::BTreeSet;
use std::os::fd::RawFd;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tailcar::Failure;
use tailcar::database::login;
use tailcar::foreign::{Assignment, Excuse, Logged};

use super::Options;
use crate::Error;

pub(super) const VERSION: u32 = 1;

/// What only a worker reads of a pipeline's description.
#[derive(Deserialize)]
pub(super) struct Described {
    #[serde(default)]
    worker_protocol: u32,
    #[serde(default)]
    can_preload: bool,
    #[serde(default)]
    can_thread: bool,
    /// Why the service would break in a forked process. The library says so only where preloading is merely the default.
    pub fork_hazard: Option<String>,
    job_types: Vec<DescribedType>,
}

#[derive(Deserialize)]
struct DescribedType {
    name: String,
    destination: String,
    #[serde(default)]
    has_transaction: bool,
    #[serde(default)]
    is_movable: bool,
    /// In seconds. The child keeps to it, unless it hangs.
    timeout: Option<f64>,
}

impl Described {
    pub fn read(description: &str, options: &Options) -> Result<Self, Error> {
        let described: Self = serde_json::from_str(description)?;
        match described.worker_protocol {
            VERSION if options.preload && !described.can_preload => {
                Err("the library is too old for --preload: upgrade tailcar".into())
            }
            VERSION if options.threads > 1 && !described.can_thread => {
                Err("the library is too old for --threads: upgrade tailcar".into())
            }
            VERSION => Ok(described),
            ..VERSION => Err("the library is older than this command: upgrade tailcar".into()),
            _ => Err("the library is newer than this command: upgrade tailcar-cli".into()),
        }
    }

    pub fn timeout_of(&self, job_type: &str) -> Option<Duration> {
        self.job_types.iter().find(|known| known.name == job_type)?.timeout.map(seconds)
    }

    pub fn has_transaction(&self, job_type: &str) -> bool {
        self.job_types.iter().any(|known| known.name == job_type && known.has_transaction)
    }

    pub fn has_only_transactions(&self) -> bool {
        self.job_types.iter().all(|known| known.has_transaction)
    }

    /// The destinations that can have no job without a transaction.
    pub fn transactional_destinations(&self) -> impl Iterator<Item = &str> {
        self.job_types.iter().map(|known| known.destination.as_str()).filter(|destination| {
            let mut served =
                self.job_types.iter().filter(|known| known.is_movable || known.destination == *destination);
            served.all(|known| known.has_transaction)
        })
    }
}

#[derive(Serialize)]
pub(super) struct Start {
    pub protocol: u32,
    /// A pipe that the child has inherited. When it closes, the child kills its own process group.
    pub lifeline: RawFd,
    /// Another such pipe, which closes when the worker begins to shut down. An older library ignores it.
    pub shutdown: RawFd,
    /// In seconds.
    pub lease: u32,
    pub threads: u16,
    pub preload: bool,
    /// Whether the megabytes in `ready` matter. A forked process needs time to find out which pages it shares.
    pub limits_memory: bool,
    /// An older library ignores this, and logs text.
    pub logs_json: bool,
}

/// What the worker says to a threaded child.
#[derive(Serialize)]
pub(super) struct ToThread<'a> {
    pub thread: usize,
    #[serde(flatten)]
    pub instruction: Instruction<'a>,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Instruction<'a> {
    Run(&'a Assignment),
    Stop(Stop),
    Ping {},
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stop {
    Timeout,
    /// The job was cancelled or taken over, or the grace time has ended.
    Interrupt,
}

/// What a child says.
#[derive(Deserialize)]
pub(super) struct Message {
    #[serde(default)]
    pub thread: usize,
    #[serde(flatten)]
    pub answer: Answer,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Answer {
    /// With the most memory that it has used.
    Ready {
        megabytes: u64,
    },
    Refused(Refusal),
    Done {},
    Failed(Failed),
    Pong {},
}

/// Why a child cannot work. It exits afterwards.
#[derive(Clone, Deserialize)]
pub(super) struct Refusal {
    pub error: String,
    /// Its database is unavailable.
    pub is_passing: bool,
}

impl Refusal {
    /// The worker's own connections may outlive a login, so a child can be the first to notice its end.
    pub fn report(&self) {
        if self.is_passing {
            login::report_failure();
        }
    }
}

/// Mostly the arguments of `tailcar_fail`.
#[derive(Deserialize)]
pub(super) struct Failed {
    kind: Kind,
    error: String,
    /// In seconds.
    wait: Option<f64>,
    reason: Option<String>,
    /// The handler was cut off, so its threads and programs may still run.
    pub was_stopped: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    Transient,
    Permanent,
    Later,
    Busy,
    GroupBusy,
    Blocked,
}

impl From<Failed> for Failure {
    fn from(Failed { kind, error, wait, reason, .. }: Failed) -> Self {
        let wait = wait.map(seconds);
        match kind {
            Kind::Transient => Self::transient(Logged(error)),
            Kind::Permanent => Self::permanent(interned(&reason.unwrap_or_default()), Logged(error)),
            Kind::Later => Self::later(wait, error),
            Kind::Busy => Self::busy(wait, error),
            Kind::GroupBusy => Self::group_busy(wait, error),
            Kind::Blocked => {
                // The child may have lost the database, as after a refusal.
                login::report_failure();
                Excuse::Blocked(error).into()
            }
        }
    }
}

fn seconds(count: f64) -> Duration {
    Duration::try_from_secs_f64(count).unwrap_or_default()
}

/// A dead reason or an excuse is static, and a worker has few.
pub(super) fn interned(word: &str) -> &'static str {
    static WORDS: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut words = WORDS.lock().unwrap_or_else(PoisonError::into_inner);
    let word = words.get(word).copied().unwrap_or_else(|| word.to_owned().leak());
    words.insert(word);
    word
}
