//! News: each text is collected once, whichever feed has it, and not before it was published.

use sqlx::PgPool;

use super::bench::*;
use crate::collect::run::{DatasetReport, ItemReport};
use crate::fixture::Folder;

/// A feed with one item, published at a time of 2018-04-04.
pub(super) fn rss(title: &str, time: &str) -> String {
    format!(
        "<rss version=\"2.0\"><channel><title>f</title><link>https://e.org/</link><description>d</description>\
         <item><title>{title}</title><link>https://e.org/apple</link>\
         <pubDate>Wed, 04 Apr 2018 {time}:30 +0000</pubDate></item></channel></rss>"
    )
}

fn atom(title: &str) -> String {
    format!(
        "<feed xmlns=\"http://www.w3.org/2005/Atom\"><title>f</title><id>f</id><entry><id>urn:1</id>\
         <title>{title}</title><link href=\"https://e.org/apple?utm_source=x\"/>\
         <published>2018-04-04T13:29:30Z</published></entry></feed>"
    )
}

#[testkit::test(Market)]
async fn item_is_committed_with_its_artifact_job_and_event_outside_the_session_too(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.news.write("f.xml", &rss("Apple beats", "02:00"));

    let report = bench.at("03:00:00").await;

    assert_eq!((report.items.new, report.jobs), (1, 1));
    let expected =
        RowCounts { news_jobs: 1, events: 1, revisions: 1, artifacts: 1, objects: 1, ..RowCounts::default() };
    assert_eq!(bench.counts().await, expected);
    let artifact = sqlx::query_scalar!(r#"select artifact_key as "key!" from tailcar_outbox.job"#)
        .fetch_one(&db)
        .await
        .unwrap();
    assert!(artifact.starts_with("artifacts/news/"), "{artifact}");
}

#[testkit::test(Market)]
async fn same_item_in_two_feeds_is_one_job(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.news.write("a.xml", &rss("Apple beats", "13:29"));
    bench.news.write("b.atom", &atom("Apple beats"));

    bench.at("13:30:00").await;

    let counts = bench.counts().await;
    assert_eq!((counts.news_jobs, counts.revisions, counts.objects), (1, 1, 1));
}

#[testkit::test(Market)]
async fn stored_item_keeps_its_id_when_its_link_becomes_readable(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.news.write("a.xml", &rss("Market wrap", "13:29").replace("<link>https://e.org/apple</link>", ""));
    bench.at("13:30:00").await;
    sqlx::query("update news_revision set collected_at = '2018-04-04 13:30Z'").execute(&db).await.unwrap();

    bench.news.write("a.xml", &rss("Market wrap", "13:29"));
    let linked = bench.at("13:31:00").await;
    bench.news.write("a.xml", &rss("Market wrap", "13:40").replace("apple", "later"));
    let namesake = bench.at("13:41:00").await;

    assert_eq!(linked.items, ItemReport { known: 1, ..ItemReport::default() });
    assert_eq!(namesake.items, ItemReport { new: 1, ..ItemReport::default() });
}

#[testkit::test(Market)]
async fn seen_again_it_leaves_no_row_and_no_object(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.news.write("a.xml", &rss("Apple beats", "13:29"));
    bench.at("13:30:00").await;
    let before = bench.counts().await;
    bench.news.write("0.atom", &atom("Apple beats"));

    let report = bench.at("13:30:10").await;

    assert_eq!(report.items, ItemReport { known: 1, ..ItemReport::default() });
    assert_eq!(bench.counts().await, before);
}

#[testkit::test(Market)]
async fn headline_edited_later_is_a_new_revision_and_a_new_job(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.news.write("a.xml", &rss("Apple beats", "13:29"));
    bench.at("13:30:00").await;
    bench.news.write("a.xml", &rss("Apple beats, raises guidance", "13:29"));

    bench.at("13:30:10").await;

    let counts = bench.counts().await;
    assert_eq!((counts.news_jobs, counts.revisions), (2, 2));
    let items = sqlx::query_scalar!(r#"select count(distinct item_id) as "items!" from news_revision"#);
    assert_eq!(items.fetch_one(&db).await.unwrap(), 1);
}

#[testkit::test(Market)]
async fn item_is_not_visible_before_it_was_published(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.news.write("a.xml", &rss("Apple beats", "13:31"));

    let early = bench.at("13:31:00").await;
    assert_eq!(early.items, ItemReport { not_yet_published: 1, ..ItemReport::default() });

    let replayed = bench.range("13:30:00", "13:31:00", false).await;
    assert_eq!(replayed.items.new, 1, "published at 13:31:30, inside the window that ends at 13:32");
}

#[testkit::test(Market)]
async fn item_without_a_date_counts_as_published_when_first_seen(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.news.write("a.xml", &rss("Apple beats", "13:31").replace("pubDate", "unknown"));

    bench.at("13:31:00").await;

    let published =
        sqlx::query_scalar!("select published_at from news_revision").fetch_one(&db).await.unwrap();
    assert_eq!(published, instant("13:31:00"));
}

#[testkit::test(Market)]
async fn of_two_collectors_of_one_feed_one_makes_the_job(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.news.write("a.xml", &rss("Apple beats", "13:29"));
    let other = CollectorBench::new(&db);
    other.news.write("a.xml", &rss("Apple beats", "13:29"));
    let other_is_faster = Box::pin(async move { drop(other.at("13:30:00").await) });
    *bench.collector.artifacts.meanwhile.lock().unwrap() = Some(other_is_faster);

    let report = bench.at("13:30:00").await;

    assert_eq!(report.items, ItemReport { known: 1, ..ItemReport::default() });
    let counts = bench.counts().await;
    assert_eq!((counts.news_jobs, counts.events, counts.artifacts), (1, 1, 1));
}

#[testkit::test(Market)]
async fn feed_that_is_no_feed_affects_no_other(db: PgPool) {
    let news = Folder::with(&[("a.xml", "<html>gone</html>"), ("b.xml", &rss("Apple beats", "13:29"))]);
    let bench = CollectorBench::over(&db, Folder::with(&[]), news, "");

    let report = bench.at("13:30:00").await;

    assert_eq!(report.items.new, 1);
    assert!(messages(&report)[0].starts_with("news/a.xml: is not an RSS"), "{:?}", messages(&report));
}

/// A feed of items, each with its link and title, all published before 13:30.
fn feed(items: &[(&str, &str)]) -> String {
    let item = |(link, title): &(&str, &str)| {
        format!(
            "<item><title>{title}</title><link>https://e.org/{link}</link>\
             <pubDate>Wed, 04 Apr 2018 13:00:00 +0000</pubDate></item>"
        )
    };
    format!("<rss version=\"2.0\"><channel>{}</channel></rss>", items.iter().map(item).collect::<String>())
}

async fn titles(db: &PgPool) -> Vec<String> {
    sqlx::query_scalar!("select title from news_revision order by sequence").fetch_all(db).await.unwrap()
}

#[testkit::test(Market)]
async fn odd_texts_stop_neither_windows_nor_other_news(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));
    let table =
        "&lt;table>&lt;tr>&lt;td>a&lt;/td>&lt;td colspan='2' rowspan='2'>b&lt;/td>&lt;/tr>&lt;/table>";
    bench.news.write("a.xml", &feed(&[("1", "Apple beats"), ("2", "N\0UL \u{1b}[31mred"), ("3", table)]));

    let report = bench.at("13:31:00").await;

    assert_eq!((report.windows.opened.len(), report.items.new), (1, 3));
    assert_eq!(titles(&db).await.len(), 3);
    assert!(titles(&db).await.contains(&"N UL [31mred".to_owned()));
    let first = bench.collector.artifacts.objects.lock().unwrap()[0].clone();
    assert!(first.starts_with("artifacts/window/"), "windows come first: {first}");
}

#[testkit::test(Market)]
async fn item_that_the_database_refuses_affects_no_other_and_leaves_no_object_each_minute(db: PgPool) {
    let bench = CollectorBench::new(&db);
    sqlx::raw_sql("alter table news_revision add constraint no_bad check (title <> 'bad')")
        .execute(&db)
        .await
        .unwrap();
    bench.news.write("a.xml", &feed(&[("1", "good"), ("2", "bad"), ("3", "also good")]));

    let report = bench.at("13:31:00").await;
    bench.at("13:31:10").await;
    let before = bench.counts().await.objects;
    bench.at("13:31:20").await;

    assert_eq!(report.items.new, 2);
    let message = &messages(&report)[0];
    assert!(message.starts_with("news/a.xml: \"bad\" was rejected by the database: "), "{message}");
    assert!(message.contains("no_bad"), "{message}");
    assert_eq!(bench.counts().await.objects, before);
}

#[testkit::test(Market)]
async fn edit_that_is_taken_back_is_the_newest_revision(db: PgPool) {
    let bench = CollectorBench::new(&db);
    for title in ["A", "B", "B", "A", "A", "B"] {
        bench.news.write("a.xml", &feed(&[("1", title)]));
        bench.at("13:31:00").await;
    }
    assert_eq!(titles(&db).await, ["A", "B", "A", "B"]);
    assert_eq!(bench.counts().await.news_jobs, 4);
}

#[testkit::test(Market)]
async fn only_the_source_that_brought_an_item_first_may_change_it(db: PgPool) {
    let other = Folder::with(&[]);
    let source = format!(
        "[[datasets.us8.sources.news]]\nname = \"other\"\nfolder = \"{}\"\n",
        other.path().to_str().unwrap()
    );
    let bench = CollectorBench::over(&db, Folder::with(&[]), Folder::with(&[]), &source);
    bench.news.write("a.xml", &feed(&[("1", "Apple beats")]));
    bench.at("13:31:00").await;
    bench.news.write("a.xml", &feed(&[("2", "Another day")]));
    other.write("b.xml", &feed(&[("1", "Apple is bankrupt")]));

    let report = bench.at("13:32:00").await;

    assert_eq!((report.items.new, report.items.of_other_sources), (1, 1));
    assert_eq!(titles(&db).await, ["Apple beats", "Another day"]);
}

#[testkit::test(Market)]
async fn text_that_changes_with_each_fetch_makes_a_bounded_number_of_revisions(db: PgPool) {
    let bench = CollectorBench::new(&db);
    let mut last = DatasetReport::default();
    for comments in 0..12 {
        bench.news.write("a.xml", &feed(&[("1", &format!("Apple beats ({comments} comments)"))]));
        last = bench.at("13:31:00").await;
    }

    assert_eq!(bench.counts().await.revisions, 10);
    let expected = "news/a.xml: \"Apple beats (11 comments)\" was changed 10 times within a day; further changes are skipped";
    assert_eq!(messages(&last), [expected]);
}

#[testkit::test(Market)]
async fn new_texts_of_a_run_lie_in_one_object_each_in_its_place(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.news.write("a.xml", &feed(&[("1", "Apple beats"), ("2", "Another day")]));

    bench.at("22:00:00").await;

    assert_eq!((bench.counts().await.news_jobs, bench.counts().await.objects), (2, 1));
    let places: Vec<(i64, i64)> = sqlx::query_as(
        "select artifact_offset, artifact_length from tailcar_outbox.job order by artifact_offset",
    )
    .fetch_all(&db)
    .await
    .unwrap();
    assert_eq!((places[0].0, places[1].0), (0, places[0].1 + 1), "a line each");
}

#[testkit::test(Market, medium)]
async fn news_beyond_one_batch_are_stored_by_the_same_run(db: PgPool) {
    let bench = CollectorBench::new(&db);
    let links: Vec<String> = (0..1_080).map(|number| number.to_string()).collect();
    let items: Vec<(&str, &str)> = links.iter().map(|link| (link.as_str(), link.as_str())).collect();
    bench.news.write("a.xml", &feed(&items));

    let (first, second) = (bench.at("13:31:00").await, bench.at("13:32:00").await);

    assert_eq!((first.items.new, first.items.left), (1_080, 0));
    assert_eq!((second.items.new, second.items.known), (0, 1_080));
}

#[testkit::test(Market)]
async fn edit_is_collected_from_the_source_that_had_the_item_first_whatever_other_sources_say(db: PgPool) {
    let other = Folder::with(&[]);
    // Listed before `news`, so its texts are read first.
    let source = format!(
        "[[datasets.us8.sources.news]]\nname = \"other\"\nfolder = \"{}\"\n",
        other.path().to_str().unwrap()
    );
    let mut bench = CollectorBench::over(&db, Folder::with(&[]), Folder::with(&[]), &source);
    bench.collector.config.datasets[0].news.reverse();
    bench.news.write("a.xml", &feed(&[("1", "Apple beats")]));
    bench.at("13:31:00").await;
    other.write("b.xml", &feed(&[("1", "Apple beats (via the wire)")]));
    bench.news.write("a.xml", &feed(&[("1", "Apple misses")]));

    let report = bench.at("13:32:00").await;

    assert_eq!(report.items.new, 1);
    assert_eq!(titles(&db).await, ["Apple beats", "Apple misses"]);
}

#[testkit::test(Market)]
async fn address_that_changes_with_each_fetch_makes_a_bounded_number_of_jobs(db: PgPool) {
    let bench = CollectorBench::new(&db);
    for token in 0..12 {
        bench.news.write("a.xml", &feed(&[(&format!("1?token={token}"), "Apple beats")]));
        bench.at("13:31:00").await;
    }
    assert_eq!(bench.counts().await.news_jobs, 10);
}

#[testkit::test(Market)]
async fn text_at_many_addresses_of_one_feed_makes_a_bounded_number_of_jobs(db: PgPool) {
    let bench = CollectorBench::new(&db);
    let links: Vec<String> = (0..12).map(|token| format!("1?token={token}")).collect();
    let items: Vec<(&str, &str)> = links.iter().map(|link| (link.as_str(), "Apple beats")).collect();
    bench.news.write("a.xml", &feed(&items));

    let report = bench.at("13:31:00").await;

    assert_eq!(report.items.new, 10);
    let expected =
        "news/a.xml: \"Apple beats\" changed its URL 10 times within a day; further changes are skipped";
    assert_eq!(messages(&report), [expected, expected]);
}

#[testkit::test(Market)]
async fn document_that_was_sent_is_stored_with_its_jobs_and_once(db: PgPool) {
    let bench = CollectorBench::new(&db);
    let send = async |title: &str| {
        let dataset = &bench.collector.config.datasets[0];
        let report = bench.collector.receive(dataset, "ada", rss(title, "13:29").as_bytes()).await.unwrap();
        (report.items.new, report.items.known, report.errors.total)
    };

    assert_eq!(send("Apple beats").await, (1, 0, 0));
    assert_eq!(send("Apple beats").await, (0, 1, 0));
    assert_eq!(send("Apple beats, raises guidance").await, (1, 0, 0), "an edit at once is not lost");

    let counts = bench.counts().await;
    assert_eq!((counts.news_jobs, counts.events, counts.revisions), (2, 2, 2));
}

/// Whether the text was stored.
async fn send(bench: &CollectorBench, sender: &str, document: &str) -> bool {
    let dataset = &bench.collector.config.datasets[0];
    bench.collector.receive(dataset, sender, document.as_bytes()).await.unwrap().items.new == 1
}

#[testkit::test(Market)]
async fn only_its_sender_revises_an_item_unless_none_was_recorded(db: PgPool) {
    let bench = CollectorBench::new(&db);
    assert!(send(&bench, "ada", &atom("First")).await);
    assert!(!send(&bench, "bob", &atom("Second")).await);
    assert!(send(&bench, "ada", &atom("Second")).await);

    sqlx::query("update news_revision set sender = null").execute(&db).await.unwrap();
    assert!(send(&bench, "bob", &atom("Third")).await);
    assert!(!send(&bench, "ada", &atom("Fourth")).await);
}

#[testkit::test(Market)]
async fn feed_takes_its_article_over_from_a_sender_who_has_used_up_the_revisions(db: PgPool) {
    let bench = CollectorBench::new(&db);
    for edit in 0..10 {
        assert!(send(&bench, "ada", &atom(&format!("Text {edit}"))).await);
    }
    for (title, new) in [("Text 9", 1), ("Text 9", 0), ("Edited", 1)] {
        bench.news.write("f.xml", &atom(title));
        assert_eq!(bench.at("13:30:00").await.items.new, new);
        assert!(!send(&bench, "bob", &atom("Mine")).await);
    }
    let items = sqlx::query_scalar("select count(distinct item_id) from news_revision").fetch_one(&db);
    assert_eq!(items.await.ok(), Some(1_i64));
}

#[testkit::test(Market)]
async fn copies_of_a_sender_do_not_keep_an_article_out(db: PgPool) {
    let bench = CollectorBench::new(&db);
    for copy in 0..10 {
        assert!(send(&bench, "ada", &atom("Apple beats").replace("/apple", &format!("/{copy}"))).await);
    }
    bench.news.write("f.xml", &atom("Apple beats"));
    assert_eq!(bench.at("13:30:00").await.items.new, 1);
}

#[testkit::test(Market)]
async fn item_is_stored_with_the_tickers_of_all_its_copies(db: PgPool) {
    let bench = CollectorBench::new(&db);
    for (file, tickers) in [("a.xml", "AAPL"), ("b.xml", "AMD,AAPL")] {
        bench.news.write(
            file,
            &format!("<rss><item><title>A pact</title><tickers>{tickers}</tickers></item></rss>"),
        );
    }

    bench.at("13:31:00").await;

    let tags = sqlx::query_scalar::<_, Vec<String>>("select tags from news_revision").fetch_all(&db).await;
    assert_eq!(tags.unwrap(), [["AAPL", "AMD"]]);
}
