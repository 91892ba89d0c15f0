//! Price jobs: the triggers depend only on the bars.

use std::collections::{BTreeMap, BTreeSet};

use intraday::price::triggers::{Close, Closes, TriggerKey, scan};
use serde_json::json;
use sqlx::PgPool;

use crate::pipeline::{DATASET, Pipeline, at};

const TRIGGERS: &str = "select jsonb_build_object('symbol', symbol, 'rule', rule, 'direction', direction,
                               'minute', extract(epoch from window_start - '2018-04-04T13:30:00Z')::int / 60,
                               'revision', revision, 'withdrawn', withdrawn_at is not null)
                          from price_trigger order by symbol, rule, direction, window_start";
const EXPLAINED: &str =
    "select to_jsonb(trigger_revision) from explanation order by symbol, rule, direction, window_start";

/// Symbols whose prices jump enough to trigger both rules in both directions.
fn jumpy_closes(seed: u64, minutes: i64) -> Vec<(i64, Vec<(&'static str, String)>)> {
    let mut random = fastrand::Rng::with_seed(seed);
    let mut prices = [("AAPL", 10_000_i64), ("AMD", 10_000), ("TSLA", 10_000)];
    let minute = |minute| {
        let mut closes = Vec::new();
        for (symbol, price) in &mut prices {
            *price += random.i64(-60..=60);
            if random.u8(..) > 40 {
                closes.push((*symbol, format!("{}.{:02}", *price / 100, *price % 100)));
            }
        }
        (minute, closes)
    };
    (0..minutes).map(minute).collect()
}

fn as_texts<'a>(closes: &'a [(&'static str, String)]) -> Vec<(&'a str, &'a str)> {
    closes.iter().map(|(symbol, close)| (*symbol, close.as_str())).collect()
}

/// AAPL rises by 2 % until minute 30, whose job writes the trigger.
async fn trigger_at_30(pipeline: &Pipeline) {
    pipeline.collect(0, &[("AAPL", "100")]).await;
    pipeline.deliver_all("price").await;
    pipeline.collect(30, &[("AAPL", "102")]).await;
    pipeline.deliver_all("price").await;
}

async fn standing(pipeline: &Pipeline) -> BTreeSet<String> {
    let live = "select jsonb_build_array(symbol, rule, direction, window_start, reference_close, close)
                  from price_trigger where withdrawn_at is null";
    pipeline.rows(live).await.iter().map(ToString::to_string).collect()
}

/// The triggers computed from all bars at once.
async fn full_computation(pipeline: &Pipeline) -> BTreeSet<TriggerKey> {
    let rows = sqlx::query_as::<_, (String, chrono::DateTime<chrono::Utc>, rust_decimal::Decimal)>(
        "select symbol, window_start, close from price_bar order by symbol, window_start",
    );
    let mut closes = Closes::new();
    for (symbol, at, price) in rows.fetch_all(&pipeline.db).await.unwrap() {
        closes.entry(symbol).or_default().push(Close { at, session: at.date_naive(), price });
    }
    scan::triggers(&closes, pipeline.config.dataset(DATASET).unwrap()).into_keys().collect()
}

/// Collects every minute in a shuffled order, some twice with other prices first. The jobs run in another
/// order, each delivered twice.
async fn in_disorder(db: PgPool, seed: u64) -> Pipeline {
    let pipeline = Pipeline::new(db);
    let mut random = fastrand::Rng::with_seed(seed);
    let mut minutes = jumpy_closes(7, 200);
    random.shuffle(&mut minutes);
    for (minute, closes) in &minutes {
        if random.u8(..) > 220 {
            pipeline.collect(*minute, &[("AAPL", "104.00"), ("TSLA", "96.00")]).await;
        }
        pipeline.collect(*minute, &as_texts(closes)).await;
        if random.u8(..) > 230 {
            let mut messages = pipeline.messages("price").await;
            random.shuffle(&mut messages);
            pipeline.deliver("price", &messages[..messages.len() / 2]).await;
        }
    }
    for _ in 0..2 {
        let mut messages = pipeline.messages("price").await;
        random.shuffle(&mut messages);
        pipeline.deliver("price", &messages).await;
        pipeline.deliver_all("explain").await;
    }
    pipeline
}

#[testkit::test(Market)]
async fn correction_withdraws_a_trigger_with_its_explanation_and_brings_it_back(db: PgPool) {
    let pipeline = Pipeline::new(db);
    let row = |revision, withdrawn| {
        json!({"symbol": "AAPL", "rule": "THIRTY_MINUTES", "direction": "UP", "minute": 30,
               "revision": revision, "withdrawn": withdrawn})
    };
    trigger_at_30(&pipeline).await;
    pipeline.deliver_all("explain").await;
    assert_eq!(pipeline.rows(TRIGGERS).await, [row(1, false)]);
    assert_eq!(pipeline.rows(EXPLAINED).await, [json!(1)]);

    pipeline.collect(30, &[("AAPL", "100.5")]).await;
    pipeline.deliver_all("price").await;
    assert_eq!(pipeline.rows(TRIGGERS).await, [row(1, true)]);
    assert_eq!(pipeline.rows(EXPLAINED).await, Vec::<serde_json::Value>::new());

    pipeline.collect(30, &[("AAPL", "102")]).await;
    pipeline.deliver_all("price").await;
    pipeline.deliver_all("explain").await;
    assert_eq!(pipeline.rows(TRIGGERS).await, [row(2, false)]);
    assert_eq!(pipeline.rows(EXPLAINED).await, [json!(2)]);
}

#[testkit::test(Market)]
async fn minute_that_loses_its_bars_loses_its_trigger(db: PgPool) {
    let pipeline = Pipeline::new(db);
    trigger_at_30(&pipeline).await;

    pipeline.collect(30, &[]).await;
    pipeline.deliver_all("price").await;

    assert_eq!(pipeline.rows(TRIGGERS).await[0]["withdrawn"], true);
}

#[testkit::test(Market)]
async fn correction_that_keeps_a_trigger_leaves_its_explain_job_alone(db: PgPool) {
    let pipeline = Pipeline::new(db);
    trigger_at_30(&pipeline).await;

    pipeline.collect(30, &[("AAPL", "102"), ("AMD", "10")]).await;
    pipeline.deliver_all("explain").await;
    pipeline.deliver_all("price").await;
    pipeline.deliver_all("explain").await;

    assert_eq!(pipeline.jobs("explain").await, [("SUCCEEDED".to_owned(), 1)]);
    assert_eq!(pipeline.rows(EXPLAINED).await, [json!(1)]);
}

#[testkit::test(Market)]
async fn explain_job_of_a_replaced_trigger_is_stale_and_the_newer_one_explains(db: PgPool) {
    let pipeline = Pipeline::new(db);
    trigger_at_30(&pipeline).await;

    // Changes the reference, not the window that caused the trigger.
    pipeline.collect(0, &[("AAPL", "100.2")]).await;
    pipeline.deliver_all("price").await;
    pipeline.deliver_all("explain").await;

    assert_eq!(pipeline.jobs("explain").await, [("STALE".to_owned(), 1), ("SUCCEEDED".to_owned(), 1)]);
    assert_eq!(pipeline.rows(EXPLAINED).await, [json!(2)]);
}

#[testkit::test(Market)]
async fn backfilled_window_takes_no_part(db: PgPool) {
    let pipeline = Pipeline::new(db);
    pipeline.backfill(0, &[("AAPL", "100")]).await;
    pipeline.backfill(30, &[("AAPL", "102")]).await;
    pipeline.collect(32, &[("AAPL", "105")]).await;
    pipeline.deliver_all("price").await;

    assert_eq!(pipeline.rows(TRIGGERS).await, Vec::<serde_json::Value>::new());
    assert_eq!(pipeline.messages("explain").await, Vec::<String>::new());
}

#[testkit::test(Market)]
async fn consumer_with_an_older_configuration_leaves_the_jobs_of_a_new_dataset_to_a_newer_one(db: PgPool) {
    let mut pipeline = Pipeline::new(db);
    let newer = pipeline.config.clone();
    pipeline.publish("news", "Apple raises its guidance", at(0)).await;
    pipeline.collect(0, &[("AAPL", "100")]).await;
    pipeline.collect(30, &[("AAPL", "102")]).await;
    for destination in ["news", "price", "explain"] {
        let mut older = newer.clone();
        older.datasets.clear();
        pipeline.config = older;
        pipeline.deliver_all(destination).await;
        let count = i64::try_from(pipeline.messages(destination).await.len()).unwrap();
        assert_eq!(pipeline.jobs(destination).await, [("RETRY".to_owned(), count)]);

        pipeline.config = newer.clone();
        pipeline.pass_time().await;
        pipeline.deliver_all(destination).await;
        assert_eq!(pipeline.jobs(destination).await, [("SUCCEEDED".to_owned(), count)]);
    }
}

mod long {
    use super::*;

    #[testkit::test(Market)]
    async fn disorder_ends_in_the_full_computation_with_one_explanation_each(db: PgPool) {
        let pipeline = in_disorder(db, 1).await;

        let expected = full_computation(&pipeline).await;
        let standing = standing(&pipeline).await;
        assert!(expected.len() > 10, "{} triggers prove little", expected.len());
        assert_eq!(standing.len(), expected.len());
        for key in expected {
            let prefix = json!([key.symbol, key.rule, key.direction]).to_string();
            let prefix = prefix.trim_end_matches(']');
            let minute = key.at.format("%Y-%m-%dT%H:%M").to_string();
            let found = |row: &&String| row.starts_with(prefix) && row.contains(&minute);
            assert!(standing.iter().any(|row| found(&row)), "{key:?}");
        }
        let unmatched = "select to_jsonb(count(*))
                           from price_trigger t
                           full join explanation e using (dataset, symbol, rule, direction, window_start)
                          where (t.withdrawn_at is null) is distinct from (e.trigger_revision is not null)
                             or e.trigger_revision <> t.revision";
        assert_eq!(pipeline.rows(unmatched).await, [json!(0)]);
    }

    #[testkit::test(Market)]
    async fn every_order_ends_in_the_same_rows(db: PgPool) {
        let first = in_disorder(db, 2).await;
        let rows = standing(&first).await;
        first.clear().await;

        let second = in_disorder(first.db, 3).await;
        assert_eq!(standing(&second).await, rows);
    }

    #[testkit::test(Market)]
    async fn job_that_waits_too_long_for_its_session_comes_back_without_an_attempt(db: PgPool) {
        let pipeline = Pipeline::new(testkit::pools::crowd(&db, 4).await);
        pipeline.collect(0, &[("AAPL", "100")]).await;
        pipeline.deliver_all("price").await;
        pipeline.collect(1, &[("AAPL", "100")]).await;
        let mut other = pipeline.db.begin().await.unwrap();
        sqlx::query("select from trading_session for update").execute(&mut *other).await.unwrap();

        pipeline.deliver_all("price").await;

        let waiting = "select jsonb_build_array(status, attempt_count, blocked_count) from tailcar_outbox.tailcar_job_detail where finished_at is null";
        assert_eq!(pipeline.rows(waiting).await, [json!(["RETRY", 0, 1])]);
        other.rollback().await.unwrap();
        pipeline.pass_time().await;
        pipeline.deliver_all("price").await;
        assert_eq!(pipeline.jobs("price").await, [("SUCCEEDED".to_owned(), 2)]);
    }
}

/// A real day: `TAILCAR_SAMPLE_BARS` names the file `us8_2018-04-04_long_naive_et.csv`. Collects its
/// minutes and runs its jobs in shuffled orders.
#[testkit::test(Market)]
#[ignore = "needs real market data: make test-samples"]
async fn real_day_in_disorder_has_the_known_triggers(db: PgPool) {
    let path = std::env::var_os("TAILCAR_SAMPLE_BARS").expect("run it with `make test-samples`");
    let pipeline = Pipeline::new(db);
    let mut random = fastrand::Rng::with_seed(4);
    let mut minutes: Vec<_> = read_minutes(&std::fs::read_to_string(path).unwrap()).into_iter().collect();
    random.shuffle(&mut minutes);
    for (minute, closes) in &minutes {
        let closes: Vec<_> = closes.iter().map(|(symbol, close)| (symbol.as_str(), close.as_str())).collect();
        pipeline.collect(*minute, &closes).await;
    }
    let mut messages = pipeline.messages("price").await;
    random.shuffle(&mut messages);
    pipeline.deliver("price", &messages).await;

    let counts = "select jsonb_build_array(rule, symbol, count(*))
                    from price_trigger where withdrawn_at is null group by rule, symbol order by rule, symbol";
    let symbols = ["AAPL", "AMD", "AMZN", "INTC", "MSFT", "NVDA", "SNAP", "TSLA"];
    let of = |rule, counts: [i32; 8]| {
        symbols.into_iter().zip(counts).map(move |(symbol, count)| json!([rule, symbol, count]))
    };
    let expected =
        of("SESSION_OPEN", [1, 1, 1, 1, 1, 1, 2, 1]).chain(of("THIRTY_MINUTES", [1, 5, 4, 3, 4, 5, 3, 6]));
    assert_eq!(pipeline.rows(counts).await, expected.collect::<Vec<_>>());
}

/// The minutes after 09:30 of a file with the columns `timestamp,symbol,open,high,low,close,volume`.
fn read_minutes(csv: &str) -> BTreeMap<i64, Vec<(String, String)>> {
    let mut minutes = BTreeMap::<_, Vec<_>>::new();
    for row in csv.lines().skip(1) {
        let columns: Vec<&str> = row.split(',').collect();
        let time: Vec<i64> = columns[0][11..16].split(':').map(|part| part.parse().unwrap()).collect();
        let minute = time[0] * 60 + time[1] - 570;
        minutes.entry(minute).or_default().push((columns[1].to_owned(), columns[5].to_owned()));
    }
    minutes
}

#[testkit::test(Market)]
async fn likely_split_is_marked_and_withdrawn_once_it_is_declared(db: PgPool) {
    let mut pipeline = Pipeline::shipped(db);
    for (minute, close) in [(0, "25.1"), (1, "25"), (-1_050, "100")] {
        pipeline.collect(minute, &[("AAPL", close)]).await;
        pipeline.settle().await;
    }
    let texts = pipeline.rows("select to_jsonb(body) from explanation").await;
    assert!(texts[0].as_str().unwrap().contains("may be a 4:1 split"), "{texts:?}");

    pipeline.config.datasets[0].triggers.splits.insert(("AAPL".to_owned(), at(0).date_naive()), 4.into());
    pipeline.collect(2, &[("AAPL", "25")]).await;
    pipeline.settle().await;

    assert_eq!(standing(&pipeline).await, BTreeSet::new());
}

#[testkit::test(Market)]
async fn old_checkpoint_is_removed_and_its_session_can_still_be_corrected(db: PgPool) {
    let pipeline = Pipeline::new(db);
    trigger_at_30(&pipeline).await;
    pipeline.collect(7 * 24 * 60, &[("AAPL", "100")]).await;
    pipeline.settle().await;
    assert_eq!(
        pipeline.rows("select to_jsonb(session_date) from price_checkpoint_window").await,
        ["2018-04-11"]
    );

    pipeline.collect(0, &[("AAPL", "102")]).await;
    pipeline.settle().await;

    assert_eq!(standing(&pipeline).await, BTreeSet::new());
}

#[testkit::test(Market)]
async fn job_whose_bars_are_corrected_while_it_reads_comes_back_without_an_attempt(db: PgPool) {
    let pipeline = Pipeline::new(db);
    pipeline.collect(0, &[("AAPL", "100")]).await;
    pipeline.collect(30, &[("AAPL", "102")]).await;
    let newest = &pipeline.messages("price").await[1..];
    let mut obstacle = pipeline.db.begin().await.unwrap();
    sqlx::query("lock price_checkpoint").execute(&mut *obstacle).await.unwrap();

    tokio::join!(pipeline.deliver("price", newest), async {
        pipeline.until_somebody_waits_for_a_lock().await;
        pipeline.collect(0, &[("AAPL", "102")]).await;
        obstacle.rollback().await.unwrap();
    });

    assert_eq!(
        pipeline.rows("select to_jsonb(attempt_count) from tailcar_outbox.jobs where status = 'RETRY'").await,
        [0]
    );
}

#[testkit::test(Market, medium)]
async fn gap_after_a_halt_is_measured_from_the_last_price_even_if_that_comes_late(db: PgPool) {
    let pipeline = Pipeline::shipped(db);
    for minute in -1_165..-1_050 {
        pipeline.collect(minute, &[("AMD", "10")]).await;
    }
    for minute in [0, 1] {
        pipeline.collect(minute, &[("AAPL", "60"), ("AMD", "10")]).await;
    }
    pipeline.settle().await;

    for (price, expected) in [("100", "fell 40 %"), ("75", "fell 20 %")] {
        pipeline.collect(-1_200, &[("AAPL", price)]).await;
        pipeline.settle().await;

        let texts = pipeline.rows("select to_jsonb(body) from explanation").await;
        let expected = format!("AAPL {expected} since the last price of 2018-04-03");
        assert!(texts.iter().any(|text| text.to_string().contains(&expected)), "{texts:?}");
    }
    assert!(crate::pages::get(&pipeline, "/day/us8/2018-04-04/AAPL").await.1.contains("Previous close"));
}
