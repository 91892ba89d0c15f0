//! Stored schedules in real workers, and in real time.

use std::cell::Cell;

use chrono::DurationRound;
use futures::future::join_all;
use tailcar::Worker;

use crate::schedules::fixtures::*;
use crate::worker::fixtures::{Running, pool, until_true};

#[testkit::test(OwnSchema)]
async fn two_workers_give_each_tick_of_a_stored_schedule_one_job_and_their_start_removes_none(db: PgPool) {
    set_many(&db, 20, &hourly()).await;
    outage(&db, "2 hours").await;

    // The second release also declares a schedule for the type.
    for cron in [None, Some("0 0 1 1 *")] {
        let release =
            move || cron.into_iter().fold(pipeline(), |jobs, cron| jobs.every(cron, Report { edition: 0 }));
        let workers = [(); 2].map(|()| Running::spawn(Worker::new(pool(&db, 3), release)));
        if cron.is_some() {
            set(&db, "late", &hourly(), 21).await;
        }
        until_true(&db, "select count(*) = 40 from jobs where status = 'SUCCEEDED'").await;
        until_true(&db, "select bool_and(next_tick is not null) from tailcar_schedule_detail").await;
        join_all(workers.map(Running::stop)).await;
    }

    assert_eq!(whole(&db, "select count(*) from job").await, 40);
    assert_eq!(whole(&db, "select count(*) from tailcar_schedule_detail where error is null").await, 21);
    assert_eq!(get(&db, "1").await.last_state, Some(JobState::Succeeded));
}

/// Every version has the same tick, so whichever was in force at that moment, exactly one job must remain.
#[testkit::test(OwnSchema)]
async fn tick_gets_one_job_from_the_version_in_force_while_writers_edit_and_hosts_enqueue_all_the_time(
    db: PgPool,
) {
    const SCHEDULES: i32 = 12;
    let margin = TimeDelta::seconds(2);
    declare(&db).await;
    let tick = (Utc::now() + margin * 2).duration_round_up(TimeDelta::minutes(1)).unwrap();
    let cron = format!("{} * * * *", tick.minute());
    set_many(&db, SCHEDULES, &cron).await;
    let crowd = testkit::pools::crowd(&db, 8).await;
    tokio::time::sleep((tick - margin - Utc::now()).to_std().unwrap_or_default()).await;

    let edition = Cell::new(100);
    let write = async |seed| {
        let (mut random, mut commits) = (fastrand::Rng::with_seed(seed), Vec::new());
        while Utc::now() < tick + margin {
            let (key, edition) = (random.i32(1..=SCHEDULES).to_string(), edition.replace(edition.get() + 1));
            let mut tx = crowd.begin().await.unwrap();
            if random.bool() {
                assert!(Report::unschedule(&mut tx, &key).await.unwrap());
            }
            set_in(&mut tx, &key, &cron, edition).await;
            sqlx::query("select pg_sleep($1)").bind(random.f64() / 20.0).execute(&mut *tx).await.unwrap();
            let began = Utc::now();
            tx.commit().await.unwrap();
            commits.push((key, edition, began, Utc::now()));
        }
        commits
    };
    let host = async |ahead| {
        while Utc::now() < tick + margin {
            run(&crowd, ahead).await;
        }
    };
    let (commits, _) =
        tokio::join!(join_all((0..5).map(write)), join_all([NOW, TimeDelta::seconds(1)].map(host)));
    run(&db, NOW).await;

    let live = "select split_part(job_key, ':', 5), (payload -> 'edition')::bigint from jobs where dead_reason is null";
    let live: Vec<(String, i64)> = sqlx::query_as(live).fetch_all(&db).await.unwrap();
    let commits = commits.concat();
    for key in (1..=SCHEDULES).map(|number| number.to_string()) {
        let [(_, edition)] = live.iter().filter(|job| job.0 == key).collect::<Vec<_>>()[..] else {
            panic!("{key}: {live:?}")
        };
        let began = commits.iter().find(|commit| commit.1 == *edition).map(|commit| commit.2);
        let replaced =
            commits.iter().find(|(of, _, other, ended)| *of == key && Some(*other) > began && *ended < tick);
        assert!(began < Some(tick), "{key}: edition {edition} was committed after the tick");
        assert!(replaced.is_none(), "{key}: edition {edition} had been replaced by {replaced:?}");
    }
    assert!(
        whole(&db, "select count(*) from job_death").await > 0,
        "no edit met a job that was enqueued in advance"
    );
}
