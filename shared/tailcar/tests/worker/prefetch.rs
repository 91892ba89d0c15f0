//! A worker whose handlers run in child processes takes quick jobs before a process is free for them.

use futures::future::BoxFuture;
use serde_json::{Value, json};
use tailcar::foreign::{self, Assignment, Capacity, CapacityGuard, Kind, Output, Processes, Remote, Report};

use super::fixtures::*;

const PROCESSES: u32 = 32;
/// Two rounds, after which the worker has seen enough to prefetch.
const QUICK_JOBS: u32 = 2 * PROCESSES;
const BACKLOG: usize = 4 * PROCESSES as usize;
const HANDED_BACK: &str = "select count(*) > 0 from jobs where last_error ~ 'had no process'";
const ALL_AT_FIRST_ATTEMPT: &str = "select bool_and(status = 'SUCCEEDED' and attempt_count = 1) from jobs";

/// Its first jobs succeed at once. Each later one calls `service`, and then ends with `failure`, if any.
struct Pool {
    capacity: Capacity,
    _processes: Vec<CapacityGuard>,
    service: Arc<Service>,
    started: AtomicU32,
    failure: Option<Report>,
}

impl Processes for Pool {
    fn capacity(&self) -> Capacity {
        self.capacity.clone()
    }

    fn stop_time(&self) -> Duration {
        Duration::ZERO
    }

    fn run(&self, job: Assignment) -> BoxFuture<'_, Result<Option<Output>, Remote>> {
        Box::pin(async move {
            if job.job_type == "other" || self.started.fetch_add(1, Ordering::SeqCst) < QUICK_JOBS {
                return Ok(None);
            }
            self.service.call().await.unwrap();
            self.failure.clone().map_or(Ok(None), |failure| Err(failure.into()))
        })
    }
}

fn worker(db: &PgPool, service: &Arc<Service>, failure: Option<Report>) -> Worker {
    limited_worker(db, service, failure, &[])
}

fn limited_worker(db: &PgPool, service: &Arc<Service>, failure: Option<Report>, limits: &[Value]) -> Worker {
    let job_type = |name, destination, max_attempts| {
        json!({
            "name": name, "destination": destination, "max_attempts": max_attempts, "backoff_base": 2, "backoff_cap": 60,
            "has_transaction": false, "is_movable": false,
        })
    };
    let description = json!({
        "version": foreign::PROTOCOL,
        "job_types": [job_type("call", "calls", 9), job_type("last", "calls", 1), job_type("other", "other", 9)],
        "schedules": [], "event_queues": [], "limits": limits, "for_workers": [], "reserved": {}, "failure_jobs": [],
        "subscriptions": [],
    });
    // One more is kept for the other destination.
    let capacity = Capacity::of(PROCESSES as usize + 1);
    let processes = Pool {
        _processes: (0..=PROCESSES).map(|_| capacity.add()).collect(),
        capacity,
        service: Arc::clone(service),
        started: 0.into(),
        failure,
    };
    foreign::worker(pool(db, 4), description.to_string(), Arc::new(processes))
}

#[testkit::test(OwnSchema, medium)]
async fn jobs_behind_slow_ones_keep_their_attempts_and_go_to_another_worker(db: PgPool) {
    add(&db, Call {}, BACKLOG).await;
    let stuck = Service::silent();
    let first = Running::spawn(worker(&db, &stuck, None));
    until_true(&db, HANDED_BACK).await;

    let second = Running::spawn(Service::quick().worker(&db));

    until_true(&db, &format!("select count(*) = {PROCESSES} from jobs where status <> 'SUCCEEDED'")).await;
    assert_eq!(stuck.calls(), PROCESSES);
    stuck.answer();
    until_true(&db, ALL_AT_FIRST_ATTEMPT).await;
    first.stop().await;
    second.stop().await;
}

#[testkit::test(OwnSchema)]
async fn prefetched_jobs_leave_the_last_process_to_another_destination(db: PgPool) {
    add(&db, Call {}, BACKLOG).await;
    let service = Service::silent();
    let running = Running::spawn(worker(&db, &service, None));
    service.until_called(PROCESSES).await;

    execute(&db, "select tailcar_enqueue_job('other')").await;

    until_true(&db, "select status = 'SUCCEEDED' from jobs where job_type = 'other'").await;
    until_true(&db, HANDED_BACK).await;
    assert_eq!(service.calls(), PROCESSES);
    service.answer();
    running.stop().await;
}

#[testkit::test(OwnSchema, medium)]
async fn last_attempt_is_not_claimed_before_it_has_a_process(db: PgPool) {
    add(&db, Call {}, QUICK_JOBS as usize).await;
    let enqueue = "tailcar_enqueue_job('last', destination => 'calls', max_attempts => 1)";
    execute(&db, &format!("select {enqueue} from generate_series(1, {BACKLOG})")).await;
    let service = Service::silent();
    let running = Running::spawn(worker(&db, &service, None));

    service.until_called(PROCESSES).await;

    // An exchange has locked the jobs that it has left.
    until_true(&db, "select count(*) > 0 from outbox where status = 'PENDING' and xmax <> 0").await;
    let ever_claimed = "select count(*) from outbox where status <> 'PENDING'";
    assert_eq!(text(&db, ever_claimed).await, PROCESSES.to_string());
    service.answer();
    until_true(&db, ALL_AT_FIRST_ATTEMPT).await;
    running.stop().await;
}

async fn assert_nothing_is_prefetched_under(db: &PgPool, rate: &str) {
    add(db, Call {}, BACKLOG).await;
    let limit = json!({ "destination": "calls", "rule": { rate: [1_000_000, 1_000_000] }, "place": "here" });
    let service = Service::silent();
    let running = Running::spawn(limited_worker(db, &service, None, &[limit]));

    service.until_called(PROCESSES).await;

    assert_eq!(text(db, "select count(*) from outbox where is_taken").await, PROCESSES.to_string());
    service.answer();
    until_true(db, ALL_AT_FIRST_ATTEMPT).await;
    running.stop().await;
}

#[testkit::test(OwnSchema)]
async fn nothing_is_prefetched_under_a_rate_for_the_destination(db: PgPool) {
    assert_nothing_is_prefetched_under(&db, "destination_rate").await;
}

#[testkit::test(OwnSchema)]
async fn nothing_is_prefetched_under_a_rate_for_each_group(db: PgPool) {
    assert_nothing_is_prefetched_under(&db, "group_rate").await;
}

#[testkit::test(OwnSchema)]
async fn pause_stops_the_prefetched_jobs(db: PgPool) {
    add(&db, Call {}, BACKLOG).await;
    let service = Service::quick();
    let busy = Report { wait: Some(Duration::from_hours(1)), ..Report::new(Kind::Busy, "429") };

    let running = Running::spawn(worker(&db, &service, Some(busy)));

    until_true(
        &db,
        "select bool_or(last_error ~ 'not started') and not bool_or(status = 'CLAIMED') from jobs",
    )
    .await;
    assert!(service.calls() <= PROCESSES, "{} calls were refused", service.calls());
    running.stop().await;
}

#[testkit::test(OwnSchema)]
async fn job_that_is_cancelled_behind_slow_ones_does_not_start(db: PgPool) {
    add(&db, Call {}, BACKLOG).await;
    let service = Service::silent();
    let running = Running::spawn(worker(&db, &service, None));
    service.until_called(PROCESSES).await;

    execute(&db, "select tailcar_cancel_job(job_id) from jobs where status <> 'SUCCEEDED'").await;
    // The time that a job waits is the subject here.
    tokio::time::sleep(Duration::from_millis(100)).await;
    service.answer();

    // The line is served in order, so this job ends after those that were prefetched.
    add(&db, Call {}, 1).await;
    until_true(&db, "select bool_and(status in ('SUCCEEDED', 'DEAD')) from jobs").await;
    running.stop().await;
    assert_eq!(service.calls(), PROCESSES + 1);
}

#[testkit::test(OwnSchema)]
async fn shutdown_starts_no_prefetched_job_and_costs_none_an_attempt(db: PgPool) {
    add(&db, Call {}, BACKLOG).await;
    let service = Service::silent();
    let Running { signal, task, .. } = Running::spawn(worker(&db, &service, None).grace(PATIENCE));
    service.until_called(PROCESSES).await;

    drop(signal);
    until_true(&db, HANDED_BACK).await;
    service.answer();

    task.await.unwrap().unwrap();
    assert_eq!(service.calls(), PROCESSES);
    assert_eq!(text(&db, "select max(attempt_count) from jobs where status <> 'SUCCEEDED'").await, "0");
}
