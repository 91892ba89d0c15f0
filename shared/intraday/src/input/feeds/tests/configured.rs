//! What a source's configuration changes about its items.

use super::*;
use crate::config::{Config, location::BUNDLED};

/// Reads a document of the source that has `entries`.
fn read_with(entries: &str, bytes: &[u8]) -> ParsedFeed {
    let place = if entries.contains("url =") { "" } else { "folder = 'x'" };
    let text = BUNDLED.replace("folder = \"input/news\"", &format!("{place}\n{entries}"));
    let dataset = Config::load(&text).unwrap().datasets.remove(0);
    read(bytes, &Origin::new("s", "a"), &dataset.news[0], &dataset)
}

#[test]
fn items_of_one_page_are_told_apart_by_their_guids_if_the_source_says_so() {
    let item =
        |n: u32| format!("<item><title>{n}</title><link>https://e.org/live</link><guid>{n}</guid></item>");
    let feed = format!("<rss><channel>{}{}</channel></rss>", item(1), item(2));
    let items = |guid_is_identity| {
        read_with(&format!("guid_is_identity = {guid_is_identity}"), feed.as_bytes()).items.len()
    };
    assert_eq!((items(false), items(true)), (1, 2));
}

#[test]
fn place_without_any_link_is_named_but_one_without_a_summary_is_not() {
    let read = |fields: &str| {
        let declared = format!("folder = 'x'\nrows = '$[*]'\nfields = {{ {fields} }}");
        let text = BUNDLED.replace("folder = \"input/news\"", &declared);
        let dataset = Config::load(&text).unwrap().datasets.remove(0);
        let answer = b"[{\"title\": \"A\", \"published\": \"2018-04-04T13:30:00Z\"}]";
        let feed = super::read(answer, &Origin::new("s", "a"), &dataset.news[0], &dataset);
        (feed.items.len(), feed.errors.kept.iter().map(ToString::to_string).collect::<Vec<_>>())
    };
    let expected = "s/a: link: no row has \"href\"; rows have \"title, published\"";
    assert_eq!(read("link = 'href'"), (0, vec![expected.to_owned()]));
    assert_eq!(read("summary = 'text'"), (1, Vec::new()));
}

#[test]
fn encoding_zone_and_time_of_the_source_hold_for_feeds_and_are_asked_for() {
    let feed = "<rss><item><title>한빛전자 실적 발표</title><pubDate>03.04.2018 23:01</pubDate></item></rss>";
    let bytes = encoding_rs::EUC_KR.encode(feed).0;

    let declared = read_with("encoding = 'euc-kr'\nzone = 'Asia/Seoul'\ntime = '%d.%m.%Y %H:%M'", &bytes);
    let undeclared = messages(&read_with("", &bytes));

    assert_eq!(
        (shown(&declared.items[0]).as_str(), declared.errors.total),
        ("2018-04-03T14:01:00Z 한빛전자 실적 발표 ", 0)
    );
    assert!(undeclared[0].contains("`encoding`"), "{undeclared:?}");
    assert!(messages(&read_with("encoding = 'euc-kr'", &bytes))[0].contains("time = "));
}

#[test]
fn relative_link_takes_only_the_site_from_the_sources_address_or_is_reported() {
    let feed = b"<rss><item><title>A</title><link>n/1</link><guid isPermaLink='false'>https://e.org/7</guid></item></rss>";
    assert_eq!(
        shown(&read_with("url = 'https://me:secret@e.org/token/rss?key=1'", feed).items[0]),
        " A https://e.org/n/1"
    );
    let stored = read_with("", feed);
    assert_eq!(stored.items[0].link, None);
    assert!(messages(&stored)[1].contains("link: \"n/1\" is not an absolute URL"));
}

#[test]
fn row_of_news_keeps_its_quotes_line_breaks_and_fields() {
    for text in [
        "Export\nHeadline,summary,link,published\nFirst\n\"A \"\"B\"\"\",\"one\r\ntwo\",https://e.org/1,2018-04-04T14:00:00Z",
        r#"[{"headline":"First"},{"headline":"A \"B\"","summary":"one\ntwo","link":"https://e.org/1","published":1522850400}]"#,
    ] {
        let items = read_with("fields = { title = 'headline' }", text.as_bytes()).items;
        assert_eq!(
            items.iter().map(shown).collect::<Vec<_>>(),
            [" First ", "2018-04-04T14:00:00Z A \"B\" https://e.org/1"]
        );
        assert_eq!(items[1].text, "one\ntwo");
    }
}

#[test]
fn tickers_of_a_provider_are_read_in_the_dataset_s_spelling() {
    let categories = "<rss><item><title>A</title><category>AI</category><category type='symbol'>AAPL</category>\
                      <category scheme='https://e.org/tickers' term='BRK-B'/></item></rss>";
    for (entries, text) in [
        (
            "preset = 'alpaca'",
            r#"{"news": [{"headline": "A", "url": "https://e.org", "symbols": ["AAPL", "BRK-B"]}]}"#,
        ),
        ("rows = '$[*]'", r#"[{"title": "A", "tickers": ["AAPL", null, {}, "AAPL", "BRK-B"]}]"#),
        ("rows = '$[*]'", r#"[{"title": "A", "relatedTickers": ["AAPL", "BRK-B"]}]"#),
        ("fields = { symbols = 'related' }", "title,related\nA,\"$AAPL, BRK-B\"\n"),
        ("", categories),
    ] {
        let source = format!(
            "url = 'https://e.org/{{page}}'\nnext_page = '$.next'\nsymbols = {{ 'BRK.B' = 'BRK-B' }}\n{entries}"
        );
        assert_eq!(read_with(&source, text.as_bytes()).items[0].symbols, ["AAPL", "BRK.B"], "{text}");
    }
}

#[test]
fn headline_and_tickers_in_objects_are_read() {
    let entries = "rows = '$[*]'\nfields = { symbols = '@.about[*].ticker' }";
    let row = br#"[{"headline": "A", "summary": "B", "datetime": 1522848600, "about": [{"ticker": "X"}, {"ticker": "Y"}]}]"#;
    let feed = read_with(entries, row);
    assert_eq!(
        (feed.items[0].title.as_str(), feed.items[0].symbols.join(" "), feed.errors.total),
        ("A", "X Y".to_owned(), 0)
    );
}

#[test]
fn assumed_time_and_title_are_remarked() {
    let feed = read_with("rows = '$[*]'", br#"[{"subject": "A", "summary": "B", "date": "2018-04-04"}]"#);
    let fields: Vec<_> = feed.errors.kept.iter().map(|error| error.field.as_deref()).collect();
    assert_eq!((feed.items.len(), fields), (1, vec![Some("date"), Some("title")]));
}

#[test]
fn items_with_one_link_and_one_guid_are_told_apart_by_title_and_date() {
    let item = |title: &str, day: u32| {
        format!(
            "<item><title>{title}</title><link>/live</link><guid isPermaLink='false'>https://e.org/1</guid>\
             <pubDate>2018-04-0{day} 09:30</pubDate></item>"
        )
    };
    let items = |items: &[String]| {
        read_with("", format!("<rss><channel>{}</channel></rss>", items.concat()).as_bytes()).items
    };
    let (alone, both) = (items(&[item("A", 4)]), items(&[item("A", 4), item("B", 3), item("A, edited", 4)]));
    assert_eq!((both.len(), &both[0]), (2, &alone[0]));
    assert_eq!(both[1].link.as_ref().unwrap().as_str(), "https://e.org/live");
}

#[test]
fn items_with_only_a_title_are_told_apart_by_their_dates_if_the_source_says_so() {
    let item = |hour| format!("<item><title>AAPL</title><pubDate>2018-04-04T1{hour}:00:00Z</pubDate></item>");
    let feed = format!("<rss>{}</rss>", [4, 3, 3].map(item).concat());

    let [plain, dated] = ["", "guid_is_identity = true"].map(|entry| read_with(entry, feed.as_bytes()));

    assert!(messages(&plain)[0].contains("by their times, set guid_is_identity"));
    assert_eq!(shown(&plain.items[0]), "2018-04-04T13:00:00Z AAPL ");
    assert_eq!((plain.items.len(), dated.items.len(), dated.errors.total), (1, 2, 0));
    assert_eq!(
        dated.items[0].id_without_link.as_ref(),
        Some(&plain.items[0].item_id),
        "a stored item keeps its id"
    );
}

#[test]
fn zone_is_asked_for_only_if_neither_the_time_nor_the_source_has_one() {
    for (entry, time, is_asked) in [
        ("", "2018-04-04T14:00:00", true),
        ("", "Wed, 04 Apr 2018 14:00", true),
        ("time = '%d.%m.%Y %H:%M'", "04.04.2018 14:00", true),
        ("zone = 'UTC'", "2018-04-04T14:00:00", false),
        ("", "Wed, 04 Apr 2018 14:00 EDT", false),
        ("", "1522848600", false),
    ] {
        let feed = format!("<rss><item><title>A</title><pubDate>{time}</pubDate></item></rss>");
        assert_eq!(
            messages(&read_with(entry, feed.as_bytes())).concat().contains("`zone`"),
            is_asked,
            "{time}"
        );
    }
}

#[test]
fn tickers_are_read_as_the_wires_write_them() {
    for (element, tickers) in [
        ("<category domain='https://www.globenewswire.com/rss/stock'>Nasdaq:A</category>", &["Nasdaq:A"][..]),
        ("<category domain='https://www.globenewswire.com/rss/ISIN'>US0378331005</category>", &[]),
        ("<nasdaq:tickers>A,B,A</nasdaq:tickers>", &["A", "B"]),
        ("<ndaq:IssueSymbol>A</ndaq:IssueSymbol>", &["A"]),
        ("<tickers><ticker>A</ticker> <ticker>B</ticker></tickers>", &["A", "B"]),
    ] {
        let feed = format!("<rss><item>{element}<title>T</title></item></rss>");
        assert_eq!(read_with("", feed.as_bytes()).items[0].symbols, tickers);
    }
}

#[test]
fn date_under_an_unknown_name_is_reported_with_the_entry_that_reads_it() {
    for (name, date) in [("seendate", "20240404T143000Z"), ("created_at", "2024-04-04T14:30:00Z")] {
        let rows = format!(r#"[{{"title": "A", "{name}": "{date}"}}]"#);
        assert!(
            messages(&read_with("rows = '$[*]'", rows.as_bytes()))[0].contains("`published` in `fields`")
        );
        let cured = read_with(&format!("fields = {{ published = '{name}' }}"), rows.as_bytes());
        assert_eq!(cured.items[0].published_at, "2024-04-04T14:30:00Z".parse().ok(), "{:?}", cured.errors);
    }
}

#[test]
fn own_feed_tags_its_items_and_gives_a_filing_its_subjects_under_the_same_id() {
    let feed = b"<feed><entry><id>1</id><title>8-K - Current report</title><summary type='html'>Filed: 2024-04-04\
        &lt;br&gt;Item 1.03: Bankruptcy or Receivership&lt;br&gt;Item 9.01: Exhibits</summary></entry></feed>";
    let plain = read_with("", feed).items.remove(0);
    assert_eq!((plain.title.as_str(), plain.symbols.len()), ("8-K - Current report", 0));

    for (entries, symbol) in
        [("symbol = 'ACME'", "ACME"), ("url = 'https://e.org/{symbol}'\nsymbol = '{symbol}'", "a")]
    {
        let own = read_with(entries, feed).items.remove(0);
        assert_eq!(own.title, "8-K - Current report: Bankruptcy or Receivership");
        assert_eq!((own.symbols, &own.item_id), (vec![symbol.to_owned()], &plain.item_id));
    }
}

#[test]
fn ticker_is_found_in_a_nested_element_and_a_title_is_not() {
    let feed = b"<rss><channel><item><s:stock><title>No</title><s:symbol>ACME</s:symbol><s:name>Acme</s:name></s:stock>\
        <s:stock><s:symbol>KELD</s:symbol></s:stock><title>Yes</title></item></channel></rss>";
    let item = read_with("", feed).items.remove(0);
    assert_eq!((item.title.as_str(), item.symbols.join(" ").as_str()), ("Yes", "ACME KELD"));
}

#[test]
fn two_date_columns_must_agree_unless_one_is_named() {
    let read = |entries: &str, dates: &str| {
        read_with(entries, format!("title,date,timestamp\nA,{dates}\n").as_bytes())
    };
    for dates in ["2025-04-03,2025-04-03 23:00", "2025-04-03 09:00,1743685200", ",2025-04-03 09:00"] {
        assert_eq!(read("", dates).items.len(), 1, "{dates}");
    }
    for dates in
        ["2025-01-09 08:05,2025-04-03 09:00", "2025-01-09,2025-04-03 09:00", "1/9/2025,2025-04-03 09:00"]
    {
        let refused = read("", dates);
        assert!(
            refused.items.is_empty() && messages(&refused)[0].ends_with("fields = { published = \"date\" }"),
            "{dates}"
        );
    }
    let named = read("fields = { published = \"date\" }", "2025-01-09 08:05,2025-04-03 09:00");
    assert_eq!(shown(&named.items[0]), "2025-01-09T13:05:00Z A ");
}

#[test]
fn encoding_may_have_the_name_that_python_and_windows_give_it() {
    for (name, encoding, title) in [
        ("cp949", encoding_rs::EUC_KR, "가람"),
        ("CP932", encoding_rs::SHIFT_JIS, "株価"),
        ("cp936", encoding_rs::GBK, "股价"),
        ("cp950", encoding_rs::BIG5, "股價"),
        ("latin-1", encoding_rs::WINDOWS_1252, "Börse"),
        ("utf-8-sig", encoding_rs::UTF_8, "Börse"),
    ] {
        let text = format!("date,title\n2025-04-03 08:05,{title}\n");
        assert_eq!(
            read_with(&format!("encoding = '{name}'"), &encoding.encode(&text).0).items[0].title,
            title
        );
    }
}
