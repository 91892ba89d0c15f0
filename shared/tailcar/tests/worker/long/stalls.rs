//! The database is slow rather than down: a synchronous standby is away, so each commit that wrote waits, or it refuses new logins.

use testkit::server::Server;
use tokio::time::sleep;

use crate::worker::fixtures::*;

/// The login assumes a role, which hides its sessions from a plain look at `pg_stat_activity`.
const SERVICE: &str = "create role service login in role owner;
                       alter role service set role = owner;
                       alter role service set synchronous_commit = on";

/// The standby is a setting of the whole server. Only the workers' commits wait for it, so the test can go on writing.
struct Primary {
    server: Server,
    db: PgPool,
}

impl Primary {
    async fn start() -> Self {
        let server = Server::start().await;
        tailcar::migrate(&server.owner).await.unwrap();
        execute(&server.superuser, SERVICE).await;
        let options =
            (*server.superuser.connect_options()).clone().options([("search_path", "public,tailcar_outbox")]);
        Self { server, db: PgPool::connect_lazy_with(options) }
    }

    async fn wait_for_standby(&self, name: &str) {
        execute(&self.db, &format!("alter system set synchronous_standby_names = '{name}'")).await;
        execute(&self.db, "select pg_reload_conf()").await;
    }

    async fn worker(&self, service: &Arc<Service>, lease: Duration) -> (Network, Running) {
        let (network, pool) = behind_network(&self.server.login("service")).await;
        let (calls, service) = (service.pipeline(), Arc::clone(service));
        let jobs = || calls().external(async move |_: Job<Once>| service.call().await);
        let worker = Running::spawn(Worker::new(pool, jobs).lease(lease));
        worker.until_health("200").await;
        (network, worker)
    }
}

#[tokio::test]
async fn stall_of_commits_ends_no_job_although_a_rival_is_back_first() {
    let (primary, service, lease) = (Primary::start().await, Service::silent(), 9 * LEASE);
    let db = &primary.db;
    record_ended_leases(db).await;
    add(db, Once {}, 3).await;
    let (of_holder, holder) = primary.worker(&service, lease).await;
    service.until_called(3).await;
    let (_, rival) = primary.worker(&service, lease).await;
    sleep(lease / 2).await;
    primary.wait_for_standby("away").await;
    until_true(db, "select bool_and(lease_until < now() - interval '8 s') from tailcar_job_detail").await;

    of_holder.go_down();
    primary.wait_for_standby("").await;
    until_true(db, ALL_LEASES_FOUND_ENDED).await;
    sleep(LEASE).await;
    of_holder.come_up();

    service.answer();
    until_true(db, "select bool_and(finished_at is not null) from jobs").await;
    tokio::join!(holder.stop(), rival.stop());
    assert_eq!((text(db, ALL_DONE).await.as_str(), service.calls()), ("true", 3));
}

#[tokio::test]
async fn claim_whose_commit_stalls_keeps_its_connection_and_its_jobs_run_at_their_first_attempt() {
    const STALLED: &str = "select count(*) from pg_stat_activity where wait_event = 'SyncRep'";
    let (primary, service) = (Primary::start().await, Service::quick());
    let (db, (_, worker)) = (&primary.db, primary.worker(&service, 3 * LEASE).await);
    // A worker's first round also writes before it claims, so the stall must begin after that round.
    add(db, Call {}, 1).await;
    until_true(db, ALL_DONE).await;
    primary.wait_for_standby("away").await;
    until_true(db, &format!("({STALLED}) > 0")).await;

    add(db, Call {}, 30).await;
    until_true(
        db,
        &format!("({STALLED} and query ~ 'tailcar_exchange' and query_start < now() - interval '12 s') > 0"),
    )
    .await;

    let stalled: u32 = text(db, STALLED).await.parse().unwrap();
    assert!(stalled <= 4, "{stalled}");
    worker.until_health("503 cannot take jobs for calls").await;
    primary.wait_for_standby("").await;
    until_true(db, ALL_DONE).await;
    worker.until_health("200").await;
    worker.stop().await;
    assert_eq!((text(db, "select max(attempt_count) from jobs").await.as_str(), service.calls()), ("1", 31));
}

#[tokio::test]
async fn commit_that_waits_for_a_standby_past_its_timeout_keeps_its_connection_and_succeeds() {
    const COMMITS: &str =
        "from pg_stat_activity where wait_event = 'SyncRep' and starts_with(query, '-- commit::send')";
    let (primary, service) = (Primary::start().await, Service::silent());
    let db = &primary.db;
    execute(db, "create table effect (pid integer default pg_backend_pid()); grant all on effect to owner")
        .await;
    add(db, Call {}, 1).await;
    let asked = Arc::clone(&service);
    let write = async move |tx: &mut sqlx::PgConnection, job: Job<Call>| {
        asked.call().await?;
        anyhow::Ok(write_effect(tx, job).await?)
    };
    let jobs = || Pipeline::new().transaction(write).timeout("call", 5 * LEASE);
    let worker = Running::spawn(Worker::new(pool(&primary.server.login("service"), 4), jobs));
    service.until_called(1).await;

    primary.wait_for_standby("away").await;
    // The server's processes learn of the standby a moment later.
    sleep(LEASE).await;
    service.answer();
    until_true(db, &format!("select exists (select {COMMITS} and query_start < now() - interval '8 s')"))
        .await;
    primary.wait_for_standby("").await;

    until_true(db, ALL_DONE).await;
    sleep(LEASE).await;
    assert_eq!(text(db, "select count(*) from effect join pg_stat_activity using (pid)").await, "1");
    worker.stop().await;
    assert_eq!((text(db, "select count(*) from job_failure").await.as_str(), service.calls()), ("0", 1));
}

#[tokio::test]
async fn deferred_trigger_that_hangs_is_stopped_once_the_server_accepts_logins_again() {
    let primary = Primary::start().await;
    let db = &primary.db;
    create_effect_with_slow_trigger(db, 600).await;
    execute(db, "grant all on effect to owner").await;
    add(db, Call {}, 1).await;
    let jobs = || Pipeline::new().transaction(write_effect).timeout("call", 3 * LEASE);
    let worker = Worker::new(pool(&primary.server.login("service"), 4), jobs);
    let worker = Running::spawn(worker.grace(Duration::ZERO));
    until_true(db, &sleepers(1)).await;

    execute(db, "alter role service nologin").await;
    until_true(db, &format!("{} and query_start < now() - interval '5 s'", sleepers(1))).await;
    execute(db, "alter role service login").await;

    until_true(db, "select exists (select from job_failure)").await;
    worker.stop().await;
    let first = text(db, "select error from job_failure order by failed_at limit 1").await;
    assert_eq!(first, "it was stopped at its type's timeout of 3s");
    assert_eq!(text(db, "select count(*) from effect").await, "0");
}
