//! A steady load on a whole worker: first alone, then beside a snapshot such as a backup holds, and then alone again.
//!
//! Jobs are offered at a fixed rate whether or not the worker keeps up, so a worker that falls behind shows as longer waits.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use futures::future::join;
use futures::{StreamExt, stream};
use tokio::time::{sleep, sleep_until};

use crate::entrant::{Entrant, SIDE_BY_SIDE};
use crate::job::{Small, done};
use crate::worker::{self, Setup, Standing};

pub const GROUPS: usize = 200;
/// How long the load runs before the snapshot, and again after it.
const ALONE: Duration = Duration::from_mins(1);
/// The time that one point of the chart stands for.
const STEP: Duration = Duration::from_secs(10);
/// Autovacuum is off, so this stands in for it, at its usual pace.
const VACUUM_SPACING: Duration = Duration::from_mins(1);

/// The name of a kind of job whose waits are reported by themselves, as one line of the chart.
pub type Kind = &'static str;
pub const PLAIN: Kind = "plain";
pub const IN_GROUPS: Kind = "in groups";

/// The kind of each job that has yet to start and when it was offered, by its id.
static OFFERED: Mutex<BTreeMap<String, (Kind, Instant)>> = Mutex::new(BTreeMap::new());
/// For each kind, when each job started and how long it had waited.
static STARTS: Mutex<BTreeMap<Kind, Vec<(Instant, Duration)>>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Copy)]
pub struct Load {
    pub jobs_a_second: usize,
    pub snapshot: Duration,
}

impl Load {
    pub fn jobs(self) -> usize {
        self.jobs_a_second * (self.snapshot + 2 * ALONE).as_secs() as usize
    }
}

/// Every handler calls this. It ignores the jobs of other measurements.
pub fn record_start(job: &Small) {
    if let Some((kind, offered)) = OFFERED.lock().unwrap().remove(&job.item_id) {
        STARTS.lock().unwrap().entry(kind).or_default().push((Instant::now(), offered.elapsed()));
    }
}

/// The `kinds` take turns, and so share the load. `send` commits one job, and gets its number within its kind too.
pub async fn run<Q: Standing>(
    entrant: &Entrant<Q>,
    setup: Setup,
    load: Load,
    kinds: &[Kind],
    send: impl AsyncFn(Small, Kind, usize),
) {
    let stop = worker::start(entrant, setup).await;
    let began = Instant::now();
    let offer = async |number: usize| {
        let offered = began + Duration::from_secs_f64(number as f64 / load.jobs_a_second as f64);
        sleep_until(offered.into()).await;
        let (job, kind) = (Small::new(), kinds[number % kinds.len()]);
        OFFERED.lock().unwrap().insert(job.item_id.clone(), (kind, offered));
        send(job, kind, number / kinds.len()).await;
    };
    // One writer would wait for each commit, and could fall behind the rate by itself.
    let writers = async {
        stream::iter(0..load.jobs()).for_each_concurrent(SIDE_BY_SIDE, &offer).await;
        done(load.jobs()).await;
    };
    let backup = async {
        sleep(ALONE).await;
        let begin = "begin isolation level repeatable read; select count(*) from pg_class";
        let snapshot = entrant.db.begin_with(begin).await.unwrap();
        sleep(load.snapshot).await;
        snapshot.rollback().await.unwrap();
    };
    let vacuums = async {
        loop {
            sleep(VACUUM_SPACING).await;
            entrant.vacuum().await;
        }
    };
    tokio::select! {
        _ = join(writers, backup) => {}
        () = vacuums => {}
    }
    stop().await;
    for (kind, starts) in std::mem::take(&mut *STARTS.lock().unwrap()) {
        let meter = entrant.meter.part(kind);
        meter.note("snapshot", [ALONE, ALONE + load.snapshot].map(|time| time.as_secs()));
        meter.note("waits", waits(began, starts));
    }
}

/// For each step: the second at which it ends, and the median and 99th percentile of the waits that ended in it, in ms.
fn waits(began: Instant, starts: Vec<(Instant, Duration)>) -> Vec<(u64, f64, f64)> {
    let mut steps = BTreeMap::<_, Vec<_>>::new();
    for (started, wait) in starts {
        let step = (started - began).as_secs() / STEP.as_secs() + 1;
        steps.entry(step * STEP.as_secs()).or_default().push(wait.as_secs_f64() * 1e3);
    }
    let percentiles = |(second, mut waits): (_, Vec<f64>)| {
        waits.sort_by(f64::total_cmp);
        (second, waits[waits.len() / 2], waits[waits.len() * 99 / 100])
    };
    steps.into_iter().map(percentiles).collect()
}
