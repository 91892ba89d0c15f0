//! The recount with rows written by hand, as if applied once and as if applied twice.

use audit::{Miscounted, implied_jobs, miscounted, triggers};
use intraday::price::triggers::{Direction, Rule};
use sqlx::PgPool;
use tailcar::Identity;

/// One item, read once, that mentions ABC twice and XYZ once. ABC has a live trigger with its explanation,
/// XYZ a withdrawn one without.
const ONE_APPLICATION: &str = "
    insert into tailcar_outbox.artifact (key, state, sha256, size_bytes, owner)
    values ('a', 'REFERENCED', repeat('a', 64), 1, 'news');

    insert into news_revision (item_id, revision, dataset, feed, title, published_at,
                               artifact_key, artifact_offset, artifact_length)
    values (repeat('1', 64), repeat('2', 64), 'us8', 'wire', 'ABC and XYZ', '2018-04-04T14:59:00Z', 'a', 0, 1);
    insert into news_item (item_id, revision, sequence, title, published_at)
    select item_id, revision, sequence, title, published_at from news_revision;
    insert into news_segment (item_id, revision, segment_index, body)
    values (repeat('1', 64), repeat('2', 64), 0, 'ABC and XYZ');
    insert into news_finding (item_id, revision, segment_index, finding_index, symbol, event_kind, confidence, matched)
    values (repeat('1', 64), repeat('2', 64), 0, 0, 'ABC', 'MERGER', 0.9, 'ABC'),
           (repeat('1', 64), repeat('2', 64), 0, 1, 'XYZ', 'MERGER', 0.9, 'XYZ'),
           (repeat('1', 64), repeat('2', 64), 0, 2, 'ABC', 'LEGAL', 0.5, 'ABC');
    insert into mention_bucket (symbol, bucket_start, mentions)
    values ('ABC', '2018-04-04T14:00:00Z', 1), ('XYZ', '2018-04-04T14:00:00Z', 1);

    insert into trading_session (dataset, session_date) values ('us8', '2018-04-04');
    insert into price_trigger (dataset, symbol, rule, direction, window_start, session_date, reference_window,
                               reference_close, close, move, cause_window_start, cause_window_generation, withdrawn_at)
    values ('us8', 'ABC', 'THIRTY_MINUTES', 'UP', '2018-04-04T15:00:00Z', '2018-04-04', '2018-04-04T14:30:00Z',
            100, 102, 0.02, '2018-04-04T15:00:00Z', 1, null),
           ('us8', 'XYZ', 'SESSION_OPEN', 'UP', '2018-04-04T15:00:00Z', '2018-04-04', '2018-04-04T14:30:00Z',
            100, 105, 0.05, '2018-04-04T15:00:00Z', 1, now());
    insert into explanation (dataset, symbol, rule, direction, window_start, trigger_revision, verdict, body, evidence)
    values ('us8', 'ABC', 'THIRTY_MINUTES', 'UP', '2018-04-04T15:00:00Z', 1, 'NEWS', 'A merger.', '[]')
";

async fn applied_once(db: &PgPool) {
    sqlx::raw_sql(ONE_APPLICATION).execute(db).await.unwrap();
}

#[testkit::test(Market)]
async fn one_application_leaves_nothing_to_complain_about(db: PgPool) {
    applied_once(&db).await;
    assert_eq!(miscounted(&db).await.unwrap(), Miscounted::default());
}

#[testkit::test(Market)]
async fn mention_counted_twice_or_not_at_all_is_found(db: PgPool) {
    applied_once(&db).await;
    sqlx::query!("update mention_bucket set mentions = 2 where symbol = 'ABC'").execute(&db).await.unwrap();
    sqlx::query!("delete from mention_bucket where symbol = 'XYZ'").execute(&db).await.unwrap();

    assert_eq!(miscounted(&db).await.unwrap(), Miscounted { mention_buckets: 2, ..Miscounted::default() });
}

#[testkit::test(Market)]
async fn explanation_must_follow_its_trigger(db: PgPool) {
    applied_once(&db).await;
    sqlx::query!("update price_trigger set revision = 2 where symbol = 'ABC'").execute(&db).await.unwrap();

    let expected = Miscounted { unexplained: 1, outdated_explanations: 1, ..Miscounted::default() };
    assert_eq!(miscounted(&db).await.unwrap(), expected);
}

#[testkit::test(Market)]
async fn explanation_of_a_withdrawn_trigger_is_outdated(db: PgPool) {
    applied_once(&db).await;
    sqlx::query!("update price_trigger set withdrawn_at = now()").execute(&db).await.unwrap();

    let expected = Miscounted { outdated_explanations: 1, ..Miscounted::default() };
    assert_eq!(miscounted(&db).await.unwrap(), expected);
}

#[testkit::test(Market)]
async fn edited_item_that_was_not_read_again_is_outdated(db: PgPool) {
    applied_once(&db).await;
    sqlx::raw_sql(
        "insert into news_revision (item_id, revision, dataset, feed, title, published_at,
                                    artifact_key, artifact_offset, artifact_length)
         values (repeat('1', 64), repeat('3', 64), 'us8', 'wire', 'ABC only', '2018-04-04T14:59:00Z', 'a', 0, 1)",
    )
    .execute(&db)
    .await
    .unwrap();

    assert_eq!(miscounted(&db).await.unwrap(), Miscounted { outdated_items: 1, ..Miscounted::default() });
}

#[testkit::test(Market)]
async fn withdrawn_triggers_are_none(db: PgPool) {
    applied_once(&db).await;
    let keys = triggers(&db, "us8").await.unwrap();
    let keys: Vec<_> = keys.iter().map(|key| (key.symbol.as_str(), key.rule, key.direction)).collect();
    assert_eq!(keys, [("ABC", Rule::ThirtyMinutes, Direction::Up)]);
}

#[testkit::test(Market)]
async fn committed_rows_imply_their_jobs(db: PgPool) {
    applied_once(&db).await;
    sqlx::raw_sql(
        "insert into tailcar_outbox.collection_window
                (dataset, window_start, session_date, content_digest, bar_count, artifact_key, backfilled)
         values ('us8', '2018-04-04T15:00:00Z', '2018-04-04', repeat('a', 64), 1, 'a', false),
                ('us8', '2018-04-04T15:01:00Z', '2018-04-04', repeat('a', 64), 0, null, false),
                ('us8', '2018-04-04T15:02:00Z', '2018-04-04', repeat('a', 64), 1, 'a', true)",
    )
    .execute(&db)
    .await
    .unwrap();

    let implied = implied_jobs(&db, "us8").await.unwrap();

    let price = Identity::new("price")
        .text("dataset", "us8")
        .text("window_start", "2018-04-04T15:00:00Z")
        .integer("window_generation", 1);
    let news = Identity::new("news").text("item_id", &"1".repeat(64)).text("revision", &"2".repeat(64));
    let explain = Identity::new("explain")
        .text("dataset", "us8")
        .text("symbol", "ABC")
        .text("rule", "THIRTY_MINUTES")
        .text("direction", "UP")
        .text("window_start", "2018-04-04T15:00:00Z")
        .integer("trigger_revision", 1)
        .text("cause_window_start", "2018-04-04T15:00:00Z")
        .integer("window_generation", 1);
    assert_eq!(implied, [price, news, explain].map(|identity| identity.job_id()));
}
