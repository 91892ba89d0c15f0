//! Jobs are completed and taken together: what that saves, and that none of them pays for another.

use tailcar::worker::source::exchange::Exchange;
use testkit::rescans::slow_down_rescans_from_the_start;
use tokio::time::sleep;

use crate::worker::fixtures::*;

const HOUR: Duration = Duration::from_hours(1);

#[testkit::test(OwnSchema)]
async fn backlog_of_calls_takes_a_commit_for_many_jobs(db: PgPool) {
    add(&db, Call {}, 500).await;
    let worker = Running::spawn(Service::quick().worker(&db).concurrency("calls", 100));

    until_true(&db, ALL_DONE).await;

    worker.stop().await;
    let commits = "select count(distinct xmin::text) from (select xmin from job union all select xmin from job_success) as rows";
    let commits: u32 = text(&db, commits).await.parse().unwrap();
    assert!(commits <= 50, "{commits}");
}

#[testkit::test(OwnSchema)]
async fn completions_that_hang_leave_the_pool_to_the_service(db: PgPool) {
    add(&db, Call {}, 100).await;
    let (service, shared) = (Service::silent(), pool(&db, 10));
    let worker =
        Running::spawn(Worker::new(shared.clone(), service.pipeline()).concurrency("calls", 100).lease(HOUR));
    service.until_called(100).await;
    execute(&db, &on_success("perform pg_advisory_xact_lock_shared(1)")).await;
    let mut obstacle = db.begin_with("begin; select pg_advisory_xact_lock(1)").await.unwrap();
    let waiting = "select count(*) from pg_stat_activity where datname = current_database() and wait_event = 'advisory'";

    service.answer();

    until_true(&db, &format!("({waiting}) > 0")).await;
    sleep(LEASE / 2).await;
    assert_eq!(sqlx::query_scalar::<_, i64>(waiting).fetch_one(&mut *obstacle).await.unwrap(), 1);
    obstacle.rollback().await.unwrap();
    until_true(&db, ALL_DONE).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn locked_jobs_and_lanes_delay_no_other_completion_and_repeat_no_call(db: PgPool) {
    add(&db, Call {}, 10).await;
    let service = Service::silent();
    let worker = Running::spawn(service.worker(&db).lease(HOUR));
    service.until_called(10).await;
    execute(&db, "update lane set pause_count = 2, paused_until = now()").await;
    let locks =
        "begin; select from outbox order by job_id limit 3 for update; select from job, lane for update";
    let writer = db.begin_with(locks).await.unwrap();
    add(&db, Call {}, 20).await;

    service.answer();

    until_true(&db, "select count(*) = 27 from jobs where status = 'SUCCEEDED'").await;
    writer.rollback().await.unwrap();
    until_true(&db, ALL_DONE).await;
    worker.stop().await;
    assert_eq!(service.calls(), 30);
}

#[testkit::test(OwnSchema)]
async fn completion_that_is_refused_fails_only_its_own_job(db: PgPool) {
    execute(
        &db,
        &on_success("assert (select job_key is null from job where job_id = new.job_id), 'refused'"),
    )
    .await;
    execute(&db, "select tailcar_enqueue_job('call', key => 'bad', destination => 'calls')").await;
    add(&db, Call {}, 20).await;
    let worker = Running::spawn(Service::quick().worker(&db).lease(HOUR));

    until_true(&db, "select count(*) = 21 from jobs where (status, attempt_count) = ('SUCCEEDED', 1) or job_key || last_error ~ 'refused'").await;

    worker.stop().await;
    assert_eq!(text(&db, "select job_key from jobs where status <> 'SUCCEEDED'").await, "bad");
}

#[testkit::test(OwnSchema)]
async fn exchange_whose_response_is_lost_repeats_no_call_and_loses_no_job(db: PgPool) {
    add(&db, Call {}, 15).await;
    let (service, (network, pool)) = (Service::silent(), behind_network(&db).await);
    let worker = Running::spawn(Worker::new(pool, service.pipeline()).lease(3 * LEASE));
    service.until_called(10).await;

    network.lose_response("exchange::run");
    service.answer();

    until_true(&db, ALL_DONE).await;
    worker.stop().await;
    assert_eq!((network.lost_responses(), service.calls()), (1, 15));
}

#[testkit::test(OwnSchema)]
async fn job_that_is_committed_behind_the_cursor_runs_although_the_backlog_never_ends(db: PgPool) {
    let mut late = db.begin().await.unwrap();
    Call {}.key("late").enqueue(&mut late).await.unwrap();
    // The transaction began too long ago for any exchange to look back that far.
    let earlier = "update outbox set send_at = now() - interval '1 hour'";
    sqlx::query(earlier).execute(&mut *late).await.unwrap();
    add(&db, Call {}, 5).await;
    let another = async |tx: &mut sqlx::PgConnection, _: Job<Call>| Call {}.enqueue(tx).await.map(drop);
    let worker = Running::spawn(
        Worker::new(pool(&db, 4), move || Pipeline::new().transaction(another)).concurrency("calls", 1),
    );
    until_true(&db, "select count(*) > 10 from job").await;

    late.commit().await.unwrap();

    until_true(&db, "select status = 'SUCCEEDED' from jobs where job_key = 'late'").await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn slow_rescan_and_slow_upkeep_leave_a_connection_to_the_jobs(db: PgPool) {
    let worker = Running::spawn(Worker::new(pool(&db, 3), Service::quick().pipeline()).lease(LEASE));
    worker.until_health("200").await;
    let obstacles = "begin; select pg_advisory_xact_lock(1); select from tailcar_runner for update";
    let obstacles = db.begin_with(obstacles).await.unwrap();
    let slow_rescan =
        "create or replace function tailcar_outbox.tailcar_first_due(queues text[], starts timestamptz[], reach interval, for_relay bool)
                       returns table (queue text, due_at timestamptz, place bigint, next_start timestamptz)
                       language plpgsql as $$ begin perform pg_advisory_xact_lock_shared(1) from unnest(queues); end $$";
    execute(&db, slow_rescan).await;
    let waiting = "select count(*) > 0 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
    until_true(&db, waiting).await;
    // By then the worker wants both to rescan and to volunteer as the reconciler.
    sleep(2 * LEASE).await;

    execute(&db, "select tailcar_enqueue_job('call', destination => 'calls')").await;

    until_true(&db, ALL_DONE).await;
    obstacles.rollback().await.unwrap();
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn job_of_a_transaction_that_outlasts_the_rescans_reach_waits_for_no_rescan_from_the_start(db: PgPool) {
    let worker = Running::spawn(Service::quick().worker(&db));
    worker.until_health("200").await;
    slow_down_rescans_from_the_start(&db, "'0'").await;
    let mut long =
        db.begin_with("begin; select tailcar_enqueue_job('call', destination => 'calls')").await.unwrap();
    sqlx::query("select pg_sleep(8)").execute(&mut *long).await.unwrap();
    // This job moves the worker's cursor past the one that is not committed yet.
    add(&db, Call {}, 1).await;
    until_true(&db, ALL_DONE).await;

    long.commit().await.unwrap();

    until_true(&db, "select count(*) = 2 from jobs where status = 'SUCCEEDED'").await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn neither_a_late_commit_nor_a_resume_waits_for_a_slow_rescan_from_the_start(db: PgPool) {
    let hour_old_pause = "update lane set pause_count = 1, paused_until = now() + interval '1 h';
                          select tailcar_enqueue_job('call', destination => 'calls');
                          update outbox set send_at = now() - interval '1 h'";
    let worker = Running::spawn(Service::quick().worker(&db));
    worker.until_health("200").await;
    execute(&db, hour_old_pause).await;
    slow_down_rescans_from_the_start(&db, "reach").await;

    execute(&db, "update lane set pause_count = 0, paused_until = null").await;
    until_true(&db, ALL_DONE).await;
    add(&db, Call {}, 1).await;
    until_true(&db, ALL_DONE).await;
    let late = "select tailcar_enqueue_job('call', key => 'late', destination => 'calls');
                update outbox set send_at = now() - interval '1 min'";
    execute(&db, late).await;
    until_true(&db, ALL_DONE).await;

    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn exchange_reads_neither_the_backlog_nor_what_an_old_snapshot_keeps(db: PgPool) {
    const READ: &str = "select sum(pg_stat_get_xact_tuples_returned(oid))::bigint from pg_class where relname ~ '^(job|outbox)'";
    add(&db, Call {}, 4_000).await;
    let _snapshot =
        db.begin_with("begin isolation level repeatable read; select from job limit 1").await.unwrap();
    let take = |most, after| Exchange { most, after, ..Exchange::new("calls", HOUR) };
    let first = take(2_000, None).run(&db).await.unwrap();
    let mut next = take(10, first.cursor);
    next.done.extend(first.claimed[..10].iter().map(|job| &job.claim));
    let mut tx = db.begin().await.unwrap();
    let before: i64 = sqlx::query_scalar(READ).fetch_one(&mut *tx).await.unwrap();

    assert_eq!(next.run(&mut *tx).await.unwrap().claimed.len(), 10);

    let read = sqlx::query_scalar::<_, i64>(READ).fetch_one(&mut *tx).await.unwrap() - before;
    assert!((10..200).contains(&read), "{read}");
}

#[testkit::test(OwnSchema)]
async fn twenty_idle_destinations_share_one_look_that_finds_a_job_and_a_group(db: PgPool) {
    struct Idle(JobType);
    impl tailcar::ExternalHandler for Idle {
        type Payload = Call;

        fn job_type(&self) -> JobType {
            self.0
        }

        async fn run(&self, _: &Job<Call>) -> Result<(), Failure> {
            Ok(())
        }
    }
    let (network, pool) = behind_network(&db).await;
    let add_one = |all: Pipeline, number| all.handler(Idle(JobType::new(format!("idle-{number}").leak())));
    let worker = Running::spawn(Worker::new(pool, move || (0..20).fold(Pipeline::new(), add_one)));
    worker.until_health("200").await;
    let statements_at_rest = async || {
        sleep(2 * LEASE).await;
        statements_a_second(&network).await
    };

    let before = statements_at_rest().await;
    execute(&db, "select tailcar_enqueue_job('idle-' || number) from generate_series(0, 19) as number").await;
    until_true(&db, ALL_DONE).await;
    let after = statements_at_rest().await;

    assert!(before <= 13 && after <= 13 + POLLS_AFTER_A_JOB, "{before} {after}");
    execute(&db, "select tailcar_enqueue_job('idle-3'), tailcar_enqueue_in_group('a', 'idle-17')").await;
    until_true(&db, ALL_DONE).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn worker_that_cannot_record_its_calls_stops_making_more(db: PgPool) {
    execute(&db, &on_success("raise query_canceled")).await;
    add(&db, Call {}, 100).await;
    let service = Service::quick();
    let worker = Running::spawn(service.worker(&db));
    service.until_called(10).await;

    sleep(3 * LEASE).await;

    assert!(service.calls() <= 20, "{}", service.calls());
    execute(&db, "drop trigger on_success on job_success").await;
    until_true(&db, ALL_DONE).await;
    worker.stop().await;
    assert_eq!(service.calls(), 100);
}

/// Starts a worker whose 100 running jobs are about to end, with a backlog behind them.
async fn busy_worker(db: &PgPool, connections: u32) -> (Arc<Service>, Running) {
    add(db, Call {}, 400).await;
    let service = Service::silent();
    let worker = Running::spawn(
        Worker::new(pool(db, connections), service.pipeline()).concurrency("calls", 100).lease(HOUR),
    );
    service.until_called(100).await;
    (service, worker)
}

/// Records which transaction has claimed or completed each job.
const RECORD_STATEMENTS: &str = "
    create table public.change (transaction xid8, status text);
    create function record_change() returns trigger language plpgsql as $$ begin
        insert into public.change values (pg_current_xact_id(), coalesce(new.status, 'SUCCEEDED'));
        return null;
    end $$;
    create trigger record_change after update of status or delete on outbox for each row execute function record_change()";
const LARGE_CLAIMS_ALONE: &str = "select count(*) from (select from change group by transaction having every(status = 'CLAIMED') and count(*) >= 25) as claims";

#[testkit::test(OwnSchema)]
async fn backlog_is_claimed_beside_its_completions_only_while_a_connection_is_left_to_the_others(db: PgPool) {
    for (connections, is_split) in [(10, true), (3, false)] {
        let (service, worker) = busy_worker(&db, connections).await;
        add(&db, Call {}, 1_600).await;
        execute(&db, if is_split { RECORD_STATEMENTS } else { "truncate change" }).await;

        service.answer();

        until_true(&db, ALL_DONE).await;
        worker.stop().await;
        assert_eq!(text(&db, LARGE_CLAIMS_ALONE).await != "0", is_split);
        assert_eq!(service.calls(), 2_000);
    }
}

#[testkit::test(OwnSchema)]
async fn completions_that_fail_beside_a_claim_stop_the_backlog_and_cost_no_attempt(db: PgPool) {
    let (service, worker) = busy_worker(&db, 10).await;
    execute(&db, &on_success("raise query_canceled")).await;

    service.answer();

    worker.until_health("503").await;
    sleep(LEASE).await;
    assert!(service.calls() <= 200, "{}", service.calls());
    execute(&db, "drop trigger on_success on job_success").await;
    until_true(&db, ALL_DONE).await;
    worker.stop().await;
    assert_eq!((service.calls(), &*text(&db, "select max(attempt_count) from jobs").await), (400, "1"));
}

#[testkit::test(OwnSchema)]
async fn worker_whose_jobs_take_long_keeps_no_connection_of_the_pool(db: PgPool) {
    add(&db, Call {}, 20).await;
    let (service, shared) = (Service::silent(), pool(&db, 10));
    let worker = Running::spawn(Worker::new(shared.clone(), service.pipeline()).lease(HOUR));
    service.until_called(10).await;

    until(async || shared.num_idle() == shared.size() as usize).await;

    service.answer();
    worker.stop().await;
}

/// Has each completion run `statement`.
fn on_success(statement: &str) -> String {
    format!(
        "create function on_success() returns trigger language plpgsql as $$ begin {statement}; return null; end $$;
         create trigger on_success after insert on job_success for each row execute function on_success()"
    )
}

mod needs_session {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn retry_comes_on_time_after_a_failed_exchange_which_is_read_committed_whatever_the_default(
        db: PgPool,
    ) {
        add(&db, Call {}, 1).await;
        execute(
            &db,
            "create sequence public.writes;
             create function fail_second() returns trigger language plpgsql as $$ begin
                 assert current_setting('transaction_isolation') = 'read committed';
                 if nextval('public.writes') = 2 then raise deadlock_detected; end if;
                 return null;
             end $$;
             create trigger fail_second after update of send_round on outbox for each row
                 when (new.is_taken and new.status <> 'RETRY' or old.status = 'RETRY') execute function fail_second();
             do $$ begin execute format('alter database %I set default_transaction_isolation = serializable', current_database()); end $$",
        )
        .await;
        let calls = Arc::new(AtomicU32::new(0));
        let at_second_call = async move |_: Job<Call>| match calls.fetch_add(1, Ordering::SeqCst) {
            0 => Err(Failure::later(Some(LEASE), "not yet")),
            _ => Ok(()),
        };
        let worker = Worker::new(pool(&db, 4), || Pipeline::new().external(at_second_call));
        let worker = Running::spawn(worker.lease(HOUR));

        until_true(&db, ALL_DONE).await;

        worker.stop().await;
    }
}
