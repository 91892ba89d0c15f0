//! The state of one child process, from which follows whether it takes jobs and when it ends.
//!
//! A thread cannot be killed without its process. So a process with a *stuck* job, one that has ignored the request to stop, is
//! killed as soon as it runs no other job. Its [slot](super::slot) brings that about by giving new jobs to another process. If the
//! stuck job ends first, the process is as good as before.

use tokio::time::Instant;

/// What one thread of a process is doing.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Activity {
    Idle,
    /// The thread runs a job, or the user's hook after a job. Only such threads keep a replaced process from ending.
    Running,
    /// The database has refused the thread's login, and the thread tries again until that works.
    LoggingIn,
    /// The thread's job has not stopped although it was told to. The rest of the process still responds.
    Stuck,
    /// The thread does not respond, since some job blocks Python's interpreter or the event loop.
    Blocked,
}

/// Why a process will never take another job.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Retirement {
    /// It has reached `--max-jobs` or `--max-megabytes`, and so may be using much memory.
    WornOut,
    Other,
}

pub(super) struct State {
    pub threads: Vec<Activity>,
    pub retirement: Option<Retirement>,
    /// Whether this is the one process of its slot that gets new jobs.
    pub is_chosen: bool,
    /// Why the database has last refused a login of this process.
    pub login_error: String,
    pub last_job_at: Instant,
    /// The thread that was last sent a job.
    pub newest_thread: usize,
    pub summary: Summary,
}

/// What other tasks need to know of a [`State`]. They are woken only when this changes, and not for each job.
#[derive(Clone, Copy, Default, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "each is awaited by itself")]
pub(super) struct Summary {
    pub is_retired: bool,
    pub has_stuck_job: bool,
    pub could_take_jobs: bool,
    pub takes_jobs: bool,
    /// Whether the process has to exit now. Once this is true, it stays true.
    pub is_ending: bool,
}

impl Summary {
    pub fn needs_successor(self) -> bool {
        self.is_retired || self.has_stuck_job
    }
}

impl State {
    pub fn new(threads: usize) -> Self {
        let mut state = Self {
            threads: vec![Activity::Idle; threads],
            retirement: None,
            is_chosen: true,
            login_error: String::new(),
            last_job_at: Instant::now(),
            newest_thread: 0,
            summary: Summary::default(),
        };
        state.summarise();
        state
    }

    pub fn has(&self, activity: Activity) -> bool {
        self.threads.contains(&activity)
    }

    /// How many jobs the process is running, including stuck ones.
    pub fn jobs(&self) -> usize {
        self.threads.iter().filter(|each| !matches!(each, Activity::Idle | Activity::LoggingIn)).count()
    }

    /// Brings `summary` up to date, and returns whether it has changed.
    pub fn summarise(&mut self) -> bool {
        let is_blocked = self.has(Activity::Blocked);
        let has_stuck_job = is_blocked || self.has(Activity::Stuck);
        let is_unwanted = self.retirement.is_some() || has_stuck_job || !self.is_chosen;
        let is_ending = self.summary.is_ending || is_unwanted && !self.has(Activity::Running);
        let is_retired = is_ending || self.retirement.is_some();
        let could_take_jobs = !(is_retired || is_blocked || self.has(Activity::LoggingIn));
        let takes_jobs = could_take_jobs && self.is_chosen;
        let summary = Summary { is_retired, has_stuck_job, could_take_jobs, takes_jobs, is_ending };
        std::mem::replace(&mut self.summary, summary) != summary
    }
}
