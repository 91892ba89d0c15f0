//! Edits and removals that race with a tick, with a host, or with each other.

use sqlx::postgres::PgPoolOptions;
use testkit::locks::wait_for_waiting;

use super::fixtures::*;

#[testkit::test(OwnSchema, medium)]
async fn open_transaction_holds_up_only_the_schedules_that_it_has_changed_and_loses_none_of_their_ticks(
    db: PgPool,
) {
    declare(&db).await;
    // They are due first, and fill more than a host's batch.
    set_many(&db, 600, &hourly()).await;
    set(&db, "other", &hourly(), 0).await;
    outage(&db, "1 hour").await;
    let mut tx = db.begin().await.unwrap();
    let edit = "select case when n % 2 = 0 then tailcar_remove_schedule('report', n::text)
                            else tailcar_set_schedule('report', n::text, '0 0 1 1 *') end
                  from generate_series(1, 600) as n";
    sqlx::query(edit).execute(&mut *tx).await.unwrap();

    run(&db, NOW).await;
    assert_eq!(jobs(&db).await, ["0 queued"]);

    tx.commit().await.unwrap();
    run(&db, NOW).await;
    assert_eq!(whole(&db, "select count(distinct payload -> 'edition') from job").await, 601);
    assert_eq!(whole(&db, "select count(*) from job").await, 601);
}

#[testkit::test(OwnSchema)]
async fn tick_between_an_edit_and_its_commit_belongs_to_the_old_version(db: PgPool) {
    declare(&db).await;
    set(&db, "acme", &hourly(), 1).await;
    run(&db, NEXT_TICK).await;
    execute(&db, "update tailcar_stored_schedule set recent_ticks = array[now() + interval '300 ms']").await;

    let mut tx = db.begin().await.unwrap();
    set_in(&mut tx, "acme", "0 0 1 1 *", 2).await;
    execute(&db, "select pg_sleep_until(recent_ticks[1]) from tailcar_stored_schedule").await;
    tx.commit().await.unwrap();

    assert_eq!(jobs(&db).await, ["1 scheduled"]);
    assert_eq!(
        texts(&db, "select (enqueued_until > recent_ticks[1])::text from tailcar_stored_schedule").await,
        ["true"]
    );
}

/// Stops each host between reading schedules and advancing them, until the returned transaction ends.
async fn stall_hosts(db: &PgPool) -> sqlx::Transaction<'static, sqlx::Postgres> {
    let wrap = "alter function tailcar_advance_schedules rename to advance;
                create function tailcar_outbox.tailcar_advance_schedules(steps jsonb) returns integer language plpgsql
                    as 'begin perform pg_advisory_xact_lock_shared(7); return advance(steps); end'";
    execute(db, wrap).await;
    db.begin_with("begin; select pg_advisory_xact_lock(7)").await.unwrap()
}

#[testkit::test(OwnSchema)]
async fn host_that_has_read_a_schedule_before_an_edit_enqueues_none_of_its_old_times(db: PgPool) {
    declare(&db).await;
    for key in ["edited", "removed", "open"] {
        set(&db, key, &hourly(), 1).await;
    }
    outage(&db, "1 hour").await;
    let (lock, mut open) = (stall_hosts(&db).await, db.begin().await.unwrap());
    let edit = async {
        wait_for_waiting(&db, 1).await;
        set(&db, "edited", &hourly(), 2).await;
        remove(&db, "removed").await;
        Report::unschedule(&mut open, "open").await.unwrap();
        lock.commit().await.unwrap();
    };

    tokio::join!(run(&db, NEXT_TICK), edit);

    assert_eq!(jobs(&db).await, [""; 0]);
    open.commit().await.unwrap();
    run(&db, NEXT_TICK).await;
    assert_eq!(jobs(&db).await, ["1 queued", "1 queued", "1 queued", "2 scheduled"]);
}

#[testkit::test(OwnSchema, medium)]
async fn host_that_wakes_up_after_another_has_done_its_work_repeats_nothing(db: PgPool) {
    declare(&db).await;
    set(&db, "acme", &hourly(), 1).await;
    outage(&db, "1 hour").await;
    let mut lock = stall_hosts(&db).await;
    let overtake = async {
        wait_for_waiting(&db, 1).await;
        let advance = "select advance(jsonb_agg(to_jsonb(due) || jsonb_build_object('ticks', '[]'::jsonb, 'until', now(), 'next_tick', now())))
                         from tailcar_due_schedules('0', '1 hour', 1) as due";
        sqlx::query(advance).execute(&mut *lock).await.unwrap();
        lock.commit().await.unwrap();
    };

    tokio::join!(run(&db, NOW), overtake);

    assert_eq!(jobs(&db).await, [""; 0]);
}

/// Stops each insert of jobs in the middle of its statement, until the returned transaction ends.
async fn stall_inserts(db: &PgPool) -> sqlx::Transaction<'static, sqlx::Postgres> {
    let trigger = "create function stall() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock_shared(7); return null; end';
                   create trigger stall after insert on job execute function stall()";
    execute(db, trigger).await;
    db.begin_with("begin; select pg_advisory_xact_lock(7)").await.unwrap()
}

#[testkit::test(OwnSchema, medium)]
async fn removal_that_waits_for_a_host_cancels_what_that_has_enqueued(db: PgPool) {
    declare(&db).await;
    set(&db, "acme", &hourly(), 1).await;
    let lock = stall_inserts(&db).await;
    let removal = async {
        wait_for_waiting(&db, 1).await;
        assert!(remove(&db, "acme").await);
    };
    let release = async {
        wait_for_waiting(&db, 2).await;
        lock.commit().await.unwrap();
    };

    tokio::join!(run(&db, NEXT_TICK), removal, release);

    assert_eq!(jobs(&db).await, ["1 cancelled"]);
}

#[testkit::test(OwnSchema, medium)]
async fn host_that_loses_its_connection_halfway_leaves_the_tick_to_the_next_and_blames_no_schedule(
    db: PgPool,
) {
    declare(&db).await;
    set(&db, "acme", &hourly(), 1).await;
    let lock = stall_inserts(&db).await;
    let own = PgPoolOptions::new().connect_lazy_with((*db.connect_options()).clone());
    let time = tailcar::process::time_left::TimeLeft::lasting(std::time::Duration::from_mins(1));
    let crash = async {
        wait_for_waiting(&db, 1).await;
        let waiting = "select pg_terminate_backend(pid, 60000) from pg_stat_activity where datname = current_database() and wait_event = 'advisory'";
        execute(&db, waiting).await;
        lock.commit().await.unwrap();
    };

    let (outcome, ()) = tokio::join!(tailcar::periodic::stored::enqueue(&own, NEXT_TICK, time), crash);

    assert!(outcome.unwrap_err().is_transient());
    assert_eq!((jobs(&db).await.len(), get(&db, "acme").await.error), (0, None));
    run(&db, NEXT_TICK).await;
    assert_eq!(jobs(&db).await, ["1 scheduled"]);
}

#[testkit::test(OwnSchema)]
async fn writer_whose_snapshot_misses_a_hosts_job_fails_and_its_retry_cancels_that_job(db: PgPool) {
    declare(&db).await;
    for level in ["repeatable read", "serializable"] {
        for edit in [
            "tailcar_remove_schedule('report', 'acme')",
            "tailcar_set_schedule('report', 'acme', '0 0 1 1 *')",
        ] {
            execute(&db, "truncate job, tailcar_stored_schedule").await;
            set(&db, "acme", &hourly(), 1).await;
            let begin = format!("begin isolation level {level}; select 1");
            let mut tx = db.begin_with(sqlx::AssertSqlSafe(begin.clone())).await.unwrap();
            run(&db, NEXT_TICK).await;

            let error = sqlx::query(sqlx::AssertSqlSafe(format!("select {edit}")))
                .execute(&mut *tx)
                .await
                .unwrap_err();

            assert_eq!(error.as_database_error().unwrap().code().unwrap(), "40001", "{level}: {edit}");
            tx.rollback().await.unwrap();
            execute(&db, &format!("{begin}; select {edit}; commit")).await;
            assert_eq!(jobs(&db).await, ["1 cancelled"], "{level}: {edit}");
        }
    }
}

#[testkit::test(OwnSchema)]
async fn writer_that_commits_last_wins(db: PgPool) {
    let cron = hourly();
    let (create, recreate) = (
        "select tailcar_set_schedule('report', 'acme', '0 0 1 1 *')",
        "select tailcar_remove_schedule('report', 'acme'), tailcar_set_schedule('report', 'acme', '0 0 1 1 *')",
    );
    // The second `create` edits the values that the later writer then restores.
    for (first, is_removal) in [(create, false), (create, false), (recreate, false), (recreate, true)] {
        let mut tx = db.begin().await.unwrap();
        sqlx::query(first).execute(&mut *tx).await.unwrap();
        let later = async {
            if is_removal {
                assert!(remove(&db, "acme").await);
            } else {
                assert_eq!(set(&db, "acme", &cron, 1).await, ScheduleChange::Changed, "{first}");
            }
        };
        let commit = async {
            wait_for_waiting(&db, 1).await;
            tx.commit().await.unwrap();
        };

        tokio::join!(later, commit);

        let left = texts(&db, "select cron from tailcar_schedule_detail").await;
        assert_eq!(left.first(), (!is_removal).then_some(&cron), "{first}");
    }
}
