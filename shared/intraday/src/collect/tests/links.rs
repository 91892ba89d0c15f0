//! Items with their own guids stay apart although they share a link, and an edit stays an edit.

use serde_json::json;
use sqlx::PgPool;

use super::bench::*;
use crate::collect::DatasetReport;
use crate::fixture::Folder;

/// A guid, a title, and a minute after 02:00.
type Item = (&'static str, &'static str, u8);

const CUT: Item = ("1", "Guidance cut", 1);
const TALK: Item = ("2", "Talk in May", 2);
const DIVIDEND: Item = ("3", "Dividend", CUT.2);
const SECOND_CUT: Item = ("4", CUT.1, 9);

fn feed(link: &str, items: &[Item]) -> String {
    let item = |(guid, title, minute): &Item| {
        format!(
            "<item><guid>{guid}</guid><title>{title}</title><link>https://e.org/{link}</link>\
             <pubDate>2018-04-04T02:{minute:02}:00Z</pubDate></item>"
        )
    };
    format!("<rss>{}</rss>", items.iter().map(item).collect::<String>())
}

async fn collect(bench: &CollectorBench, link: &str, items: &[Item]) -> DatasetReport {
    bench.news.write("a.xml", &feed(link, items));
    bench.at("03:00:00").await
}

/// The titles that each item with this link has had.
async fn histories(db: &PgPool, link: &str) -> Vec<String> {
    let titles = "select string_agg(title, ' > ' order by sequence) from news_revision
                   where link = 'https://e.org/' || $1 group by item_id order by 1";
    sqlx::query_scalar(titles).bind(link).fetch_all(db).await.unwrap()
}

#[testkit::test(Market)]
async fn items_of_one_link_are_stored_once_each_however_they_arrive(db: PgPool) {
    let bench = CollectorBench::new(&db);
    for (link, first) in [("a", &[CUT][..]), ("b", &[TALK]), ("c", &[TALK, CUT]), ("d", &[CUT, TALK, TALK])] {
        for items in [first, &[TALK], &[CUT], &[TALK, CUT], &[CUT, TALK]] {
            assert_eq!(collect(&bench, link, items).await.errors.total, 0);
        }
        assert_eq!(histories(&db, link).await, ["Guidance cut", "Talk in May"]);
    }
}

#[testkit::test(Market)]
async fn edit_with_a_new_title_and_time_revises_its_own_item(db: PgPool) {
    let bench = CollectorBench::new(&db);
    collect(&bench, "a", &[CUT, TALK]).await;

    collect(&bench, "a", &[("2", "Talk in June", 4), ("1", "Guidance halved", 3)]).await;

    assert_eq!(histories(&db, "a").await, ["Guidance cut > Guidance halved", "Talk in May > Talk in June"]);
}

#[testkit::test(Market)]
async fn changed_or_missing_guid_makes_no_second_item(db: PgPool) {
    let bench = CollectorBench::new(&db);
    for item in [("1", "A", 1), ("2", "A", 2), ("3", "B", 1), ("", "C", 3), ("http://e.org/a", "D", 4)] {
        collect(&bench, "a", &[item]).await;
    }
    assert_eq!(histories(&db, "a").await, ["A > B > C > D"]);
}

#[testkit::test(Market)]
async fn item_of_an_earlier_release_keeps_its_id_and_the_one_that_it_replaced_comes_back(db: PgPool) {
    let bench = CollectorBench::new(&db);
    // Without guids, the rows are those that earlier releases wrote.
    for (_, title, minute) in [CUT, TALK] {
        collect(&bench, "a", &[("", title, minute)]).await;
    }

    let report = collect(&bench, "a", &[CUT, TALK]).await;

    assert_eq!((report.items.new, report.items.known), (1, 1));
    assert_eq!(histories(&db, "a").await, ["Guidance cut", "Guidance cut > Talk in May"]);
}

#[testkit::test(Market)]
async fn item_without_its_own_guid_and_with_the_link_and_time_of_another_is_named_and_does_not_alternate_with_it(
    db: PgPool,
) {
    let bench = CollectorBench::new(&db);
    for (link, [one, other]) in [("a", ["1", ""]), ("b", ["", ""]), ("c", ["N/A", "N/A"])] {
        for new in [1, 0] {
            let report = collect(&bench, link, &[(one, "A", 1), (other, "B", 1)]).await;
            assert!(
                report.items.new == new && messages(&report)[0].contains("set guid_is_identity"),
                "{report:?}"
            );
        }
    }
}

#[testkit::test(Market)]
async fn only_its_sender_adds_items_to_a_link_until_a_feed_takes_it_over(db: PgPool) {
    let bench = CollectorBench::new(&db);
    for (sender, item) in [("ada", CUT), ("bob", ("3", "Mine", 3)), ("ada", TALK)] {
        let dataset = &bench.collector.config.datasets[0];
        bench.collector.receive(dataset, sender, feed("a", &[item]).as_bytes()).await.unwrap();
    }

    collect(&bench, "a", &[("4", "Article", 4)]).await;

    assert_eq!(histories(&db, "a").await, ["Guidance cut > Article", "Talk in May"]);
}

#[testkit::test(Market)]
async fn items_of_one_response_stay_apart_although_they_share_a_time_or_a_title(db: PgPool) {
    let bench = CollectorBench::new(&db);
    for (link, first) in
        [("a", &[][..]), ("b", &[CUT]), ("c", &[DIVIDEND]), ("d", &[("changed", CUT.1, CUT.2)])]
    {
        for items in [first, &[SECOND_CUT, DIVIDEND, CUT], &[DIVIDEND], &[CUT, DIVIDEND, SECOND_CUT]] {
            collect(&bench, link, items).await;
        }
        assert_eq!(histories(&db, link).await, ["Dividend", "Guidance cut", "Guidance cut"], "{link}");
    }
}

#[testkit::test(Market)]
async fn replaced_item_comes_back_once_a_response_has_both(db: PgPool) {
    let bench = CollectorBench::new(&db);
    for items in [&[CUT][..], &[DIVIDEND], &[CUT, DIVIDEND]] {
        collect(&bench, "a", items).await;
    }
    assert_eq!(histories(&db, "a").await, ["Guidance cut", "Guidance cut > Dividend"]);
}

#[testkit::test(Market)]
async fn item_that_a_response_repeats_under_another_guid_is_stored_once(db: PgPool) {
    let bench = CollectorBench::new(&db);
    for guids in [["https://e.org/a#0", "https://e.org/a#3"], ["https://e.org/a#1", "https://e.org/a#5"]] {
        collect(&bench, "a", &guids.map(|guid| (guid, "A", 1))).await;
    }
    assert_eq!(histories(&db, "a").await, ["A"]);
}

#[testkit::test(Market)]
async fn stable_guids_keep_items_apart_across_responses_but_not_from_another_sources_copy(db: PgPool) {
    let wire = Folder::with(&[]);
    let source = format!(
        "[[datasets.us8.sources.news]]\nname = 'wire'\npreset = 'alpaca'\nfolder = '{}'",
        wire.path().display()
    );
    let bench = CollectorBench::over(&db, Folder::with(&[]), Folder::with(&[]), &source);
    collect(&bench, "b", &[("rss", TALK.1, 7)]).await;

    for (link, (id, title, minute)) in
        [("a", CUT), ("a", DIVIDEND), ("a", SECOND_CUT), ("a", ("1", "Halved", 1)), ("b", TALK)]
    {
        let (url, at) = (format!("https://e.org/{link}"), instant(&format!("02:{minute:02}:00")));
        let item = json!({ "id": id, "headline": title, "url": url, "created_at": at, "updated_at": at });
        wire.write("a.json", &json!({ "news": [item] }).to_string());
        bench.at("03:00:00").await;
    }

    assert_eq!(histories(&db, "a").await, ["Dividend", "Guidance cut", "Guidance cut > Halved"]);
    assert_eq!(histories(&db, "b").await, ["Talk in May"]);
}
