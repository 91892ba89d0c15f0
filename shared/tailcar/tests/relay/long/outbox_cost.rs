//! How many buffers a read and a mark touch when the outbox is in a bad state. Counts, never time.
//!
//! The relay's benchmark has the same assertions at full size (10,000,000 published, 1,000,000 in back-off).
//! PostgreSQL itself counts, for the same statements that the relay runs.

use std::time::Duration;

use serde_json::json;
use sqlx::pool::PoolConnection;
use sqlx::{PgConnection, PgPool, Postgres};
use tailcar::relay::burial::{self, Unsendable};
use tailcar::relay::floor::Floor;
use tailcar::relay::outbox::{self, Bounds, Cursor, Event, Postponed};
use tailcar::repair::operator::order::{Order, Selection};
use tailcar::repair::operator::redrive::redrive;
use tailcar::{JobId, JobType, NewJob, enqueue_one};
use testkit::number;
use testkit::outbox::{buffers_in, buffers_of, fill, vacuum};

const BATCH: usize = 100;
const BOUNDS: Bounds = Bounds { events: BATCH, bytes: 1_000_000, body_bytes: 1_000 };
/// The goal: three buffers for each event of a batch.
const BUFFERS_MAX: i64 = 3 * 100;

async fn execute(db: &PgPool, sql: &'static str) {
    sqlx::query(sql).execute(db).await.unwrap();
}

/// 10,000 events of a broken lane in back-off and 20,000 published ones, with the statistics of an idle
/// outbox, where nothing is due.
async fn bad_weather(db: &PgPool) {
    // PostgreSQL would count the buffers of a vacuum too.
    execute(db, "alter table outbox set (autovacuum_enabled = false)").await;
    fill(db, "broken", "a", 10_000, "{}").await.unwrap();
    fill(db, "news", "history", 20_000, "{}").await.unwrap();
    execute(db, "update outbox set send_at = now() + interval '1 h' where destination = 'broken'").await;
    execute(db, "update outbox set send_at = null, sent_at = now() where destination = 'news'").await;
    vacuum(db, &["outbox"]).await;
}

/// Reads on from `cursor`, and returns the cost.
async fn read(db: &mut PgConnection, cursor: Cursor) -> (Vec<Event>, Cursor, i64) {
    let (batch, buffers) =
        buffers_of(db, async |db| outbox::read_due(db, "news", cursor, BOUNDS).await.unwrap()).await.unwrap();
    (batch.events, batch.cursor, buffers)
}

async fn connection(db: &PgPool) -> PoolConnection<Postgres> {
    db.acquire().await.unwrap()
}

#[testkit::test(OwnSchema)]
async fn healthy_lane_reads_three_buffers_an_event_at_most_beside_history_and_a_broken_lane(db: PgPool) {
    bad_weather(&db).await;
    fill(&db, "news", "new", 1_000, "{}").await.unwrap();
    let mut db = connection(&db).await;

    let mut cursor = Cursor::START;
    for _ in 0..10 {
        let (events, next, buffers) = read(&mut db, cursor).await;
        assert_eq!(events.len(), BATCH);
        assert!(buffers <= BUFFERS_MAX, "{buffers} buffers for {BATCH} events");
        cursor = next;
    }
}

#[testkit::test(OwnSchema)]
async fn lane_with_everything_in_back_off_reads_next_to_nothing(db: PgPool) {
    bad_weather(&db).await;
    let mut db = connection(&db).await;
    // The first read also makes the plan, for which PostgreSQL opens every index.
    read(&mut db, Cursor::START).await;

    let (batch, buffers) =
        buffers_of(&mut db, async |db| outbox::read_due(db, "broken", Cursor::START, BOUNDS).await.unwrap())
            .await
            .unwrap();

    assert!(batch.events.is_empty());
    assert!(buffers <= 10, "{buffers} buffers for nothing");
}

#[testkit::test(OwnSchema)]
async fn read_behind_the_cursor_costs_the_same_while_an_old_snapshot_is_held(db: PgPool) {
    bad_weather(&db).await;
    let mut holder = db.begin().await.unwrap();
    sqlx::query("set transaction isolation level repeatable read").execute(&mut *holder).await.unwrap();
    sqlx::query("select count(*) from lane").execute(&mut *holder).await.unwrap();
    fill(&db, "news", "since", 5_000, "{}").await.unwrap();
    let mut relay = connection(&db).await;

    let mut cursor = Cursor::START;
    let mut costs = Vec::new();
    for _ in 0..50 {
        let (events, next, buffers) = read(&mut relay, cursor).await;
        let keys: Vec<_> = events.into_iter().map(|event| event.key).collect();
        assert_eq!(outbox::mark_published(&mut *relay, &keys).await.unwrap(), 100);
        cursor = next;
        costs.push(buffers);
    }
    fill(&db, "news", "last", 1_000, "{}").await.unwrap();
    let (events, _, last) = read(&mut relay, cursor).await;
    let (_, _, from_start) = read(&mut relay, Cursor::START).await;
    holder.rollback().await.unwrap();

    assert_eq!(events.len(), BATCH);
    assert!(costs.iter().chain([&last]).all(|&buffers| buffers <= BUFFERS_MAX), "{costs:?}, then {last}");
    assert!(from_start > BUFFERS_MAX, "{from_start}: without the cursor the snapshot would be felt");
}

#[testkit::test(OwnSchema)]
async fn mark_reads_no_backlog_under_the_statistics_of_an_idle_outbox(db: PgPool) {
    bad_weather(&db).await;
    fill(&db, "news", "new", 20_000, "{}").await.unwrap();
    let mut db = connection(&db).await;
    let (events, _, _) = read(&mut db, Cursor::START).await;
    let keys: Vec<_> = events.into_iter().map(|event| event.key).collect();

    let (marked, buffers) =
        buffers_of(&mut db, async |db| outbox::mark_published(db, &keys).await.unwrap()).await.unwrap();

    assert_eq!(marked, 100);
    assert!(buffers <= 30 * 100, "{buffers} buffers to mark 100 events");
}

#[testkit::test(OwnSchema)]
async fn search_for_unknown_destinations_reads_no_backlog_under_the_statistics_of_an_empty_outbox(
    db: PgPool,
) {
    execute(&db, "alter table outbox set (autovacuum_enabled = false)").await;
    fill(&db, "news", "history", 5_000, "{}").await.unwrap();
    testkit::jobs::succeed_where(&db, "true").await;
    vacuum(&db, &["outbox", "integration_event"]).await;
    fill(&db, "news", "backlog", 10_000, "{}").await.unwrap();
    let configured = ["news".to_owned()];

    let find = async |db: &mut PgConnection| {
        burial::find_unroutable(db, &configured, Duration::ZERO, 100).await.unwrap()
    };
    let (found, buffers) = buffers_of(&mut *connection(&db).await, find).await.unwrap();

    assert!(found.is_empty());
    assert!(buffers <= 50, "{buffers} buffers beside 10,000 unsent jobs");
}

/// The session keeps the plans that it made while there were hardly any jobs.
#[testkit::test(OwnSchema)]
async fn new_job_reads_no_other_jobs_after_the_table_has_grown(db: PgPool) {
    const MAIL: JobType = JobType::new("mail");
    let new = |number| NewJob::new(&MAIL, MAIL.identity().integer("n", number), json!({}));
    execute(&db, "alter table job set (autovacuum_enabled = false)").await;
    execute(&db, "alter table outbox set (autovacuum_enabled = false)").await;
    let mut writer = connection(&db).await;
    for number in 0..10 {
        enqueue_one(&mut writer, &new(number)).await.unwrap();
    }
    fill(&db, "news", "history", 5_000, "{}").await.unwrap();

    let enqueue = async |writer: &mut PgConnection| enqueue_one(writer, &new(10)).await.unwrap();
    let (_, buffers) = buffers_in(&mut writer, &["job", "outbox"], enqueue).await.unwrap();

    assert!(buffers <= 50, "{buffers} buffers of jobs");
}

/// Publishes `count` events to a FIFO queue, each with a key of its own.
async fn publish(db: &mut PgConnection, count: i32) {
    let publish = "select tailcar_publish('a.fifo', 'x', ordering_key => md5(n::text)::uuid::text) from generate_series(1, $1) as n";
    sqlx::query(publish).bind(count).execute(db).await.unwrap();
}

/// Reads, postpones, marks and buries `count` events. Returns the statements that took more buffers than finding each
/// event by an index explains, or that scanned the table.
async fn costly_statements(db: &mut PgConnection, count: u16) -> Vec<String> {
    let bounds = Bounds { events: count.into(), ..BOUNDS };
    let read = async |db: &mut PgConnection| {
        outbox::read_ordered(db, "a.fifo", Cursor::START, "", bounds)
            .await
            .unwrap()
            .events
            .into_iter()
            .map(|event| event.key)
    };
    let (keys, reading) = cost(db, &read).await;
    let keys: Vec<_> = keys.collect();
    let failed: Vec<_> =
        keys.iter().cloned().map(|key| Postponed { key, delay: Duration::ZERO, error: "e".into() }).collect();
    let (postponed, postponing) = cost(db, async |db| outbox::postpone(db, &failed).await.unwrap()).await;
    let (marked, marking) = cost(db, async |db| outbox::mark_published(db, &keys).await.unwrap()).await;
    let refused: Vec<_> =
        read(db).await.map(|key| Unsendable { key, reason: "R", error: "e".into() }).collect();
    let (buried, burying) = cost(db, async |db| burial::bury(db, &refused).await.unwrap()).await;
    assert_eq!([postponed, marked, buried], [u64::from(count); 3]);

    [("read", reading), ("postpone", postponing), ("mark", marking), ("bury", burying)]
        .into_iter()
        .filter(|(_, (buffers, scans))| *buffers > 50 * i64::from(count) || *scans > 0)
        .map(|(statement, (buffers, scans))| format!("{statement}: {buffers} buffers, {scans} scans"))
        .collect()
}

/// The result of `act`, with its buffers and its sequential scans of the outbox.
async fn cost<T>(db: &mut PgConnection, act: impl AsyncFnOnce(&mut PgConnection) -> T) -> (T, (i64, i64)) {
    let scans =
        || sqlx::query_scalar::<_, i64>("select pg_stat_get_xact_numscans('integration_event'::regclass)");
    let counted = async |db: &mut PgConnection| {
        let before = scans().fetch_one(&mut *db).await.unwrap();
        (act(db).await, scans().fetch_one(db).await.unwrap() - before)
    };
    let ((value, scans), buffers) = buffers_in(db, &["integration_event"], counted).await.unwrap();
    (value, (buffers, scans))
}

#[testkit::test(OwnSchema)]
async fn burst_on_a_young_outbox_costs_the_same_for_each_event(db: PgPool) {
    execute(&db, "alter table integration_event set (autovacuum_enabled = false)").await;
    let mut relay = connection(&db).await;
    publish(&mut relay, 5_000).await;
    execute(&db, "update integration_event set status = 'PUBLISHED', published_at = now()").await;
    vacuum(&db, &["integration_event", "job", "outbox"]).await;
    publish(&mut relay, 20_000).await;

    assert_eq!(costly_statements(&mut relay, 500).await, [""; 0]);
}

#[testkit::test(OwnSchema)]
async fn plans_made_for_an_empty_outbox_hold_in_a_burst(db: PgPool) {
    execute(&db, "alter table integration_event set (autovacuum_enabled = false)").await;
    let mut relay = connection(&db).await;
    for statistics in ["select 'none'", "analyze integration_event, job, outbox"] {
        execute(&db, "truncate integration_event, job cascade").await;
        execute(&db, statistics).await;
        // PostgreSQL may keep a plan after five executions.
        for _ in 0..8 {
            publish(&mut relay, 2).await;
            costly_statements(&mut relay, 1).await;
        }
        publish(&mut relay, 2_000).await;

        assert_eq!(costly_statements(&mut relay, 20).await, [""; 0], "{statistics}");
    }
}

#[testkit::test(OwnSchema)]
async fn mark_of_redriven_events_reads_no_backlog_of_jobs(db: PgPool) {
    execute(&db, "alter table job set (autovacuum_enabled = false)").await;
    execute(&db, "alter table outbox set (autovacuum_enabled = false)").await;
    let mut relay = connection(&db).await;
    let read = async |db: &mut PgConnection| {
        let events = outbox::read_ordered(db, "a.fifo", Cursor::START, "", BOUNDS).await.unwrap().events;
        events.into_iter().map(|event| event.key)
    };
    publish(&mut relay, 100).await;
    let refused = read(&mut relay).await.map(|key| Unsendable { key, reason: "R", error: "e".into() });
    burial::bury(&mut *relay, &refused.collect::<Vec<_>>()).await.unwrap();
    let dead: Vec<String> = sqlx::query_scalar("select job_id from job").fetch_all(&db).await.unwrap();
    vacuum(&db, &["job", "outbox"]).await;
    fill(&db, "news", "backlog", 5_000, "{}").await.unwrap();
    let selection = Selection::Ids(dead.into_iter().map(|id| JobId::try_from(id).unwrap()).collect());
    let order = Order { selection, dry_run: false, who: "test".to_owned(), why: "test".to_owned() };
    redrive(&db, &order, None).await.unwrap();
    let keys: Vec<_> = read(&mut relay).await.collect();

    let mark = async |db: &mut PgConnection| outbox::mark_published(db, &keys).await.unwrap();
    let (_, buffers) = buffers_in(&mut relay, &["job", "outbox"], mark).await.unwrap();

    assert_eq!(number::whole(&db, "select count(*) from jobs where status = 'SUCCEEDED'").await, 100);
    assert!(buffers <= 30 * 100, "{buffers} buffers of jobs to mark 100 events");
}

#[testkit::test(OwnSchema)]
async fn beside_an_old_snapshot_a_fifo_read_costs_no_more_after_50_000_events_than_after_5_000(db: PgPool) {
    let _backup =
        db.begin_with("begin isolation level repeatable read; select from pg_class limit 1").await.unwrap();
    // Half of the events share one key. Without the trigger they keep their early time.
    let send = "insert into integration_event (event_id, destination, body, ordering_key, next_attempt_at)
                select gen_random_uuid(), 'a.fifo', 'sent', case n % 2 when 0 then 'hot' else md5((n / 6)::text) end, now() - interval '1 min'
                  from generate_series(1, $1) as n";
    execute(&db, "alter table integration_event disable trigger event_numbered").await;
    let (mut relay, mut costs) = (connection(&db).await, Vec::new());
    for events in [5_000, 45_000] {
        sqlx::query(send).bind(events).execute(&db).await.unwrap();
        execute(
            &db,
            "update integration_event set status = 'PUBLISHED', published_at = now() where status = 'NEW'",
        )
        .await;
        execute(&db, "analyze integration_event").await;
        let mut floor = Floor::default();
        for _ in 0..2 {
            floor.raise(&db, "a.fifo").await.unwrap();
        }
        execute(&db, "select tailcar_publish('a.fifo', key, ordering_key => key) from unnest('{hot, new}'::text[]) as key").await;

        let read = async |db: &mut PgConnection| {
            outbox::read_ordered(db, "a.fifo", floor.cursor, "", BOUNDS).await.unwrap()
        };
        let (due, buffers) = buffers_in(&mut relay, &["integration_event"], read).await.unwrap();

        assert_eq!(
            due.events.iter().filter_map(|event| event.body.as_deref()).collect::<Vec<_>>(),
            ["hot", "new"]
        );
        costs.push(buffers);
    }
    assert!(costs.iter().all(|buffers| *buffers <= 40), "{costs:?}");
}
