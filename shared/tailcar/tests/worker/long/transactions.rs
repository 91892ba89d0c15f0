//! Transactions take turns on the pool's connections, or are shared.

use sqlx::PgConnection;
use tailcar::{FinishMode, Handler, Isolation};

use crate::worker::fixtures::*;

const EFFECTS: &str = "create table effect (
    job_id    text collate \"C\" primary key,
    txid      bigint default txid_current(),
    began_at  timestamptz default now(),
    isolation text default current_setting('transaction_isolation'),
    tenant    text default current_setting('app.tenant', true))";

/// Writes a row, and then runs its job's key as a statement.
struct Writer(&'static str, FinishMode);

impl Handler for Writer {
    type Payload = Call;
    type Prepared = ();

    fn job_type(&self) -> JobType {
        JobType::new(self.0)
    }

    fn finish_mode(&self) -> FinishMode {
        self.1
    }

    async fn prepare(&self, _: &Job<Call>) -> Result<(), Failure> {
        Ok(())
    }

    async fn apply(&self, tx: &mut PgConnection, job: &Job<Call>, (): ()) -> Result<(), Failure> {
        sqlx::query("insert into effect values ($1)").bind(job.id().as_str()).execute(&mut *tx).await?;
        if let Some(statement) = job.key() {
            sqlx::raw_sql(AssertSqlSafe(statement)).execute(tx).await?;
        }
        Ok(())
    }
}

async fn start(db: &PgPool, pool: PgPool) -> Running {
    execute(db, EFFECTS).await;
    let jobs = || {
        Pipeline::new()
            .handler(Writer("own", FinishMode::own_transaction()))
            .handler(Writer("isolated", FinishMode::own_transaction().isolation(Isolation::RepeatableRead)))
            .handler(Writer("shared", FinishMode::shared_transaction()))
    };
    Running::spawn(Worker::new(pool, jobs).concurrency("own", 100).concurrency("shared", 50))
}

async fn add_many(db: &PgPool, job_type: &str, jobs: u32, key: &str) {
    execute(
        db,
        &format!(
            "select tailcar_enqueue_job('{job_type}', key => {key}) from generate_series(1, {jobs}) as n"
        ),
    )
    .await;
}

#[testkit::test(OwnSchema)]
async fn backlog_takes_ten_round_trips_a_row_at_most_and_the_pool_gets_its_connections_back(db: PgPool) {
    let (network, pool) = behind_network(&db).await;
    let worker = start(&db, pool.clone()).await;

    add_many(&db, "own", 300, "null").await;
    until_true(&db, ALL_DONE).await;

    // Six belong to the job's transaction, and the worker's own statements serve many jobs each.
    let round_trips = network.round_trips();
    assert!(round_trips <= 10 * 300, "{round_trips}");
    until(async || pool.num_idle() == pool.size() as usize).await;
    until_true(&db, "select count(*) = 0 from pg_stat_activity where datname = current_database() and state ~ 'in transaction'").await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn job_inherits_neither_settings_nor_isolation_nor_time_from_the_one_before(db: PgPool) {
    let worker = start(&db, pool(&db, 3)).await;
    worker.until_health("200").await;

    for round in 0..20 {
        let key = format!("'set local app.tenant = t{round}; set search_path = s' || n");
        add_many(&db, ["own", "own", "isolated"][round % 3], 2, &key).await;
    }

    until_true(&db, ALL_DONE).await;
    worker.stop().await;
    let unspoilt = "select count(*) from jobs join effect using (job_id)
                     where coalesce(tenant, '') = '' and began_at > enqueued_at and last_error is null
                       and (isolation = 'repeatable read') = (job_type = 'isolated')";
    assert_eq!(text(&db, unspoilt).await, "40");
}

#[testkit::test(OwnSchema)]
async fn jobs_share_transactions_and_one_that_fails_or_commits_costs_the_others_nothing(db: PgPool) {
    add_many(&db, "shared", 200, "null").await;
    let worker = start(&db, pool(&db, 10)).await;
    until_true(&db, ALL_DONE).await;
    let commits: u32 = text(&db, "select count(distinct txid) from effect").await.parse().unwrap();
    assert!(commits <= 100, "{commits}");

    for statement in ["select 1 / 0", "commit", "rollback"] {
        add_many(&db, "shared", 11, &format!("case n when 5 then '{statement}' end")).await;
        until_true(
            &db,
            "select bool_and(status = 'SUCCEEDED' or job_key || last_error is not null) from jobs",
        )
        .await;
    }

    worker.stop().await;
    let at_first_attempt =
        "select count(*) from jobs join effect using (job_id) where job_key is null and attempt_count = 1";
    assert_eq!(text(&db, at_first_attempt).await, "230");
    assert_eq!(text(&db, "select count(*) from jobs where dead_reason = 'TRANSACTION_ENDED'").await, "2");
}

#[testkit::test(OwnSchema)]
async fn job_that_has_waited_for_a_connection_starts_after_no_pause_expiry_or_shutdown(db: PgPool) {
    #[derive(Serialize, Deserialize)]
    struct Outside {}
    impl Payload for Outside {
        const TYPE: JobType = JobType::new("outside").destination("calls");
    }
    const FOUR: &str =
        "select tailcar_enqueue_in_group('a', 'call', destination => 'calls') from generate_series(1, 4)";
    const SKIPPED: &str = "select count(*) = 3 from tailcar_job_detail where last_error ~ '^not started' and attempt_count + blocked_count = 0";
    let pause_group = "select tailcar_enqueue_in_group('a', 'call', destination => 'calls', run_at => now() + interval '1 h');
                       set constraints all immediate;
                       update tailcar_turn set state = 'pausing' where wake_at > now()";
    let pause = "update lane set pause_count = 1, paused_until = now() + interval '1 h'";
    for obstacle in [None, Some("update outbox set max_age = '1 ms'"), Some(pause_group), Some(pause)] {
        execute(&db, &format!("delete from job; {FOUR}")).await;
        let service = Service::silent();
        let slow = Arc::clone(&service);
        let jobs = || {
            Pipeline::new()
                .transaction(async move |_: &mut PgConnection, _: Job<Call>| slow.call().await)
                .external(async |_: Job<Outside>| anyhow::Ok(()))
        };
        let worker = Running::spawn(Worker::new(pool(&db, 3), jobs).grace(PATIENCE));
        service.until_called(1).await;

        if let Some(obstacle) = obstacle {
            execute(&db, obstacle).await;
            tokio::time::sleep(2 * LEASE).await;
            service.answer();
            until_true(&db, SKIPPED).await;
            worker.stop().await;
        } else {
            tokio::join!(worker.stop(), async {
                until_true(&db, SKIPPED).await;
                service.answer();
            });
        }

        assert_eq!(service.calls(), 1, "{obstacle:?}");
    }
}

#[testkit::test(OwnSchema)]
async fn only_attempt_is_not_claimed_before_it_has_a_connection(db: PgPool) {
    #[derive(Serialize, Deserialize)]
    struct Outside {}
    impl Payload for Outside {
        const TYPE: JobType = JobType::new("outside").destination("once");
    }
    add(&db, Once {}, 6).await;
    let service = Service::silent();
    let slow = Arc::clone(&service);
    let jobs = || {
        Pipeline::new()
            .transaction(async move |_: &mut PgConnection, _: Job<Once>| slow.call().await)
            .external(async |_: Job<Outside>| anyhow::Ok(()))
    };
    let worker = Running::spawn(Worker::new(pool(&db, 4), jobs).lease(LEASE));
    service.until_called(2).await;

    until_true(&db, "select max(lease_until - created_at) > interval '3 s' from tailcar_job_detail").await;

    assert_eq!(text(&db, "select sum(attempt_count) from jobs").await, "2");
    service.answer();
    until_true(&db, ALL_DONE).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn claim_of_an_only_attempt_waits_for_the_disk_and_weakens_no_setting(db: PgPool) {
    for (attempts, setting, expected) in
        [(1, "off", "local"), (2, "off", "off"), (1, "remote_apply", "remote_apply")]
    {
        execute(
            &db,
            &format!("delete from job; select tailcar_enqueue_job('pay', max_attempts => {attempts})"),
        )
        .await;
        let claim = format!(
            "begin; set local synchronous_commit = {setting}; select tailcar_claim('pay', tailcar_message(1, 'pay', job_id, 0), '1 min') from job"
        );
        let mut tx = db.begin_with(AssertSqlSafe(claim)).await.unwrap();

        let at_commit = sqlx::query_scalar(
            "select current_setting('synchronous_commit') from jobs where status = 'CLAIMED'",
        );
        let at_commit: String = at_commit.fetch_one(&mut *tx).await.unwrap();

        assert_eq!(at_commit, expected);
        tx.rollback().await.unwrap();
    }
}

#[testkit::test(OwnSchema)]
async fn deferred_trigger_that_outlasts_the_watchdogs_patience_is_not_taken_for_silence(db: PgPool) {
    create_effect_with_slow_trigger(&db, 13).await;
    add(&db, Call {}, 1).await;

    let worker = Running::spawn(Worker::new(pool(&db, 4), || Pipeline::new().transaction(write_effect)));

    until_true(&db, "select status in ('SUCCEEDED', 'RETRY') from jobs").await;
    worker.stop().await;
    assert_eq!(text(&db, "select status || attempt_count from jobs").await, "SUCCEEDED1");
}
