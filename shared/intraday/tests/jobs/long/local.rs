//! A watch list in one process, against a provider on loopback that answers like Yahoo.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::{Path, Query};
use axum::routing::get;
use axum::{Json, Router};
use chrono::{DateTime, NaiveTime, TimeDelta, Utc};
use intraday::config::Config;
use intraday::local::{Market, configuration};
use serde_json::json;
use sqlx::PgPool;
use testkit::http::Server;
use tokio::net::TcpListener;

/// The newest session has ten minutes and opened at least two hours ago, so the schedule alone would not reach it.
fn open() -> DateTime<Utc> {
    (Utc::now() - TimeDelta::hours(14)).date_naive().and_time(NaiveTime::MIN).and_utc() + TimeDelta::hours(12)
}

/// ACME opens the newest session 8 % higher. The provider has no name for the other symbol.
async fn provider(open: DateTime<Utc>) -> String {
    let chart = async move |Path(symbol): Path<String>, Query(span): Query<HashMap<String, i64>>| {
        let times: Vec<i64> = (span["from"]..span["to"])
            .filter(|at| (43_200..43_800).contains(&(at % 86_400)))
            .step_by(60)
            .collect();
        let is_acme = symbol == "ACME";
        let prices: Vec<u32> =
            times.iter().map(|at| if is_acme && *at >= open.timestamp() { 108 } else { 100 }).collect();
        let quote = json!({"open": prices, "high": prices, "low": prices, "close": prices, "volume": prices});
        let meta = json!({"symbol": symbol, "longName": is_acme.then_some("Ostermark Robotics, Inc.")});
        Json(
            json!({"chart": {"result": [{"meta": meta, "timestamp": times, "indicators": {"quote": [quote]}}]}}),
        )
    };
    let item = json!({"uuid": "1", "title": "Ostermark Robotics jumps on a harbour order from Tallin Docks", "providerPublishTime": open.timestamp(),
                      "relatedTickers": ["ACME", "OTHER"]});
    let router = Router::new()
        .route("/chart/{symbol}", get(chart))
        .route("/news", get(async move || Json(json!({"news": [item]}))));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, router).into_future());
    address
}

fn config(provider: &str, open: DateTime<Utc>) -> Config {
    config_with(provider, &format!("{provider}/news"), open)
}

fn config_with(provider: &str, news_url: &str, open: DateTime<Utc>) -> Config {
    let text = format!(
        "[datasets.own]
         zone = 'UTC'
         thresholds = {{ thirty_minutes = '0.01', session_open = '0.04' }}
         triggers = {{ previous_close = '0.05' }}
         instruments = [{{ symbol = 'AAPL' }}]
         sources.bars = [{{ name = 'bars', preset = 'yahoo', url = '{provider}/chart/{{symbol}}?from={{from}}&to={{to}}' }}]
         sources.news = [{{ name = 'news', preset = 'yahoo', url = '{news_url}' }}]
         [datasets.own.session]
         first_window = '12:00'
         last_window = '12:09'
         weekdays = ['Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat', 'Sun']
         holidays = ['{}']",
        (open + TimeDelta::days(1)).date_naive()
    );
    configuration(Some(Config::load(&text).unwrap()), &["acme".to_owned(), "LORN".to_owned()]).unwrap()
}

async fn market(db: &PgPool, config: Config) -> (Market, PathBuf) {
    let folder = std::env::temp_dir().join(format!("tailcar-{}", uuid::Uuid::new_v4()));
    (market_in(db, config, folder.clone()).await, folder)
}

async fn market_in(db: &PgPool, config: Config, folder: PathBuf) -> Market {
    let aws =
        aws_config::SdkConfig::builder().behavior_version(aws_config::BehaviorVersion::latest()).build();
    Box::pin(Market::prepare(config, db.clone(), folder, &aws)).await.unwrap()
}

#[testkit::test(Market)]
async fn name_is_kept_for_a_start_at_which_the_provider_fails(db: PgPool) {
    let (open, provider) = (open(), provider(open()).await);
    let (_, folder) = market(&db, config(&provider, open)).await;

    let again = market_in(&db, config(&format!("{provider}/gone"), open), folder.clone()).await;

    assert_eq!(again.config().datasets[0].instruments[0].names[0], "Ostermark Robotics");
    std::fs::remove_dir_all(folder).unwrap();
}

#[testkit::test(Market)]
async fn source_of_bars_that_fails_while_the_market_is_closed_is_recorded_until_it_works(db: PgPool) {
    let (open, provider) = (open(), provider(open()).await);
    let failure = "select coalesce(failure, 'none') from source_status where source = 'bars'";

    for (address, expected) in [(format!("{provider}/gone"), "ACME: returned status 404"), (provider, "none")]
    {
        let (market, folder) = market(&db, config(&address, open)).await;
        let recorded = async {
            let read = async || sqlx::query_scalar::<_, String>(failure).fetch_optional(&db).await.unwrap();
            while !read().await.is_some_and(|failure| failure.contains(expected)) {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        let run = market.run_until(TcpListener::bind("127.0.0.1:0").await.unwrap(), recorded);
        tokio::time::timeout(Duration::from_secs(30), run).await.expect(expected).unwrap();
        let _ = std::fs::remove_dir_all(folder);
    }
}

#[testkit::test(Market)]
async fn names_and_symbols_that_are_added_later_are_found_once_in_the_stored_headlines(db: PgPool) {
    let (open, provider) = (open(), provider(open()).await);
    let read =
        async |query: &'static str| sqlx::query_scalar::<_, String>(query).fetch_all(&db).await.unwrap();
    let settled = "select distinct verdict from explanation
                    where exists (select from source_status where source = 'news')
                      and not exists (select from tailcar_outbox.jobs where finished_at is null)";
    let counts = "select concat(symbol, ' ', mentions, ' ', (select count(*) from news_finding where symbol = bucket.symbol))
                    from mention_bucket as bucket order by 1";

    for (names, verdict, mentions_and_findings) in [
        (["Acme Tools", "Lorn Mills"], "NO_CAUSE_FOUND", &["ACME 1 1"][..]),
        (["Ostermark Robotics", "Lorn Mills"], "NEWS", &["ACME 1 2"]),
        (["Ostermark Robotics", "Tallin Docks"], "NEWS", &["ACME 1 2", "LORN 1 1"]),
    ] {
        let mut config = config(&provider, open);
        for (instrument, name) in config.datasets[0].instruments.iter_mut().zip(names) {
            instrument.names = vec![name.to_owned()];
        }
        let (market, folder) = market(&db, config).await;
        let explained = async {
            while read(settled).await != [verdict] {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        let run = market.run_until(TcpListener::bind("127.0.0.1:0").await.unwrap(), explained);
        tokio::time::timeout(Duration::from_mins(1), run).await.expect(verdict).unwrap();
        assert_eq!(read(counts).await, mentions_and_findings);
        let _ = std::fs::remove_dir_all(folder);
    }

    for _ in 0..2 {
        let only_tagged = configuration(Some(config(&provider, open)), &["OTHER".to_owned()]).unwrap();
        std::fs::remove_dir_all(market(&db, only_tagged).await.1).unwrap();
        assert_eq!(read(counts).await[2..], ["OTHER 1 1"]);
    }
}

#[testkit::test(Market)]
async fn watch_list_gets_its_names_the_last_sessions_and_their_causes(db: PgPool) {
    let open = open();
    let (market, folder) = market(&db, config(&provider(open).await, open)).await;
    let names: Vec<_> =
        market.config().datasets[0].instruments.iter().map(|one| one.names.first().cloned()).collect();
    assert_eq!(names, [Some("Ostermark Robotics".to_owned()), None]);
    let pages = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}/", pages.local_addr().unwrap());

    let read = async {
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        loop {
            let page = client.get(&address).send().await.unwrap().text().await.unwrap();
            if page.contains("jumps on a harbour order") {
                assert!(page.contains("+8.00 %"), "{page}");
                break;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        assert_eq!(client.get(&address).header("host", "example.org").send().await.unwrap().status(), 403);
        for (origin, status) in [("http://example.org", 403), (address.trim_end_matches('/'), 200)] {
            let form = client.post(format!("{address}pipeline/actions")).header("origin", origin);
            let form = form.header("content-type", "application/x-www-form-urlencoded");
            let answer = form.body("action=pause&length=1&destination=news&why=test").send().await.unwrap();
            assert_eq!(answer.status(), status, "{origin}");
        }
    };
    tokio::time::timeout(Duration::from_mins(1), market.run_until(pages, read)).await.unwrap().unwrap();

    let windows = sqlx::query_scalar::<_, i64>("select count(*) from tailcar_outbox.collection_window")
        .fetch_one(&db)
        .await;
    assert_eq!(windows.unwrap(), 2 * 10 + 30, "two sessions, and the minutes for the previous close");
    std::fs::remove_dir_all(folder).unwrap();
}

#[testkit::test(Market)]
async fn current_headline_does_not_wait_for_the_jobs_of_a_catch_up(db: PgPool) {
    let open = open();
    let item = |title: String, at: DateTime<Utc>| json!({"uuid": title, "title": title, "providerPublishTime": at.timestamp()});
    let missed: Vec<_> = (0..40).map(|number| item(format!("Missed {number}"), open)).collect();
    let current = vec![item("Current".to_owned(), Utc::now() - TimeDelta::minutes(1))];
    // The catch-up asks first, and then the schedule.
    let responses = Arc::new(Mutex::new(vec![current, missed]));
    let news = async move || Json(json!({"news": responses.lock().unwrap().pop().unwrap_or_default()}));
    let wire = Server::start(Router::new().route("/news", get(news))).await;
    let mut config = config(&provider(open).await, open);
    config.datasets[0].news = self::config(&wire.url(), open).datasets.remove(0).news;
    // No news job ends while the test runs.
    config.extraction.rehearsal_delay = Duration::from_hours(1);
    let (market, folder) = market(&db, config).await;

    let running = "select title from tailcar_outbox.jobs join news_revision on item_id = payload ->> 'item_id' where status = 'CLAIMED'";
    let both_run = async {
        let runs = async |word| {
            let titles = sqlx::query_scalar::<_, String>(running).fetch_all(&db).await.unwrap();
            titles.iter().any(|title| title.starts_with(word))
        };
        while !(runs("Missed").await && runs("Current").await) {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        ended = market.run_until(TcpListener::bind("127.0.0.1:0").await.unwrap(), std::future::pending::<()>()) => panic!("{ended:?}"),
        started = tokio::time::timeout(Duration::from_mins(1), both_run) => started.unwrap(),
    }
    let _ = std::fs::remove_dir_all(folder);
}

#[testkit::test(Market)]
async fn start_stores_all_headlines_of_a_busy_wire(db: PgPool) {
    const COUNT: i64 = 1_200;
    let open = open();
    let news = async move |Query(span): Query<HashMap<String, DateTime<Utc>>>| {
        let times = (0..COUNT).map(|number| open - TimeDelta::seconds(number));
        let item =
            |at: DateTime<Utc>| json!({"uuid": at, "title": at, "providerPublishTime": at.timestamp()});
        let items = times.filter(|at| (span["from"]..=span["to"]).contains(at)).map(item);
        Json(json!({"news": items.collect::<Vec<_>>()}))
    };
    let wire = Server::start(Router::new().route("/news", get(news))).await;
    let url = format!("{}/news?from={{from}}&to={{to}}", wire.url());
    let mut config = config_with(&provider(open).await, &url, open);
    // No news job ends while the test runs.
    config.extraction.rehearsal_delay = Duration::from_hours(1);
    let (market, folder) = market(&db, config).await;

    let stored = async || {
        sqlx::query_scalar::<_, i64>("select count(*) from news_revision").fetch_one(&db).await.unwrap()
    };
    let all_are_stored = async {
        while stored().await < COUNT {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        ended = market.run_until(TcpListener::bind("127.0.0.1:0").await.unwrap(), std::future::pending::<()>()) => panic!("{ended:?}"),
        _ = tokio::time::timeout(Duration::from_mins(2), all_are_stored) => assert_eq!(stored().await, COUNT),
    }
    let _ = std::fs::remove_dir_all(folder);
}
