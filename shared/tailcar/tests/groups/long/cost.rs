//! What an admission reads beside many other jobs and groups. Counts, never time.

use sqlx::PgPool;
use tailcar::Limit;
use tailcar::relay::admission::admit;
use testkit::outbox::buffers_in;

use crate::groups::outbox::{HOUR, Outbox, SYNC, TABLES, jobs};

/// Adds parked jobs and their turns as `tailcar_insert_jobs` and its triggers would, in a fraction of their time.
async fn crowd(outbox: &Outbox, numbers: &str, group: &str, state: &str) {
    let rows = format!(
        "set local session_replication_role = replica;
         with made as (
             insert into job (job_id, job_type, destination, payload, group_name)
             select encode(sha256(('{state}' || n)::bytea), 'hex'), 'sync', 'sync', '{{}}', {group} from generate_series({numbers}) as n
             returning job_id, group_name
         ), parked as (
             insert into outbox (job_id, job_type, destination, max_attempts, turn_group, is_parked)
             select job_id, 'sync', 'sync', 8, group_name, true from made
         )
         insert into tailcar_turn
         select job_id, 'sync', group_name, 'sync', 1e6 + row_number() over (), '{state}', now(),
                case '{state}' when 'scheduled' then now() + interval '1 day' end
           from made"
    );
    outbox.execute(&rows).await;
}

/// The buffers for admitting the job `key`, and for the look at the full group that a new job of it causes.
async fn cost(outbox: &Outbox, key: &str) -> i64 {
    outbox.add(&[key, &format!("full{}", key.len())]).await;
    let mut connection = outbox.db.acquire().await.unwrap();
    let admission = async |db: &mut _| admit(db, SYNC).await.unwrap().admitted;
    let (admitted, buffers) = buffers_in(&mut connection, &TABLES, admission).await.unwrap();
    assert_eq!(admitted, 1);
    buffers
}

#[testkit::test(OwnSchema)]
async fn admission_reads_about_the_same_beside_endless_jobs_and_groups(db: PgPool) {
    let rules = [Limit::concurrency(1), Limit::group_rate(5, HOUR), Limit::destination_rate(100, HOUR)];
    let outbox = Outbox::new(db, &rules, &["full0"]).await;
    // The statistics stay those of an empty outbox.
    outbox
        .execute(
            &TABLES
                .map(|table| {
                    format!("alter table {table} set (autovacuum_enabled = false); analyze {table};")
                })
                .concat(),
        )
        .await;
    outbox.send().await;
    crowd(&outbox, "1, 100", "'full'", "waiting").await;
    let few = cost(&outbox, "a").await;

    crowd(&outbox, "101, 100000", "'full'", "waiting").await;
    let beside_jobs = cost(&outbox, "bb").await;
    crowd(&outbox, "1, 100000", "'idle ' || n", "scheduled").await;
    outbox.execute("with looks as (insert into tailcar_group_look
                                   select 'sync', group_name, wake_at from tailcar_turn where state = 'scheduled')
                    insert into tailcar_admission select 'sync', group_name, now(), 1 from tailcar_turn where state = 'scheduled'").await;
    let beside_groups = cost(&outbox, "ccc").await;

    // Each index has three levels in place of one.
    assert!(beside_jobs.max(beside_groups) < 3 * few, "{few}, {beside_jobs}, {beside_groups}");
}

#[testkit::test(OwnSchema)]
async fn job_without_a_group_or_a_limit_touches_no_table_of_groups(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let whole_life = async |db: &mut sqlx::PgConnection| {
        let id = crate::groups::outbox::job("1").enqueue(db).await.unwrap().id;
        let life = "set constraints all immediate;
                    select tailcar_complete(array[job_id], array[claimed_by], null)
                      from tailcar_claim_new_jobs('sync', array(select job_id from job), '1 minute')";
        sqlx::raw_sql(life).execute(&mut *db).await.unwrap();
        tailcar::job_state(db, &id).await.unwrap()
    };

    let (state, buffers) =
        buffers_in(&mut outbox.db.acquire().await.unwrap(), &TABLES[2..], whole_life).await.unwrap();

    assert_eq!((state, buffers), (Some(tailcar::JobState::Succeeded), 0));
}

#[testkit::test(OwnSchema)]
async fn job_under_a_quota_reads_at_most_twice_as_much_as_under_concurrency(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let mut costs = Vec::new();
    for rule in
        [Limit::concurrency(10), Limit::destination_rate(50_000, HOUR), Limit::group_rate(50_000, HOUR)]
    {
        // Each table, or another test's open transaction keeps the last rule's rows, and this one pays for them.
        outbox.execute(&format!("truncate {} cascade", TABLES.join(", "))).await;
        outbox.limit(&[rule]).await;
        outbox.enqueue(jobs("a", 1..=2_000)).await;
        outbox.admit().await;
        costs.push(outbox.work(50).await);
    }
    assert!(costs.iter().all(|cost| *cost <= 2 * costs[0]), "{costs:?}");
}

#[testkit::test(OwnSchema)]
async fn admission_does_not_read_all_jobs_that_wait_in_sqs(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::destination_rate(5_000, HOUR)], &[]).await;
    outbox.enqueue(jobs("a", 1..=2_000)).await;
    outbox.send_all().await;
    testkit::outbox::vacuum(&outbox.db, &TABLES).await;
    // Within their period, and after it.
    for (minutes, key) in [(0, "b1"), (62, "b2")] {
        outbox.elapse(minutes).await;
        outbox.add(&[key]).await;

        let buffers = outbox.work(1).await;

        assert!(buffers < 500, "{buffers} buffers beside 2,000 jobs");
    }
}
