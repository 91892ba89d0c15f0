//! A headline gets no time that its feed does not give or show, and a title that comes back is not lost.

use std::sync::{Arc, Mutex};

use axum::Router;
use axum::routing::get;
use sqlx::PgPool;
use testkit::http::Server;

use super::bench::*;
use crate::fixture::Folder;

async fn stored(db: &PgPool) -> Vec<String> {
    let rows =
        "select concat_ws(' ', title, to_char(published_at at time zone 'UTC', 'MM-DD HH24:MI'), has_time)
                  from news_revision order by 1";
    sqlx::query_scalar(rows).fetch_all(db).await.unwrap()
}

/// A collector of a live feed, and the items of that feed.
async fn live(db: &PgPool) -> (CollectorBench, Arc<Mutex<String>>, Server) {
    let items = Arc::new(Mutex::new(String::new()));
    let shared = items.clone();
    let feed =
        move || std::future::ready(format!("<rss><channel>{}</channel></rss>", shared.lock().unwrap()));
    let server = Server::start(Router::new().route("/feed", get(feed))).await;
    let source = format!("[[datasets.us8.sources.news]]\nname = 'live'\nurl = '{}/feed'", server.url());
    (CollectorBench::over(db, Folder::with(&[]), Folder::with(&[]), &source), items, server)
}

#[testkit::test(Market)]
async fn undated_item_has_a_time_only_if_the_fetch_just_before_lacked_it(db: PgPool) {
    let (bench, items, _server) = live(&db).await;
    let item = |title: &str| format!("<item><title>{title}</title><guid>{}</guid></item>", &title[..1]);
    bench.news.write("a.xml", &format!("<rss>{}</rss>", item("File")));
    for (time, titles) in [
        ("03:00:00", &["Old"][..]),
        ("03:01:00", &["Old", "New"]),
        ("03:02:00", &["Old, edited", "New"]),
        ("08:00:00", &["New", "While asleep"]),
    ] {
        *items.lock().unwrap() = titles.iter().map(|title| item(title)).collect();
        bench.at(time).await;
        bench.news.write("a.xml", &format!("<rss>{}{}</rss>", item("File"), item("Added file")));
    }

    let expected = [
        "Added file 04-04 03:01 f",
        "File 04-04 03:00 f",
        "New 04-04 03:01 t",
        "Old 04-04 03:00 f",
        "Old, edited 04-04 03:00 f",
        "While asleep 04-04 08:00 f",
    ];
    assert_eq!(stored(&db).await, expected);
}

#[testkit::test(Market)]
async fn feed_with_an_unreadable_date_stores_no_such_item_and_is_named_on_the_page(db: PgPool) {
    let (bench, items, _server) = live(&db).await;
    let unreadable = "<item><title>Oldham cuts its guidance</title><pubDate>1/2/2025 8:05</pubDate></item>";
    for (time, other, count) in [("03:00:00", "", 0), ("03:01:00", "<item><title>A</title></item>", 1)] {
        *items.lock().unwrap() = [unreadable, other].concat();
        bench.at(time).await;
        assert_eq!(stored(&db).await.len(), count);
        assert!(bench.page("/").await.contains("could be day-first or month-first"), "{other}");
    }
}

#[testkit::test(Market)]
async fn title_that_comes_back_on_another_day_is_another_item(db: PgPool) {
    let bench = CollectorBench::new(&db);
    let rows = |days: &[u32]| {
        let rows: Vec<_> = days.iter().map(|day| format!("2018-03-{day:02}T13:00Z,Wrap\n")).collect();
        format!("date,title\n{}", rows.concat())
    };
    let all: Vec<u32> = (1..=12).rev().collect();
    for (days, new) in [(&[1][..], 1), (&[2], 1), (&all, 10), (&all, 0)] {
        bench.news.write("a.csv", &rows(days));
        assert_eq!(bench.at("03:00:00").await.items.new, new, "{days:?}");
    }
    let first =
        sqlx::query_scalar::<_, String>("select item_id from news_revision order by sequence limit 1");
    assert_eq!(first.fetch_one(&db).await.unwrap(), tailcar::job::identity::sha256_hex(b"title:Wrap"));
}
