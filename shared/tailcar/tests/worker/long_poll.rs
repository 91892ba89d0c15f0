//! The statement in which a worker waits for the next job.

use tokio::time::timeout;

use crate::worker::fixtures::*;

const ADVISORY_LOCKS: &str = "select count(*) > 0 from pg_locks join pg_database on oid = database
                               where locktype = 'advisory' and datname = current_database()";

async fn wait(db: &PgPool) -> (Option<Vec<String>>, bool) {
    let wait = sqlx::query_as("select * from tailcar_await_work('{calls, other}', '3 s', '1 hour')");
    timeout(PATIENCE, wait.fetch_one(db)).await.unwrap().unwrap()
}

#[testkit::test(OwnSchema)]
async fn one_call_waits_until_a_job_of_its_destinations_is_committed_and_a_second_does_not_wait(db: PgPool) {
    for job in [Call {}.key("plain"), Call {}.key("grouped").group("acme")] {
        let enqueue = async {
            until_true(&db, ADVISORY_LOCKS).await;
            assert_eq!(wait(&db).await, (None, false));
            add(&db, Once {}, 1).await;
            job.enqueue(&mut db.acquire().await.unwrap()).await.unwrap();
        };

        let (waited, ()) = tokio::join!(wait(&db), enqueue);

        assert_eq!(waited, (Some(vec!["calls".to_owned()]), true));
        sqlx::query("truncate job").execute(&db).await.unwrap();
    }
}

#[testkit::test(OwnSchema, medium)]
async fn worker_waits_in_the_database_after_a_job_unless_that_would_take_its_only_connection(db: PgPool) {
    let is_waiting = "select count(*) > 0 from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'";
    let jobs =
        || Pipeline::new().transaction(async |_: &mut sqlx::PgConnection, _: Job<Call>| anyhow::Ok(()));
    for (connections, waits) in [(3, false), (10, true)] {
        let worker = Running::spawn(Worker::new(pool(&db, connections), jobs));
        add(&db, Call {}, 1).await;
        until_true(&db, ALL_DONE).await;

        let seen = timeout(if waits { PATIENCE } else { LEASE }, until_true(&db, is_waiting)).await;

        assert_eq!(seen.is_ok(), waits);
        worker.stop().await;
    }
}

#[testkit::test(OwnSchema)]
async fn poll_of_many_idle_destinations_searches_none_of_them_for_groups(db: PgPool) {
    let poll = "select tailcar_due_destinations(array(select 'other' || generate_series(1, 200)) || '{calls}', '3 s')";
    let searches = "select coalesce(pg_stat_get_xact_function_calls('tailcar_bookmark_of'::regproc), 0)";
    let mut tx = db.begin().await.unwrap();
    sqlx::query("set local track_functions = 'pl'").execute(&mut *tx).await.unwrap();
    let due = async |db: &mut sqlx::PgConnection| {
        let due: Option<Vec<String>> = sqlx::query_scalar(poll).fetch_one(&mut *db).await.unwrap();
        (due, sqlx::query_scalar::<_, i64>(searches).fetch_one(db).await.unwrap() > 0)
    };
    assert_eq!(due(&mut tx).await, (None, false));

    Call {}.key("grouped").group("acme").enqueue(&mut db.acquire().await.unwrap()).await.unwrap();

    assert_eq!(due(&mut tx).await, (Some(vec!["calls".to_owned()]), true));
}
