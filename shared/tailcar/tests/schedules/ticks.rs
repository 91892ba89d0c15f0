//! Which ticks of a stored schedule get a job: with many hosts, after outages, and when the clocks change.

use futures::future::join_all;
use tailcar::Limit;

use super::fixtures::*;

#[testkit::test(OwnSchema)]
async fn job_has_the_values_of_its_schedule_and_type_and_is_due_at_its_tick(db: PgPool) {
    pipeline().limit("reports", Limit::in_order()).declare_job_types(&db).await.unwrap();
    let request = Report { edition: 7 }.key("acme").group("north");
    request.schedule(&mut db.acquire().await.unwrap(), &hourly(), "UTC").await.unwrap();
    assert_eq!(get(&db, "acme").await.next_tick, None);
    run(&db, NOW).await;
    let tick = get(&db, "acme").await.next_tick.unwrap();
    assert_eq!(jobs(&db).await, [""; 0]);

    run(&db, NEXT_TICK).await;

    let job = "select concat_ws(' ', destination, payload, group_name, turn_group, max_attempts, extract(epoch from enqueued_at)::bigint)
                 from tailcar_job_detail";
    assert_eq!(
        texts(&db, job).await,
        [format!(r#"reports {{"edition": 7}} north north 3 {}"#, tick.timestamp())]
    );
    let schedule = get(&db, "acme").await;
    assert_eq!((schedule.next_tick, schedule.last_tick), (Some(tick), None));
}

#[testkit::test(OwnSchema, medium)]
async fn each_tick_gets_one_job_however_many_hosts_overlap_and_none_again_once_it_is_removed(db: PgPool) {
    declare(&db).await;
    set_many(&db, 1_200, &hourly()).await;
    outage(&db, "1 hour").await;

    join_all([NOW, NEXT_TICK].repeat(3).into_iter().map(|ahead| run(&db, ahead))).await;
    run(&db, NEXT_TICK).await;

    let counts = "select count(*) || ' ' || count(distinct (payload, substr(job_key, 6, 20))) from job";
    assert_eq!(texts(&db, counts).await, ["2400 2400"]);
    execute(&db, "delete from job").await;
    run(&db, NEXT_TICK).await;
    assert_eq!(jobs(&db).await, [""; 0]);
}

#[testkit::test(OwnSchema)]
async fn long_outage_leaves_the_ticks_of_the_last_hour_and_one_before_in_order_and_reports_the_rest(
    db: PgPool,
) {
    declare(&db).await;
    set_many(&db, 40, "* * * * *").await;
    outage(&db, "30 days").await;

    run(&db, NOW).await;

    assert_eq!(whole(&db, "select count(*) from job").await, 40 * 61);
    let gap =
        "select distinct ((select min(substr(job_key, 6, 20)::timestamptz) from job) - skipped_tick)::text
                 from tailcar_schedule_detail";
    assert_eq!(texts(&db, gap).await, ["00:01:00"]);
    let ticks = texts(&db, "select job_key from job join outbox using (job_id) where payload = '{\"edition\": 1}' order by sequence").await;
    assert!(ticks.is_sorted(), "{ticks:?}");
    assert_eq!(whole(&db, "select max(cardinality(recent_ticks)) from tailcar_stored_schedule").await, 1);
}

#[testkit::test(OwnSchema)]
async fn missed_tick_that_is_older_than_max_age_gets_no_job(db: PgPool) {
    declare(&db).await;
    execute(&db, "update tailcar_job_type set max_age = '1 min'").await;
    set(&db, "acme", "* * * * *", 1).await;
    outage(&db, "30 min").await;

    run(&db, NOW).await;

    assert_eq!(jobs(&db).await, ["1 queued"]);
    assert_eq!(whole(&db, "select count(skipped_at) from tailcar_schedule_detail").await, 1);
}

#[testkit::test(OwnSchema)]
async fn schedule_goes_on_after_the_clock_was_a_year_ahead(db: PgPool) {
    declare(&db).await;
    set(&db, "acme", &hourly(), 1).await;
    outage(&db, "-1 year").await;

    run(&db, NEXT_TICK).await;

    assert_eq!(jobs(&db).await, ["1 scheduled"]);
}

/// PostgreSQL's own time zones are the judge. Each schedule names a time that one of the two changes skips or repeats.
#[testkit::test(OwnSchema)]
async fn daily_schedule_has_one_job_on_each_day_of_a_year_wherever_the_clocks_change(db: PgPool) {
    declare(&db).await;
    let cases = [
        ("America/New_York", "30 1 * * *", "01:30"),
        ("America/Santiago", "0 0 * * *", "00:00 01:00"),
        ("Asia/Kathmandu", "0 9 * * *", "09:00"),
        ("Australia/Lord_Howe", "15 2 * * *", "02:15 02:30"),
        ("Europe/Berlin", "30 2 * * *", "02:30 03:00"),
    ];
    for (zone, cron, _) in cases {
        Report { edition: 1 }.key(zone).schedule(&mut db.acquire().await.unwrap(), cron, zone).await.unwrap();
    }

    run(&db, TimeDelta::days(370)).await;

    let days = "select concat_ws(' ', zone, count(*) > 366 and count(*) = count(distinct local::date)
                                            and count(*) = max(local::date) - min(local::date) + 1,
                                 string_agg(distinct to_char(local, 'HH24:MI'), ' '))
                  from job, split_part(job_key, ':', 5) as zone, timezone(zone, substr(job_key, 6, 20)::timestamptz) as local
                 group by zone order by zone";
    assert_eq!(texts(&db, days).await, cases.map(|(zone, _, times)| format!("{zone} t {times}")));
}

#[testkit::test(OwnSchema)]
async fn last_tick_outlasts_an_edit_and_the_removal_of_its_job(db: PgPool) {
    declare(&db).await;
    set(&db, "acme", &hourly(), 1).await;
    outage(&db, "1 hour").await;
    run(&db, NEXT_TICK).await;
    let before = get(&db, "acme").await;
    assert_eq!(before.next_tick.unwrap() - before.last_tick.unwrap(), TimeDelta::hours(1));

    set(&db, "acme", "0 0 1 1 *", 2).await;
    let edited = get(&db, "acme").await;
    execute(&db, "delete from job").await;
    let later = get(&db, "acme").await;

    assert_eq!((edited.last_job, edited.last_state), (before.last_job, Some(JobState::Queued)));
    assert_eq!((later.last_tick, later.last_state), (before.last_tick, None));
}

#[testkit::test(OwnSchema)]
async fn copy_of_a_ticks_job_keeps_the_tick(db: PgPool) {
    declare(&db).await;
    set(&db, "acme", &hourly(), 1).await;
    run(&db, NEXT_TICK).await;

    execute(&db, "select tailcar_copy_job(null, null, (tailcar_copy_job(job_id, null, null, 'ada', 'test')).action_id, 'ada', 'test') from job")
        .await;

    let [copy, original] = &texts(&db, "select job_key from job order by length(job_key)").await[..] else {
        panic!()
    };
    assert_eq!(copy.split_once('#'), Some((&original[..25], "1000001")));
}
