//! The messages between a worker and its child processes, which run the Python handlers. The protocol is private. Each change
//! must raise [`foreign::PROTOCOL`].
//!
//! Each message is a line of JSON on a socket, which is the child's standard input. The child's standard
//! output and error are those of the worker.
//!
//! ```text
//! parent                child
//! Start          →      loads the pipeline, tries its login, and enters the pipeline's lifespan
//!                ←      ready, or refused
//! an Assignment  →      runs the handler; a transaction also completes the job
//!                ←      done, with any result or checkpoint; failed; or refused if it has not begun
//! recorded       →      only after failed: says whether the database has made the job dead, which the child then logs
//!                ←      ready, once the user's hook around the attempt has exited
//!                       If its login is refused, a child sends refused before ready, and ready once a login works
//! SIGINT         →      stops the handler
//! end of input   →      exits
//! ```
//!
//! If a job dies when its child has ended, any child gets an Assignment with a `dead_reason`, and only logs that.
//!
//! A child runs its jobs in threads if its first job comes with a thread's number. All later messages in both directions then
//! have such a number, and each thread goes through the steps above by itself. SIGINT cannot stop a single thread, so there are
//! further messages:
//!
//! ```text
//! stop           →      sets the job's stop signal, and cancels an async handler
//! ping           →
//!                ←      pong, after stop or ping. It comes from the event loop if the job depends on that loop
//!                ←      waited, again and again while the job waits for Django's connection pool
//! ```
//!
//! With `preload`, the child does not connect to the database. Once it is ready, it only forks new processes on request. A
//! request is one byte with three file descriptors: the new process's socket, a pipe that closes when the worker dies, and a
//! socket to which the child writes the new process's id and later its wait status, each in four big-endian bytes. The new
//! process tries its database login, and goes on as above.

use std::collections::BTreeSet;
use std::os::fd::RawFd;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tailcar::database::login;
use tailcar::foreign::{self, Assignment, Kind, Output, Remote, Report};

use crate::Error;

/// The fields of a pipeline's description that only `tailcar worker` reads.
#[derive(Deserialize)]
pub(super) struct Described {
    pub has_lifespan: bool,
    job_types: Vec<DescribedType>,
}

#[derive(Deserialize)]
struct DescribedType {
    name: String,
    destination: String,
    has_transaction: bool,
    is_movable: bool,
    /// The handler's timeout, in seconds. A child process that runs one job at a time enforces it itself. The worker enforces
    /// it if that child hangs, or if the child runs its jobs in threads.
    timeout: Option<f64>,
    /// Whether the handler has stated neither a timeout nor that it has none.
    has_default_timeout: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Timeout {
    Stated(Duration),
    /// The worker's `--default-timeout`, which the child does not know.
    Default,
}

impl Described {
    pub fn read(description: &str) -> Result<Self, Error> {
        foreign::check_version(description)?;
        Ok(serde_json::from_str(description)?)
    }

    pub fn timeout_of(&self, job_type: &str) -> Timeout {
        match self.job_types.iter().find(|known| known.name == job_type) {
            Some(known) if !known.has_default_timeout => {
                Timeout::Stated(known.timeout.map_or(Duration::MAX, seconds))
            }
            _ => Timeout::Default,
        }
    }

    pub fn has_transaction(&self, job_type: &str) -> bool {
        self.job_types.iter().any(|known| known.name == job_type && known.has_transaction)
    }

    pub fn destinations(&self) -> BTreeSet<&str> {
        self.job_types.iter().map(|known| known.destination.as_str()).collect()
    }

    pub fn transactional_types(&self) -> impl Iterator<Item = String> {
        self.job_types.iter().filter(|known| known.has_transaction).map(|known| known.name.clone())
    }

    pub fn has_only_transactions(&self) -> bool {
        self.job_types.iter().all(|known| known.has_transaction)
    }

    /// Returns the destinations in which every job has a handler with a transaction. A destination may appear
    /// more than once.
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
    /// The descriptor of a pipe that the child has inherited. When the pipe closes, the worker has gone, and
    /// the child kills its own process group.
    pub lifeline: RawFd,
    /// The descriptor of a second inherited pipe, which closes when the worker begins to shut down.
    pub shutdown: RawFd,
    /// The length of a lease, in seconds.
    pub lease: u32,
    pub threads: u16,
    pub preload: bool,
    /// Whether `--max-megabytes` is set. Only then does a forked child take the time to find out which of its memory pages it
    /// shares with its parent, which do not count towards that limit.
    pub limits_memory: bool,
    /// Whether the child should log JSON.
    pub logs_json: bool,
}

/// A message from the worker to one thread of a threaded child.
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
    Recorded { is_dead: bool },
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stop {
    Timeout,
    /// The job was cancelled or taken over by another worker, or the grace period of the worker's shutdown has ended.
    Interrupt,
}

/// A message from a child process to the worker. A child that runs one job at a time leaves out `thread`, which is then 0.
#[derive(Deserialize)]
pub(super) struct Message {
    #[serde(default)]
    pub thread: usize,
    #[serde(flatten)]
    pub answer: Answer,
}

impl Message {
    /// Reads a line from a child. `done` is read separately, since `flatten` would parse its output and round the numbers in it.
    pub fn parse(line: &str) -> serde_json::Result<Self> {
        #[derive(Deserialize)]
        struct MaybeDone {
            #[serde(default)]
            thread: usize,
            done: Option<Done>,
        }
        match serde_json::from_str(line)? {
            MaybeDone { thread, done: Some(done) } => Ok(Self { thread, answer: Answer::Done(done) }),
            MaybeDone { done: None, .. } => serde_json::from_str(line),
        }
    }
}

/// The handler has succeeded.
#[derive(Deserialize)]
pub(super) struct Done {
    /// Its result or its checkpoint. A handler with a transaction has stored that already, and the worker only learns whether
    /// another step follows.
    pub output: Option<Output>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Answer {
    /// The child can take a job. `megabytes` is the most memory that it has used so far.
    Ready {
        megabytes: u64,
    },
    Refused(Refusal),
    #[serde(skip_deserializing)]
    Done(Done),
    Failed(Failed),
    Pong {},
    /// The job has waited this much longer for a pool's connection or for the test of its login. That does not count towards its timeout.
    Waited {
        milliseconds: u64,
    },
}

/// Why a child cannot start, or cannot begin a job.
#[derive(Clone, Deserialize)]
pub(super) struct Refusal {
    pub error: String,
    /// Whether the cause is transient, as when the database is unavailable, so that a new process may
    /// succeed.
    #[serde(rename = "is_passing")]
    pub is_transient: bool,
    /// Whether the child keeps trying to log in, and sends `ready` once that works. Otherwise it has to be replaced.
    #[serde(default)]
    pub is_waiting: bool,
}

impl Refusal {
    /// Returns the failure of a job that the child has not begun for this reason.
    pub fn failure(&self) -> Remote {
        Report::new(Kind::NotStarted, format!("not started: {}", self.error)).into()
    }

    /// If the failure is transient, has the worker check its database credentials, and fetch new ones if need be. The worker's
    /// own connections stay open after a password or token has expired, so a child process can be the first to notice.
    pub fn report(&self) {
        if self.is_transient {
            login::report_failure();
        }
    }
}

/// How an attempt has failed. All fields but `was_stopped` correspond to arguments of the SQL function
/// `tailcar_fail`.
#[derive(Deserialize)]
pub(super) struct Failed {
    kind: Kind,
    error: String,
    /// How long the handler has asked its job to wait, in seconds.
    wait: Option<f64>,
    reason: Option<String>,
    /// Whether the handler was interrupted, as at its timeout. Threads and programs that it has started may then still be
    /// running, so its process has to end.
    pub was_stopped: bool,
}

impl From<Failed> for Remote {
    fn from(Failed { kind, error, wait, reason, .. }: Failed) -> Self {
        if kind == Kind::Blocked {
            // The child may have been unable to log in to the database. So have the worker check its credentials, and fetch new
            // ones if they have expired.
            login::report_failure();
        }
        Self { is_logged: true, ..Report { kind, error, wait: wait.map(seconds), reason }.into() }
    }
}

fn seconds(count: f64) -> Duration {
    Duration::try_from_secs_f64(count).unwrap_or_default()
}
