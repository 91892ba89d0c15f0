//! News jobs: an item counts once, by the newest revision that was read.

use std::collections::HashMap;

use futures::future::join_all;
use intraday::news::NewsHandler;
use serde_json::{Value, json};
use sqlx::PgPool;
use tailcar::JobId;
use testkit::HandlerKit;

use crate::pipeline::{Pipeline, at};

const MENTIONS: &str =
    "select jsonb_build_array(symbol, to_char(bucket_start at time zone 'UTC', 'HH24'), mentions)
                          from mention_bucket where mentions > 0 order by symbol, bucket_start";
const HEADS: &str = "select to_jsonb(title) from news_item order by title";
const FINDINGS: &str = "select jsonb_build_array(symbol, event_kind, confidence::text, matched)
                          from news_finding order by symbol, event_kind, revision";

#[testkit::test(Market)]
async fn item_is_read_into_segments_findings_and_buckets(db: PgPool) {
    let pipeline = Pipeline::new(db);
    pipeline.publish("1", "Apple and Intel agree to a merger", at(0)).await;
    pipeline.publish("2", "Apple raises its guidance", at(10)).await;

    pipeline.deliver_all("news").await;

    assert_eq!(
        pipeline.rows(FINDINGS).await,
        [
            json!(["AAPL", "GUIDANCE", "0.8", "Apple, guidance"]),
            json!(["AAPL", "MERGER", "0.8", "Apple, merger"]),
            json!(["INTC", "MERGER", "0.8", "Intel, merger"]),
        ]
    );
    assert_eq!(pipeline.rows(MENTIONS).await, [json!(["AAPL", "13", 2]), json!(["INTC", "13", 1])]);
}

#[testkit::test(Market)]
async fn edit_counts_instead_of_the_text_before_and_redelivery_changes_nothing(db: PgPool) {
    let pipeline = Pipeline::new(db);
    pipeline.publish("1", "Apple sues Intel", at(0)).await;
    pipeline.deliver_all("news").await;
    pipeline.publish("1", "Apple sues Microsoft", at(60)).await;

    for _ in 0..3 {
        pipeline.deliver_all("news").await;
    }

    assert_eq!(pipeline.rows(MENTIONS).await, [json!(["AAPL", "14", 1]), json!(["MSFT", "14", 1])]);
    assert_eq!(pipeline.rows(HEADS).await, [json!("Apple sues Microsoft")]);
}

#[testkit::test(Market)]
async fn older_text_that_is_read_late_does_not_count(db: PgPool) {
    let pipeline = Pipeline::new(db);
    pipeline.publish("1", "Apple sues Intel", at(0)).await;
    pipeline.publish("1", "Apple sues Microsoft", at(0)).await;
    let mut messages = pipeline.messages("news").await;
    messages.reverse();

    pipeline.deliver("news", &messages).await;

    assert_eq!(pipeline.rows(MENTIONS).await, [json!(["AAPL", "13", 1]), json!(["MSFT", "13", 1])]);
    assert_eq!(pipeline.rows(HEADS).await, [json!("Apple sues Microsoft")]);
    assert_eq!(pipeline.rows(FINDINGS).await.len(), 4);
}

#[testkit::test(Market)]
async fn revision_whose_job_came_again_after_its_row_was_purged_counts_once(db: PgPool) {
    let pipeline = Pipeline::new(db);
    pipeline.publish("1", "Apple sues Intel", at(0)).await;
    pipeline.deliver_all("news").await;
    pipeline.forget_successes().await;

    pipeline.deliver_all("news").await;

    assert_eq!(pipeline.jobs("news").await, [("SUCCEEDED".to_owned(), 1)]);
    assert_eq!(pipeline.rows(MENTIONS).await, [json!(["AAPL", "13", 1]), json!(["INTC", "13", 1])]);
}

#[testkit::test(Market)]
async fn many_readers_of_many_items_lose_no_count(db: PgPool) {
    let pipeline = Pipeline::new(db);
    for item in 0..12 {
        pipeline.publish(&item.to_string(), "Apple, Intel and Tesla launch a product", at(0)).await;
        pipeline.publish(&item.to_string(), "Apple and Intel launch a product", at(0)).await;
    }
    let messages = pipeline.messages("news").await;
    let (left, right): (Vec<_>, Vec<_>) = messages.into_iter().enumerate().partition(|(at, _)| at % 2 == 0);
    let bodies = |side: Vec<(usize, String)>| side.into_iter().map(|(_, body)| body).collect::<Vec<_>>();

    let (left, right) = (bodies(left), bodies(right));
    tokio::join!(pipeline.deliver("news", &left), pipeline.deliver("news", &right));
    while pipeline.jobs("news").await != [("SUCCEEDED".to_owned(), 24)] {
        // A deadlock only causes a retry; the counts must still be right.
        pipeline.pass_time().await;
        pipeline.deliver_all("news").await;
    }

    assert_eq!(pipeline.rows(MENTIONS).await, [json!(["AAPL", "13", 12]), json!(["INTC", "13", 12])]);
}

#[testkit::test(Market)]
async fn missing_document_ends_the_job_until_it_is_restored_and_one_out_of_reach_is_waited_for(db: PgPool) {
    let mut pipeline = Pipeline::new(db);
    pipeline.publish("1", "Apple sues Intel", at(0)).await;
    pipeline.shelf.unavailable = true;
    pipeline.deliver_all("news").await;
    assert_eq!(pipeline.jobs("news").await, [("RETRY".to_owned(), 1)]);

    pipeline.shelf.unavailable = false;
    let backup = pipeline.swap_documents(HashMap::new());
    pipeline.pass_time().await;
    pipeline.deliver_all("news").await;

    assert_eq!(pipeline.jobs("news").await, [("ARTIFACT_MISSING".to_owned(), 1)]);
    assert_eq!(pipeline.rows(FINDINGS).await, Vec::<Value>::new());

    let damaged = backup.keys().map(|key| (key.clone(), b"{".to_vec())).collect();
    for (restored, end) in [(damaged, "BAD_DOCUMENT"), (backup, "SUCCEEDED")] {
        pipeline.swap_documents(restored);
        assert!(pipeline.act_on_dead("redrive").await.contains("earlier version and redrive"));
        pipeline.deliver_all("news").await;
        assert_eq!(pipeline.jobs("news").await, [(end.to_owned(), 1)]);
    }
    assert_eq!(pipeline.rows(MENTIONS).await, [json!(["AAPL", "13", 1]), json!(["INTC", "13", 1])]);
}

#[testkit::test(Market)]
async fn job_without_its_revision_or_window_is_dead_until_it_is_dismissed(db: PgPool) {
    let pipeline = Pipeline::new(db.clone());
    pipeline.publish("1", "Apple sues Intel", at(0)).await;
    let damage = "delete from news_revision; select tailcar_outbox.tailcar_enqueue_job('price', destination => 'price')";
    sqlx::raw_sql(damage).execute(&db).await.unwrap();

    for (destination, reason) in [("news", "UNKNOWN_REVISION"), ("price", "NO_WINDOW")] {
        pipeline.deliver_all(destination).await;

        assert_eq!(pipeline.jobs(destination).await, [(reason.to_owned(), 1)]);
        assert!(pipeline.act_on_dead("dismiss").await.contains("dismiss"));
    }
}

mod long {
    use super::*;

    #[testkit::test(Market)]
    async fn five_consumers_read_400_headlines_about_five_companies_without_a_deadlock(db: PgPool) {
        let pipeline = Pipeline::new(db.clone());
        let companies = ["Apple", "Intel", "Microsoft", "Tesla", "AMD"];
        for (number, company) in (0..400).zip(companies.iter().cycle()) {
            let title = format!("{company} raises its guidance, part {number}");
            pipeline.publish(&number.to_string(), &title, at(0)).await;
        }
        // A sequence is not rolled back, so it also counts the work of transactions that lost a deadlock.
        sqlx::query("alter table news_segment add written serial").execute(&db).await.unwrap();
        let jobs: Vec<String> =
            sqlx::query_scalar("select job_id from tailcar_outbox.job").fetch_all(&db).await.unwrap();
        let jobs: Vec<JobId> = jobs.into_iter().map(|id| id.try_into().unwrap()).collect();

        join_all(jobs.chunks(80).map(async |share| {
            let handler = NewsHandler::new(pipeline.config.clone(), pipeline.shelf.clone(), None);
            let consumer = HandlerKit::beside(db.clone(), handler);
            for batch in share.chunks(10) {
                consumer.deliver_batch(batch).await;
            }
        }))
        .await;

        assert_eq!(pipeline.jobs("news").await, [("SUCCEEDED".to_owned(), 400)]);
        assert_eq!(pipeline.rows("select to_jsonb(max(written)) from news_segment").await, [400]);
        assert_eq!(pipeline.rows("select to_jsonb(sum(mentions)) from mention_bucket").await, [400]);
    }
}
