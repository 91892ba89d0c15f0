//! How the work of the jobs grows with the symbols and the headlines. Counts, never time.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use intraday::config::Instrument;
use serde_json::json;
use sqlx::PgPool;

use crate::choice::{causes, choosing, judge};
use crate::notify::found_after;
use crate::pipeline::{Pipeline, at};
use crate::probe::{Probe, Reads};

struct Market {
    pipeline: Pipeline,
    symbols: Vec<String>,
}

impl Market {
    fn new(mut pipeline: Pipeline, size: i64) -> Self {
        let symbols: Vec<_> = (0..size).map(|number| format!("S{number:04}")).collect();
        let instrument = |symbol: &String| Instrument {
            symbol: symbol.clone(),
            names: vec![format!("Firm{symbol}")],
            is_listed: false,
        };
        pipeline.config.datasets[0].instruments = symbols.iter().map(instrument).collect();
        Self { pipeline, symbols }
    }

    /// The first symbol has the price `first`, all others `price`.
    async fn collect(&self, minutes: Range<i64>, first: &str, price: &str) {
        let mut closes: Vec<_> = self.symbols.iter().map(|symbol| (symbol.as_str(), price)).collect();
        closes[0].1 = first;
        for minute in minutes {
            self.pipeline.collect(minute, &closes).await;
        }
    }

    /// Runs all jobs, and returns how many bars and rows they read.
    async fn work(&self) -> (i64, i64) {
        let reads = Arc::new(Reads::default());
        self.pipeline.probed(Probe::Count(Arc::clone(&reads))).settle().await;
        (reads.bars.load(Relaxed), reads.rows.load(Relaxed))
    }
}

/// The rows that a quiet minute, a correction, and a fall of all with news about a tenth cost; then the bytes stored.
async fn costs(pipeline: &Pipeline, size: i64) -> [i64; 4] {
    pipeline.clear().await;
    let market = Market::new(pipeline.clone(), size);
    market.collect(0..60, "100", "100").await;
    market.work().await;

    market.collect(60..61, "100", "100").await;
    let (bars, quiet) = market.work().await;
    assert!((size..=4 * size).contains(&bars), "a quiet minute of {size} symbols reads {bars} bars");

    market.collect(20..21, "100.1", "100").await;
    let (bars, correction) = market.work().await;
    assert!(bars <= 4 * size, "one corrected close of {size} reads {bars} bars");

    market.collect(61..63, "90", "97").await;
    let (_, fall) = market.work().await;
    for symbol in market.symbols.iter().step_by(10) {
        pipeline.publish(symbol, &format!("Firm{symbol} cuts its guidance"), at(62)).await;
    }
    let (_, news) = market.work().await;

    let sizes = "select max(octet_length(body)), sum(octet_length(body || evidence)), bool_or(verdict = 'NEWS') from explanation";
    let (longest, bytes, has_news): (i32, i64, bool) =
        sqlx::query_as(sizes).fetch_one(&pipeline.db).await.unwrap();
    assert!(longest <= 2_000 && has_news);
    [quiet, correction, fall + news, bytes]
}

#[testkit::test(Market)]
async fn ten_times_the_symbols_cost_the_jobs_at_most_twelve_times_as_much(db: PgPool) {
    for (pipeline, explanations) in [(Pipeline::new(db.clone()), 401), (Pipeline::shipped(db), 2)] {
        let (few, many) = (costs(&pipeline, 40).await, costs(&pipeline, 400).await);

        assert!(few.iter().zip(many).all(|(few, many)| many <= 12 * few), "{few:?} and {many:?}");
        assert_eq!(pipeline.rows("select to_jsonb(count(*)) from explanation").await, [json!(explanations)]);
    }
}

#[testkit::test(Market)]
async fn long_backlog_is_left_to_a_follow_up_job_which_withdraws_nothing_meanwhile(db: PgPool) {
    let market = Market::new(Pipeline::new(db.clone()), 1);
    market.collect(0..30, "100", "100").await;
    market.collect(30..31, "102", "102").await;
    market.work().await;
    let forget =
        "delete from price_checkpoint; update tailcar_outbox.collection_window set bar_count = 20000";
    sqlx::raw_sql(forget).execute(&db).await.unwrap();

    market.collect(31..32, "98", "98").await;
    market.work().await;

    assert_eq!(market.pipeline.jobs("price").await, [("SUCCEEDED".to_owned(), 32 + 2)]);
    let revisions = "select to_jsonb(revision) from price_trigger where withdrawn_at is null";
    assert_eq!(market.pipeline.rows(revisions).await, [json!(1), json!(1)]);
}

/// Next to 40,000 windows, only those of one day are read.
#[testkit::test(Market)]
async fn price_job_costs_the_same_whatever_the_history(db: PgPool) {
    let history = "
        insert into tailcar_outbox.collection_window (dataset, window_start, session_date, content_digest, bar_count)
        select 'us8', start, start::date, repeat('0', 64), 0
          from generate_series('2018-01-01 00:00Z'::timestamptz, '2018-01-28', '1 minute') as start;
        analyze collection_window";
    sqlx::raw_sql(history).execute(&db).await.unwrap();
    let market = Market::new(Pipeline::shipped(db), 1);
    market.collect(0..1, "100", "100").await;

    let (_, rows) = market.work().await;

    assert!(rows < 200, "{rows} rows");
}

/// The rows that a catch-up's jobs read for so many `headlines` about a move, four a second. The last is its cause.
async fn cost_of_catch_up(mut pipeline: Pipeline, headlines: i32) -> i64 {
    const CAUSE: &str = "Apple raises its guidance";
    pipeline.clear().await;
    found_after(&mut pipeline, 1).await;
    pipeline.settle().await;
    sqlx::query("update price_trigger set created_at = now()").execute(&pipeline.db).await.unwrap();
    let reads = Arc::new(Reads::default());
    let probed = pipeline.probed(Probe::Count(Arc::clone(&reads)));
    let bulk = r#"update tailcar_outbox.job set payload = payload || '{"is_bulk": true}'
                   where job_id in (select job_id from tailcar_outbox.outbox where job_type = 'news')"#;
    // An interval has ended when the next has a job.
    let ended = "update tailcar_outbox.outbox set enqueued_at = now(), next_attempt_at = now()
                  where job_type = 'explain'
                    and ($1 or created_at < (select max(created_at) from tailcar_outbox.job where job_type = 'explain'))";
    let due = "select to_jsonb(tailcar_outbox.tailcar_message(1, job_type, job_id, redrive_generation)) from tailcar_outbox.outbox
                where job_type = 'explain' and enqueued_at <= now()";

    for number in 1..=headlines {
        let is_last = number == headlines;
        let title = if is_last { CAUSE.to_owned() } else { format!("Is $AAPL a buy, part {number}") };
        pipeline.publish(&title, &title, at(20)).await;
        sqlx::query(bulk).execute(&pipeline.db).await.unwrap();
        let age = sqlx::query(
            "update price_trigger set created_at = least(created_at, now() - $1 * interval '250 ms')",
        );
        age.bind(number).execute(&pipeline.db).await.unwrap();
        probed.deliver("news", &pipeline.waiting("news").await).await;
        sqlx::query(ended).bind(is_last).execute(&pipeline.db).await.unwrap();
        let due = pipeline.rows(due).await;
        let bodies: Vec<_> = due.iter().map(|body| body.as_str().unwrap().to_owned()).collect();
        probed.deliver("explain", &bodies).await;
    }

    let jobs = pipeline.jobs("explain").await;
    assert_eq!(causes(&pipeline).await, [CAUSE], "{jobs:?}");
    reads.rows.load(Relaxed)
}

#[testkit::test(Market)]
async fn cost_of_a_catch_up_grows_with_its_headlines_and_not_with_their_square(db: PgPool) {
    // Tables of this size are scanned or not, by whether they have been analysed yet.
    let options = db.connect_options().as_ref().clone().options([("enable_seqscan", "off"), ("jit", "off")]);
    let db = PgPool::connect_with(options).await.unwrap();
    let model = judge(|_| 0);
    for pipeline in [Pipeline::new(db.clone()), choosing(Pipeline::new(db.clone()), model.wait(), "")] {
        let few = Box::pin(cost_of_catch_up(pipeline.clone(), 20)).await;
        let many = Box::pin(cost_of_catch_up(pipeline, 200)).await;

        // Tenfold, or somewhat more by where in its interval a catch-up ends. The square would be a hundredfold.
        assert!(many <= 30 * few, "{few} and {many} rows");
    }
    db.close().await;
}
