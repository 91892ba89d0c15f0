//! How many buffers a page reads beside a long history. Counts, never time.

use axum::body::Body;
use axum::http::Request;
use intraday::pages;
use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use tower::ServiceExt;

use crate::pipeline::Pipeline;

/// 20,000 finished jobs of each destination, and 60 days with two symbols, a text and its finding in each minute.
const HISTORY: &str = "
    set session_replication_role = replica;
    insert into tailcar_outbox.job (job_id, job_type, destination, payload)
    select encode(sha256((destination || n)::bytea), 'hex'), destination, destination, '{}'
      from generate_series(1, 20000) as n, unnest(array['news', 'price', 'explain']) as destination;
    insert into tailcar_outbox.job_success (job_id, job_type, destination, created_at, enqueued_at, finished_at, attempt_count,
                                            max_attempts, deferred_count, requeue_count, redrive_generation, workflow_generation)
    select job_id, job_type, destination, now(), now(), now(), 1, 8, 0, 0, 0, 0 from tailcar_outbox.job where created_at = now();
    insert into tailcar_outbox.collection_window (dataset, window_start, session_date, content_digest, bar_count, artifact_key)
    select 'us8', day + minute * interval '1 minute', day::date, repeat('a', 64), 2, 'x'
      from generate_series('2018-02-04 13:30Z', '2018-04-04 13:30Z', interval '1 day') as day, generate_series(0, 390) as minute;
    insert into price_bar (dataset, symbol, window_start, open, high, low, close, volume)
    select dataset, symbol, window_start, 10, 11, 9, 10, 1
      from tailcar_outbox.collection_window, unnest(array['AAPL', 'AMD']) as symbol;
    insert into news_revision (item_id, revision, dataset, feed, title, published_at, artifact_key, artifact_offset, artifact_length)
    select id, id, dataset, 'news/a', 'Apple', window_start, 'x', 0, 1
      from tailcar_outbox.collection_window, encode(sha256(window_start::text::bytea), 'hex') as id;
    insert into news_item select item_id, revision, sequence, title, link, published_at from news_revision;
    insert into news_finding select item_id, revision, 0, 0, 'AAPL', 'EARNINGS', 1, 'Apple' from news_revision;
    insert into mention_bucket select 'AAPL', date_trunc('hour', published_at), count(*) from news_item group by 2;
    reset session_replication_role;
    vacuum analyze";

async fn buffers(db: &PgPool, pattern: &str) -> i64 {
    let tables = sqlx::query_scalar("select relname::text from pg_stat_user_tables where relname ~ $1");
    let tables: Vec<String> = tables.bind(pattern).fetch_all(db).await.unwrap();
    testkit::outbox::buffers(db, &tables.iter().map(String::as_str).collect::<Vec<_>>()).await.unwrap()
}

#[testkit::test(Market)]
async fn no_page_reads_finished_jobs_or_other_days(db: PgPool) {
    let mut one = db.acquire().await.unwrap();
    for statement in HISTORY.split(';') {
        sqlx::query(statement).execute(&mut *one).await.unwrap();
    }
    // One connection, so that its own statistics count everything.
    let db =
        PgPoolOptions::new().max_connections(1).connect_with((*db.connect_options()).clone()).await.unwrap();
    let pipeline = Pipeline::new(db.clone());
    let router = tailcar::api::router(pages::routes(pipeline.config), db.clone());
    let span = "dataset=us8&from=2018-04-04T13:30:00Z&to=2018-04-04T20:01:00Z&symbol=AAPL";
    let lists = ["bars", "triggers", "news", "mentions"].map(|list| format!("/v1/{list}?{span}"));
    for address in lists.into_iter().chain(["/day/us8/2018-04-04/AAPL".to_owned(), "/".to_owned()]) {
        sqlx::query("begin").execute(&db).await.unwrap();
        let before = (buffers(&db, "^job$").await, buffers(&db, ".").await);
        let answer =
            router.clone().oneshot(Request::get(&address).body(Body::empty()).unwrap()).await.unwrap();
        let (jobs, all) = (buffers(&db, "^job$").await - before.0, buffers(&db, ".").await - before.1);
        sqlx::query("commit").execute(&db).await.unwrap();

        assert!(answer.status().is_success(), "{address}: {answer:?}");
        // Planning reads some too. The history has over a thousand.
        assert!(jobs <= 50, "{address} reads {jobs} buffers of jobs");
        // A day has 391 minutes, each with a window, a text and up to five bars in their own places.
        assert!(all <= 391 * 25, "{address} reads {all} buffers");
    }
}
