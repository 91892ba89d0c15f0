//! A worker with its own connections passes them from job to job. `sessions` shows that a job finds nothing of the one before.

use sqlx::PgConnection;
use tailcar::{FinishMode, Handler, Limit};

use super::fixtures::*;

const SEEN: &str = "create table seen (job_id text, began timestamptz default now(), at timestamptz default clock_timestamp(),
                                       isolation text default current_setting('transaction_isolation'))";
const OPEN: &str =
    "select count(*) from pg_stat_activity where datname = current_database() and state ~ '^idle in'";

async fn write<P: Payload>(tx: &mut PgConnection, job: &Job<P>) -> sqlx::Result<()> {
    sqlx::query("insert into seen (job_id) values ($1)").bind(job.id().as_str()).execute(tx).await.map(drop)
}

fn writing() -> Pipeline {
    Pipeline::new().transaction(async |tx: &mut PgConnection, job: Job<Call>| write(tx, &job).await)
}

fn worker(db: &PgPool, connections: u32, pipeline: fn() -> Pipeline) -> Worker {
    Worker::connect_with((*db.connect_options()).clone(), connections, pipeline)
}

#[testkit::test(OwnSchema, medium)]
async fn waiting_job_takes_two_round_trips_and_an_idle_worker_holds_no_transaction(db: PgPool) {
    const JOBS: usize = 1_000;
    execute(&db, SEEN).await;
    add(&db, Call {}, JOBS).await;
    let network = Network::before(&db.connect_options()).await;
    let worker =
        Running::spawn(Worker::connect_with(network.options.clone(), 3, writing).concurrency("calls", 100));

    until_true(&db, ALL_DONE).await;

    let round_trips = network.round_trips();
    assert!(round_trips < 4 * JOBS, "{round_trips}");
    assert_eq!(
        text(&db, "select count(distinct job_id) || ' of ' || count(*) from seen").await,
        "1000 of 1000"
    );
    until(async || text(&db, OPEN).await == "0").await;
    worker.stop().await;
}

#[testkit::test(OwnSchema, medium)]
async fn transaction_begins_after_the_job_before_it_in_its_group_and_after_its_enqueue(db: PgPool) {
    execute(&db, SEEN).await;
    let worker = Running::spawn(worker(&db, 10, || writing().limit("calls", Limit::in_order())));
    until_true(&db, "select count(*) = 1 from tailcar_limit").await;

    for _ in 0..100 {
        Call {}.group("ada").enqueue(&mut db.acquire().await.unwrap()).await.unwrap();
    }
    until_true(&db, ALL_DONE).await;

    worker.stop().await;
    let too_early = "select count(*) from (select began < greatest(created_at, lag(finished_at) over (order by at)) as is_early
                                             from seen join jobs using (job_id)) as each where is_early";
    assert_eq!(text(&db, too_early).await, "0");
}

struct Serializable;

impl Handler for Serializable {
    type Payload = Call;
    type Prepared = ();

    fn job_type(&self) -> JobType {
        JobType::new("serializable").destination("calls")
    }

    fn finish_mode(&self) -> FinishMode {
        FinishMode::own_transaction().isolation(tailcar::Isolation::Serializable)
    }

    async fn prepare(&self, _: &Job<Call>) -> Result<(), Failure> {
        Ok(())
    }

    async fn apply(&self, tx: &mut PgConnection, job: &Job<Call>, (): ()) -> Result<(), Failure> {
        Ok(write(tx, job).await?)
    }
}

#[testkit::test(OwnSchema, medium)]
async fn each_job_of_a_chain_gets_its_own_isolation_level(db: PgPool) {
    execute(&db, SEEN).await;
    let both = "select tailcar_enqueue_job(name, destination => 'calls') from generate_series(1, 20), unnest('{call, serializable}'::text[]) as name";
    execute(&db, both).await;
    let worker = Running::spawn(worker(&db, 3, || writing().handler(Serializable)));

    until_true(&db, ALL_DONE).await;

    worker.stop().await;
    let wrong = "select count(*) from seen join jobs using (job_id) where (job_type = 'serializable') <> (isolation = 'serializable')";
    assert_eq!(text(&db, wrong).await, "0");
}

#[testkit::test(OwnSchema, medium)]
async fn connections_that_break_within_a_chain_lose_and_repeat_no_row(db: PgPool) {
    execute(&db, SEEN).await;
    add(&db, Call {}, 600).await;
    let network = Network::before(&db.connect_options()).await;
    let worker = Running::spawn(Worker::connect_with(network.options.clone(), 10, writing).lease(LEASE));

    for done in [50, 200] {
        until_true(&db, &format!("select count(*) > {done} from seen")).await;
        network.go_down();
        network.come_up();
    }
    until_true(&db, ALL_DONE).await;

    worker.stop().await;
    assert_eq!(
        text(&db, "select count(distinct job_id) || ' of ' || count(*) from seen").await,
        "600 of 600"
    );
}

mod needs_session {
    use super::*;

    #[testkit::test(OwnSchema, medium)]
    async fn settings_of_a_direct_connection_are_listed_only_once(db: PgPool) {
        execute(&db, SEEN).await;
        let network = Network::before(&db.connect_options()).await;
        network.count("pg_settings");
        let worker = Running::spawn(Worker::connect_with(network.options.clone(), 3, writing));

        for _ in 0..12 {
            add(&db, Call {}, 1).await;
            until_true(&db, ALL_DONE).await;
            until(async || text(&db, OPEN).await == "0").await;
        }

        worker.stop().await;
        assert!((1..=3).contains(&network.counted()), "{}", network.counted());
    }
}
