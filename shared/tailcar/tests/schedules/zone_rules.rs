//! Ticks keep the legal time, and a build with other time zone rules takes a schedule over without losing or repeating a tick.

use tailcar::periodic::PeriodicJobs;

use super::fixtures::*;

const TICKS: &str = "select substr(job_key, 6, 16) from job order by 1";

async fn set_in_zone(db: &PgPool, cron: &str, zone: &str) {
    Report { edition: 1 }.key(zone).schedule(&mut db.acquire().await.unwrap(), cron, zone).await.unwrap();
}

/// One run of a host that declares `schedule`.
async fn run_declared(db: &PgPool, schedule: &str, ahead: TimeDelta) {
    let mut periodic = PeriodicJobs::default();
    periodic.add(schedule.parse().unwrap(), |_| Report { edition: 1 });
    periodic.enqueue(db, ahead).await.unwrap();
}

/// A daily schedule for Tokyo, which is always nine hours ahead of UTC, with a tick about `minutes` from now.
fn daily_in_tokyo(minutes: i64) -> String {
    (Utc::now() + TimeDelta::minutes(9 * 60 + minutes)).format("%-M %-H * * *").to_string()
}

#[testkit::test(OwnSchema)]
async fn tick_keeps_the_legal_time_where_the_law_changed_in_2026(db: PgPool) {
    declare(&db).await;
    for (zone, cron, in_utc) in [
        ("America/Vancouver", "0 9 15 1 *", "01-15 16:00"),
        ("America/Edmonton", "0 9 15 1 *", "01-15 15:00"),
        ("America/Winnipeg", "0 9 15 1 *", "01-15 14:00"),
        ("Africa/Casablanca", "0 9 15 6 *", "06-15 09:00"),
    ] {
        set_in_zone(&db, cron, zone).await;

        run(&db, NOW).await;

        assert_eq!(get(&db, zone).await.next_tick.unwrap().format("%m-%d %R").to_string(), in_utc, "{zone}");
    }
}

#[testkit::test(OwnSchema)]
async fn newer_rules_correct_a_next_tick_long_before_it_is_due_and_older_rules_leave_it(db: PgPool) {
    declare(&db).await;
    set_in_zone(&db, &daily_in_tokyo(600), "Asia/Tokyo").await;
    run(&db, NOW).await;
    let legal = get(&db, "Asia/Tokyo").await.next_tick.unwrap();

    for (rules, hours_late) in [("", 0), ("2025b", 0), ("2999a", 1)] {
        let evaluate = format!(
            "update tailcar_stored_schedule
                set next_tick = next_tick + '1 hour', due_at = due_at + '1 hour', zone_rules = '{rules}'"
        );
        execute(&db, &evaluate).await;

        run(&db, NOW).await;

        assert_eq!(
            get(&db, "Asia/Tokyo").await.next_tick,
            Some(legal + TimeDelta::hours(hours_late)),
            "{rules}"
        );
    }
    assert_eq!(jobs(&db).await, [""; 0]);
}

#[testkit::test(OwnSchema)]
async fn stored_tick_that_late_rules_still_owed_gets_one_job_at_once(db: PgPool) {
    declare(&db).await;
    set_in_zone(&db, &daily_in_tokyo(-30), "Asia/Tokyo").await;
    let late = "update tailcar_stored_schedule set utc_offset = 8 * 3600, next_tick = now() + '30 min', due_at = now() + '30 min'";
    execute(&db, late).await;

    for ahead in [NOW, NOW, NEXT_TICK] {
        run(&db, ahead).await;

        assert_eq!(jobs(&db).await, ["1 queued"]);
    }
}

#[testkit::test(OwnSchema)]
async fn stored_tick_that_early_rules_have_run_gets_no_second_job(db: PgPool) {
    declare(&db).await;
    set_in_zone(&db, &daily_in_tokyo(30), "Asia/Tokyo").await;
    let early = "update tailcar_stored_schedule set utc_offset = 10 * 3600, next_tick = now() + '1410 min', due_at = now() + '1410 min'";

    execute(&db, early).await;
    run(&db, NOW).await;
    execute(&db, "update tailcar_stored_schedule set due_at = now()").await;
    run(&db, NEXT_TICK).await;

    assert_eq!(jobs(&db).await, [""; 0]);
    assert_eq!((get(&db, "Asia/Tokyo").await.next_tick.unwrap() - Utc::now()).num_hours(), 24);
}

#[testkit::test(OwnSchema)]
async fn declared_tick_gets_a_job_if_the_former_rules_were_late_and_none_if_they_were_early(db: PgPool) {
    for (minutes, former_hours, expected) in [(30, 10, 0), (-30, 8, 1)] {
        let schedule = format!("CRON_TZ=Asia/Tokyo {}", daily_in_tokyo(minutes));
        let former = format!(
            "delete from tailcar_schedule;
             insert into tailcar_schedule (job_type, enqueued_until, expressions, utc_offsets)
             values ('report', now(), array['{schedule}'], jsonb_build_object('{schedule}', {former_hours} * 3600))"
        );
        execute(&db, &former).await;

        for ahead in [NOW, NOW, NEXT_TICK] {
            run_declared(&db, &schedule, ahead).await;

            assert_eq!(whole(&db, "select count(*) from job").await, expected, "{schedule}");
        }
    }
}

#[testkit::test(OwnSchema)]
async fn daily_schedule_that_moves_to_another_zone_ticks_once_on_that_day(db: PgPool) {
    // Sydney is ahead of Tokyo, so its tick has run. Shanghai is behind, so its tick has not.
    for (minutes, former_zone, expected) in [(30, "Australia/Sydney", 0), (-30, "Asia/Shanghai", 1)] {
        let cron = daily_in_tokyo(minutes);
        execute(&db, "delete from tailcar_schedule").await;
        run_declared(&db, &format!("CRON_TZ={former_zone} {cron}"), NOW).await;

        for ahead in [NOW, NOW, NEXT_TICK] {
            run_declared(&db, &format!("CRON_TZ=Asia/Tokyo {cron}"), ahead).await;

            assert_eq!(whole(&db, "select count(*) from job").await, expected, "from {former_zone}");
        }
    }
}

/// Both rows were last advanced between the legal time of a tick and the time that the rules of 0.2 gave it.
#[testkit::test(OwnSchema)]
async fn progress_that_0_2_stored_goes_on_from_its_wall_clock_time(db: PgPool) {
    declare(&db).await;
    let stored = "insert into tailcar_stored_schedule
                         (job_type, key, ends_at, version, cron, zone, payload, changed_at, enqueued_until, next_tick, due_at)
                  select 'report', zone, '2026-12-01 20:00Z', 1, '0 9 * * *', zone, '{}', '2026-11-01', until, next_tick, until
                    from (values ('America/Vancouver', timestamptz '2026-12-01 16:30Z', timestamptz '2026-12-01 17:00Z'),
                                 ('Africa/Casablanca', '2026-12-01 08:30Z', '2026-12-02 08:00Z')) as old (zone, until, next_tick)";
    execute(&db, stored).await;
    run(&db, NOW).await;
    assert_eq!(texts(&db, TICKS).await, ["2026-12-01T16:00"]);

    execute(&db, "delete from job").await;
    for (zone, until) in [("America/Vancouver", "16:30"), ("Africa/Casablanca", "08:30")] {
        let schedule = format!("CRON_TZ={zone} 0 9 1 12 *");
        let declared = format!(
            "delete from tailcar_schedule;
             insert into tailcar_schedule values ('report', '2026-12-01 {until}Z', array['{schedule}'])"
        );
        execute(&db, &declared).await;
        run_declared(&db, &schedule, NOW).await;
    }
    let mut ticks = texts(&db, TICKS).await;
    ticks.retain(|tick| tick.starts_with("2026"));
    assert_eq!(ticks, ["2026-12-01T16:00"]);
}

#[testkit::test(OwnSchema)]
async fn host_of_0_2_advances_a_stored_schedule_only_until_a_newer_host_has(db: PgPool) {
    declare(&db).await;
    set_in_zone(&db, &daily_in_tokyo(600), "Asia/Tokyo").await;
    let old_host = "select tailcar_advance_schedules(jsonb_agg(jsonb_build_object(
                               'job_type', job_type, 'key', key, 'version', version, 'enqueued_until', enqueued_until,
                               'ticks', '[]'::jsonb, 'until', now(), 'next_tick', now() + '11 hours')))
                      from tailcar_due_schedules('1 day', '1 hour', 500)";
    let hours_left =
        "select round(extract(epoch from next_tick - now()) / 3600)::bigint from tailcar_stored_schedule";

    execute(&db, old_host).await;
    assert_eq!(whole(&db, hours_left).await, 11);
    run(&db, NOW).await;
    assert_eq!(whole(&db, hours_left).await, 10);
    execute(&db, old_host).await;
    assert_eq!(whole(&db, hours_left).await, 10);
}
