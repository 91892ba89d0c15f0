//! Reads the workers from the rows that their heartbeats write.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use serde::Serialize;
use sqlx::PgExecutor;
use sqlx::types::Json;
use utoipa::ToSchema;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::unsigned;

/// The most stopped or dead workers that are listed. Each deploy leaves the rows of the old workers behind, so there can be very
/// many.
pub const GONE_MAX: i64 = 50;

#[derive(Debug, Serialize, ToSchema)]
pub struct Workers {
    /// The live workers come first, followed by the stopped or silent workers that were seen most recently.
    pub workers: Vec<Worker>,
    /// More workers have stopped or fallen silent than are listed.
    pub more: bool,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct Worker {
    pub worker_id: String,
    pub host: String,
    pub pid: i64,
    pub state: WorkerState,
    /// What the worker's health check said when the worker was last seen.
    pub health: Option<String>,
    /// The version of Tailcar that the worker runs.
    pub version: String,
    /// The version of the user's service, from the worker's `TAILCAR_SERVICE_VERSION`.
    pub service_version: Option<String>,
    /// The destinations that the worker runs, each with its concurrency.
    pub destinations: BTreeMap<String, u64>,
    /// How many jobs the worker held when it was last seen.
    pub running: u64,
    /// The ids of the 20 jobs that the worker had held for longest when it was last seen. Jobs that it had held for
    /// less than a second, or a sixth of the lease if that is shorter, are left out.
    pub job_ids: Vec<String>,
    pub started_at: DateTime<Utc>,
    pub seen_at: DateTime<Utc>,
    #[serde(skip)]
    pub lease_seconds: u64,
    #[serde(skip)]
    pub is_beside_stack: bool,
    /// The id of a job in this worker that may have crashed a worker, and the time until which other jobs wait for it
    /// at most.
    #[serde(skip)]
    pub suspect: Option<(String, DateTime<Utc>)>,
    #[serde(skip)]
    full_destinations: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WorkerState {
    Starting,
    Running,
    /// The worker takes no more jobs, and lets its running jobs end.
    Stopping,
    /// The worker is alive, but cannot take jobs or record their outcomes. Its `health` says why.
    InTrouble,
    /// The worker has written no heartbeat for 30 s, or for one lease if that is shorter, and has not reported that it
    /// stopped.
    Silent,
    Stopped,
}

impl WorkerState {
    /// Returns the state's name, as the column `tailcar_worker.state` and the JSON spell it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Stopping => "stopping",
            Self::InTrouble => "in_trouble",
            Self::Silent => "silent",
            Self::Stopped => "stopped",
        }
    }

    /// Returns the state of a worker that still writes its heartbeat.
    fn of_live(reported: Option<&str>) -> Self {
        let states = [Self::Starting, Self::Stopping, Self::InTrouble];
        states.into_iter().find(|state| Some(state.as_str()) == reported).unwrap_or(Self::Running)
    }
}

/// Returns a worker's name, such as `web-1 (process 812)`. Its failed attempts are stored with this name.
pub fn name(host: &str, pid: i64) -> String {
    format!("{host} (process {pid})")
}

impl Worker {
    pub fn name(&self) -> String {
        name(&self.host, self.pid)
    }

    /// Whether the worker still writes its heartbeat. That does not mean that it [takes jobs](Self::takes_jobs).
    pub fn is_live(&self) -> bool {
        !matches!(self.state, WorkerState::Silent | WorkerState::Stopped)
    }

    pub fn takes_jobs(&self) -> bool {
        self.state == WorkerState::Running
    }

    /// Whether the worker's last heartbeat said that it has lately had no room for another job of `destination`.
    pub fn is_full(&self, destination: &str) -> bool {
        self.full_destinations.iter().any(|name| name == destination)
    }

    pub fn runs(&self, destination: &str) -> bool {
        self.destinations.contains_key(destination)
    }
}

impl Workers {
    /// Reads the live workers, and the [`GONE_MAX`] stopped or dead ones that were seen last. The most recent worker of each
    /// destination is always included, even beyond that limit.
    pub async fn read(db: impl PgExecutor<'_>) -> Result<Self, Error> {
        let rows = sqlx::query!(
            r#"
            -- pipeline::workers
            with judged as (
                select *, not has_stopped and seen_at > now() - least(lease, '30 seconds') as is_live
                  from tailcar_outbox.tailcar_worker
            )
            select worker_id as "worker_id!", host as "host!", pid as "pid!", version as "version!", service_version,
                   destinations as "destinations!: Json<BTreeMap<String, u64>>", is_beside_stack as "is_beside_stack!",
                   extract(epoch from lease)::bigint as "lease_seconds!", running as "running!", job_ids as "job_ids!",
                   suspect_id, suspect_until, started_at as "started_at!", seen_at as "seen_at!", has_stopped as "has_stopped!",
                   state, health, full_destinations, is_live as "is_live!", (select count(*) from judged) as "all!"
              from judged
             where is_live
                or worker_id in (select worker_id from judged where not is_live order by seen_at desc limit $1)
                or worker_id in (select distinct on (name) worker_id
                                   from judged, jsonb_object_keys(destinations) as name
                                  order by name, seen_at desc)
             order by is_live desc, case when is_live then started_at else seen_at end desc, worker_id
            "#,
            GONE_MAX,
        );
        let rows = rows.fetch_all(db).fault_point("pipeline::workers").await?;
        let more = rows.first().is_some_and(|row| usize::try_from(row.all) != Ok(rows.len()));
        let workers = rows.into_iter().map(|row| Worker {
            worker_id: row.worker_id.to_string(),
            host: row.host,
            pid: row.pid,
            state: match (row.is_live, row.has_stopped) {
                (true, _) => WorkerState::of_live(row.state.as_deref()),
                (false, false) => WorkerState::Silent,
                (false, true) => WorkerState::Stopped,
            },
            health: row.health,
            full_destinations: row.full_destinations.unwrap_or_default(),
            version: row.version,
            service_version: row.service_version,
            destinations: row.destinations.0,
            running: unsigned(row.running.into()),
            job_ids: row.job_ids,
            started_at: row.started_at,
            seen_at: row.seen_at,
            lease_seconds: unsigned(row.lease_seconds),
            is_beside_stack: row.is_beside_stack,
            suspect: row.suspect_id.zip(row.suspect_until),
        });
        Ok(Self { workers: workers.collect(), more })
    }

    pub fn live(&self) -> impl Iterator<Item = &Worker> {
        self.workers.iter().filter(|worker| worker.is_live())
    }

    /// Returns how many jobs of `destination` the workers of an earlier `time` could run at once.
    pub fn slots_at(&self, time: DateTime<Utc>, destination: &str) -> u64 {
        let workers =
            self.workers.iter().filter(|worker| (worker.started_at..worker.seen_at).contains(&time));
        workers.filter_map(|worker| worker.destinations.get(destination)).sum()
    }

    /// Returns the worker whose heartbeat has listed this job most recently.
    pub fn holder_of(&self, job_id: &str) -> Option<&Worker> {
        let holders = self.workers.iter().filter(|worker| worker.job_ids.iter().any(|id| id == job_id));
        holders.max_by_key(|worker| worker.seen_at)
    }
}
