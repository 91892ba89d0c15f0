//! The CPU time of PostgreSQL and of this process, from Linux.

use std::collections::HashMap;
use std::fs::read_to_string;
use std::time::Duration;

use rustix::param::clock_ticks_per_second;
use rustix::time::{ClockId, clock_gettime};
use sqlx::PgPool;

/// Positions in `/proc/PID/stat`, as `man 5 proc` numbers them.
const PARENT: usize = 4;
const EXITED_CHILDREN: [usize; 2] = [16, 17];

pub fn of_client() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap()
}

/// Of the backends of this database and the server's background processes, such as the WAL writer.
///
/// The time of a process that exits, such as a parallel worker, moves to the postmaster's count for its children. Only
/// that count is in clock ticks; the others are in nanoseconds.
pub async fn of_database(db: &PgPool) -> Reading {
    let sql = "select pid from pg_stat_activity where datname = current_database() or datname is null";
    let pids: Vec<i32> = sqlx::query_scalar(sql).fetch_all(db).await.unwrap();
    let postmaster = pids.iter().find_map(|&pid| stat(pid.into(), PARENT)).expect("the server is local");
    let ticks: i64 = EXITED_CHILDREN.iter().map(|&field| stat(postmaster, field).unwrap()).sum();
    let exited = Duration::from_secs_f64(ticks as f64 / clock_ticks_per_second() as f64);
    Reading { exited, running: pids.into_iter().filter_map(|pid| Some((pid, running(pid)?))).collect() }
}

pub struct Reading {
    exited: Duration,
    running: HashMap<i32, Duration>,
}

impl Reading {
    /// A process that is just exiting is in neither count. Its earlier time must not be taken from the others'.
    pub fn since(&self, before: &Self) -> Duration {
        let ran = self
            .running
            .iter()
            .map(|(pid, time)| *time - before.running.get(pid).copied().unwrap_or_default());
        let gone =
            before.running.iter().filter(|(pid, _)| !self.running.contains_key(pid)).map(|(_, time)| time);
        ran.sum::<Duration>() + (self.exited - before.exited).saturating_sub(gone.sum())
    }
}

fn running(pid: i32) -> Option<Duration> {
    let schedstat = read_to_string(format!("/proc/{pid}/schedstat")).ok()?;
    Some(Duration::from_nanos(schedstat.split(' ').next()?.parse().ok()?))
}

fn stat(pid: i64, field: usize) -> Option<i64> {
    let stat = read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The second field is the name, in parentheses, and may contain spaces.
    stat.rsplit_once(") ")?.1.split(' ').nth(field - 3)?.parse().ok()
}
