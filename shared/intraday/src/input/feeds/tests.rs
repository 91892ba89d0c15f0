//! Items of every feed format, and each kind of item or document that cannot be used.

mod configured;
mod times;

use super::*;

fn parse_text(text: &str) -> ParsedFeed {
    parse(text.as_bytes(), &Origin::new("news", "feed.xml"), &crate::fixture::IN_UTC)
}

fn rss(items: &str) -> ParsedFeed {
    parse_text(&format!(
        "<?xml version=\"1.0\"?><rss version=\"2.0\"><channel><title>t</title><link>https://e.org/</link>\
         <description>d</description>{items}</channel></rss>"
    ))
}

fn messages(parsed: &ParsedFeed) -> Vec<String> {
    parsed.errors.kept.iter().map(ToString::to_string).collect()
}

const DATED: &str = "<title>Apple beats estimates</title><link>https://e.org/apple?utm_source=rss</link>\
                     <guid>1</guid><pubDate>Wed, 04 Apr 2018 10:01:30 -0400</pubDate>\
                     <description>&lt;p&gt;Shares rose.&lt;/p&gt;</description>";

#[test]
fn item_of_an_rss_feed_is_read_whole() {
    let parsed = rss(&format!("<item>{DATED}</item>"));

    assert_eq!(messages(&parsed), Vec::<String>::new());
    let item = &parsed.items[0];
    assert_eq!(item.title, "Apple beats estimates");
    assert_eq!(item.text, "Shares rose.");
    assert_eq!(item.published_at, Some("2018-04-04T14:01:30Z".parse().unwrap()));
    assert_eq!(item.link.as_ref().unwrap().as_str(), "https://e.org/apple?utm_source=rss");
}

#[test]
fn same_item_in_two_feeds_of_two_formats_is_one_item_and_one_revision() {
    let in_rss = rss(&format!("<item>{DATED}</item>"));
    let in_atom = parse_text(
        "<feed xmlns=\"http://www.w3.org/2005/Atom\"><title>f</title><id>f</id>\
         <entry><id>tag:e.org,2018:1</id><title>Apple beats estimates</title>\
         <link rel=\"self\" href=\"https://e.org/1.atom\"/><link href=\"https://e.org/apple#top\"/>\
         <published>2018-04-04T14:01:30Z</published><content type=\"html\">Shares rose.</content></entry></feed>",
    );
    let in_json = parse_text(
        r#"{"version":"https://jsonfeed.org/version/1.1","title":"f","items":[{"id":"9",
        "url":"http://e.org/apple","title":"Apple beats estimates","content_text":"Shares rose.",
        "date_published":"2018-04-04T10:01:30-04:00"}]}"#,
    );

    let name = |parsed: &ParsedFeed| (parsed.items[0].item_id.clone(), parsed.items[0].text_digest.clone());
    assert_eq!(name(&in_rss), name(&in_atom));
    assert_eq!(name(&in_rss), name(&in_json));
}

#[test]
fn edited_headline_is_another_revision_of_the_same_item() {
    let before = rss(&format!("<item>{DATED}</item>"));
    let after = rss(&format!("<item>{}</item>", DATED.replace("beats", "misses")));

    assert_eq!(before.items[0].item_id, after.items[0].item_id);
    assert_ne!(before.items[0].text_digest, after.items[0].text_digest);
}

#[test]
fn document_that_is_no_feed_is_named() {
    for text in ["<html><body>404</body></html>", "{\"status\":\"ok\",\"articles\":[]}", "Not found"] {
        let parsed = parse_text(text);
        let message = &messages(&parsed)[0];
        assert!(message.starts_with("news/feed.xml: is not an RSS, Atom or JSON Feed document"), "{message}");
    }
}

#[test]
fn table_that_is_no_news_is_named_with_the_column_that_it_lacks() {
    for (text, lack) in
        [("symbol,close\nAAPL,1", "lacks title"), ("symbol,title\nAAPL,Apple", "lacks published")]
    {
        let message = &messages(&parse_text(text))[0];
        assert!(message.contains(lack), "{message}");
    }
}

#[test]
fn empty_and_truncated_documents_are_named() {
    assert_eq!(
        messages(&parse_text(" \n")),
        ["news/feed.xml: the file is empty; expected an RSS, Atom or JSON Feed document"]
    );
    let truncated = parse_text(&format!("<rss version=\"2.0\"><channel><item>{DATED}</item><item><titl"));
    assert!(!truncated.errors.kept.is_empty());
    let between_items = parse_text(&format!("<rss version=\"2.0\"><channel><item>{DATED}</item>"));
    assert_eq!(
        messages(&between_items),
        ["news/feed.xml: cannot be read after item 1: \"the document ends unexpectedly\""]
    );
}

#[test]
fn item_without_guid_or_date_is_used_and_noted() {
    let parsed = rss("<item><title>Intel cuts guidance</title></item>");

    assert_eq!(parsed.items[0].published_at, None);
    assert_eq!(
        messages(&parsed),
        [
            "news/feed.xml, date: 1 item(s) have no date, so they are causes only if they are new in a live feed"
        ]
    );
}

#[test]
fn item_that_says_nothing_is_named_and_affects_no_other() {
    let parsed = rss(&format!("<item><link>https://e.org/x</link></item><item>{DATED}</item>"));

    assert_eq!(parsed.items.len(), 1);
    assert_eq!(messages(&parsed), ["news/feed.xml, item 1: has no title or text"]);
}

#[test]
fn items_before_a_break_are_used() {
    let parsed =
        parse_text(&format!("<rss version=\"2.0\"><channel><item>{DATED}</item><item><title>x</b></item>"));

    assert_eq!(parsed.items.len(), 1);
    assert!(messages(&parsed)[1].starts_with("news/feed.xml, item 2: cannot be read: "), "{parsed:?}");
}

#[test]
fn json_item_that_is_none_affects_no_other() {
    let parsed = parse_text(
        r#"{"version":"https://jsonfeed.org/version/1","items":[{"title":[]},{"id":"1","title":"AMD ships"}]}"#,
    );
    assert_eq!(parsed.items[0].title, "AMD ships");
    assert_eq!(messages(&parsed)[0], "news/feed.xml, item 1: has no title or text");
}

#[test]
fn xhtml_and_cdata_and_entities_become_text() {
    let entry = "<a:feed xmlns:a=\"http://www.w3.org/2005/Atom\"><a:entry><a:title>R&D &eacute; &#8217;</a:title>\
                 <a:content type=\"xhtml\"><div><p>1 &lt;b> 2</p><p>x</p></div></a:content></a:entry></a:feed>";
    let item = &parse_text(entry).items[0];
    assert_eq!((item.title.as_str(), item.text.as_str()), ("R&D é ’", "1 <b> 2\n\nx"));

    let item = &rss(
        "<item><title><![CDATA[A & B]]></title><description><![CDATA[<p>one</p>two]]></description></item>",
    )
    .items[0];
    assert_eq!((item.title.as_str(), item.text.as_str()), ("A & B", "one\n\ntwo"));
}

#[test]
fn item_with_an_unreadable_date_is_refused_and_gets_no_other_time() {
    for date in ["Wed, 04 Apr 9999 10:01:30 -0400", "1/2/2025 8:05"] {
        let parsed = rss(&format!(
            "<item><title>A</title><pubDate>{date}</pubDate><updated>2025-04-03T08:00Z</updated></item>"
        ));
        assert!(parsed.items.is_empty() && parsed.unreadable && parsed.is_refused);
        assert!(messages(&parsed)[0].contains(date), "{parsed:?}");
    }
}

#[test]
fn date_without_a_time_of_day_has_no_time() {
    for (date, has_time) in
        [("2025-04-03", false), ("2025-04-03 00:00:00", false), ("2025-04-03 00:01:00", true)]
    {
        assert_eq!(parse_text(&format!("date,title\n{date},A\n")).items[0].has_time, has_time, "{date}");
    }
}

#[test]
fn name_in_angle_brackets_stays_in_a_title_under_the_stored_id() {
    let item = parse_text("date,title\n2025-04-03 08:05,<DR바이오> <b>목표가</b> 하향\n").items.remove(0);
    assert_eq!(item.title, "<DR바이오> 목표가 하향");
    assert_eq!(item.item_id, sha256_hex("title:목표가 하향".as_bytes()));
}

mod long {
    use super::*;

    #[test]
    fn endless_parts_of_an_item_are_cut_or_left_out() {
        let long = "x".repeat(8_000_000);
        let parsed = rss(&format!(
            "<item><title>{long}</title><link>https://e.org/{long}</link><guid>{long}</guid><description>{long}</description></item>"
        ));
        let item = &parsed.items[0];
        assert!(item.title.chars().count() <= 500 && item.text.len() <= 256 * 1024 && item.link.is_none());
    }
}

#[test]
fn document_with_too_many_items_is_refused() {
    let parsed = rss(&"<item><title>x</title></item>".repeat(ITEMS_MAX + 1));
    assert!(parsed.is_refused && parsed.items.is_empty());
    assert!(messages(&parsed)[0].ends_with("split it into files of at most 10000"));
}

#[test]
fn item_is_the_same_alone_and_beside_others() {
    for link in ["https://e.org/", "https://e.org/markets"] {
        let item = |n: u32| format!("<item><title>{n}</title><link>{link}</link><guid>{n}</guid></item>");
        let (alone, beside) = (rss(&item(1)), rss(&(item(1) + &item(2))));
        assert_eq!(alone.items[0].item_id, beside.items[0].item_id, "{link}");
    }
}

#[test]
fn item_that_links_to_the_page_of_another_is_named() {
    let parsed = rss(
        "<item><title>1</title><link>https://e.org/a</link></item><item><title>2</title><link>https://e.org/a</link></item>",
    );
    assert_eq!(parsed.items.len(), 1);
    assert_eq!(
        messages(&parsed)[0],
        "news/feed.xml, item 2: links to the same page as an earlier item; \
         if each item has its own guid, set guid_is_identity for this source"
    );
}

#[test]
fn items_that_share_a_front_page_are_told_apart_by_their_guids() {
    let item = |guid: &str, title: &str| {
        format!(
            "<item><title>{title}</title><link>https://e.org/</link><guid>{guid}</guid><pubDate>Wed, 04 Apr 2018 10:01:30 -0400</pubDate></item>"
        )
    };
    let parsed = rss(&format!("{}{}", item("1", "One"), item("2", "Two")));

    assert_eq!(parsed.items.len(), 2);
    assert_ne!(parsed.items[0].item_id, parsed.items[1].item_id);
}

#[test]
fn item_that_is_in_the_feed_twice_is_one() {
    let parsed = rss(&format!("<item>{DATED}</item><item>{DATED}</item>"));
    assert_eq!(parsed.items.len(), 1);
}

#[test]
fn rss_of_1999_is_still_read() {
    let parsed = parse_text(
        "<rdf:RDF xmlns:rdf=\"http://www.w3.org/1999/02/22-rdf-syntax-ns#\" \
         xmlns=\"http://my.netscape.com/rdf/simple/0.9/\"><channel><title>t</title><link>https://e.org/</link>\
         </channel><item><title>AMD ships</title><link>https://e.org/1</link></item></rdf:RDF>",
    );
    assert_eq!(parsed.items[0].title, "AMD ships");
}

#[test]
fn malformed_item_affects_no_other() {
    let good = "<item><title>good</title></item>";
    for bad in [
        "<item><title>A <br> C</title></item>",
        "<item><title>A</b></title></item>",
        "<item><title>A</title><description><b>x</description></item>",
        "<item><title>A</title><description><![CDATA[ cut</description></item>",
        "<item><title a='>A</title></item>",
        "<item><title>A</title>",
        "<item><title>A",
    ] {
        let parsed = rss(&format!("{good}{bad}{good}<item><title>last</title></item>"));
        let titles: Vec<&str> = parsed.items.iter().map(|item| item.title.as_str()).collect();
        assert_eq!(titles, ["good", "last"], "{bad}");
        assert!(messages(&parsed).iter().any(|error| error.contains("item 2: cannot be read")), "{parsed:?}");
    }
}

#[test]
fn items_that_never_end_are_read_a_bounded_number_of_times() {
    assert!(!rss(&"<item><!--".repeat(200_000)).errors.kept.is_empty());
}

#[test]
fn json_item_with_odd_values_is_read() {
    let parsed = parse_text(
        r#"{"version":"https://jsonfeed.org/version/1","items":[
        {"id":17,"title":"number"},{"id":"2","title":"half \ud83d a pair"},
        {"id":"3","title":"t","content_html":"","content_text":"the text"}]}"#,
    );
    let titles: Vec<&str> = parsed.items.iter().map(|item| item.title.as_str()).collect();
    assert_eq!(titles, ["number", "half \u{fffd}\u{fffd}\u{fffd} a pair", "t"]);
    assert_eq!(parsed.items[2].text, "the text");
}

#[test]
fn text_is_markup_only_where_its_format_says_so() {
    let json = |item: &str| format!(r#"{{"version":"https://jsonfeed.org/version/1","items":[{item}]}}"#);
    let atom = |parts: &str| format!("<feed><entry>{parts}</entry></feed>");
    for (text, title, body) in [
        (json(r#"{"title":"Apple <AAPL.O> beats","content_text":"a<b"}"#), "Apple <AAPL.O> beats", "a<b"),
        (json(r#"{"title":"R&amp;D","content_html":"<p>a&lt;b"}"#), "R&amp;D", "a<b"),
        (atom("<title>if a&lt;b then</title><summary>c&lt;d</summary>"), "if a<b then", "c<d"),
        (
            atom(
                "<title type=\"html\">&lt;b>A&lt;/b></title><content type=\"text/html\">x&lt;br>y</content>",
            ),
            "A",
            "x\ny",
        ),
    ] {
        let item = parse_text(&text).items.remove(0);
        assert_eq!((item.title.as_str(), item.text.as_str()), (title, body));
    }
    let item = rss(
        "<item><title>Apple &lt;AAPL.O> &amp;amp; AT&amp;T</title><description>&lt;p>x</description></item>",
    );
    assert_eq!(item.items[0].title, "Apple <AAPL.O> & AT&T");
    assert_eq!(item.items[0].text, "x");
}

fn shown(item: &FeedItem) -> String {
    let published = item.published_at.map_or_default(crate::instant::text);
    format!("{published} {} {}", item.title, item.link.as_ref().map_or("", Url::as_str))
}

#[test]
fn completed_link_leaves_the_identity_as_it_was() {
    for (feed, identity) in [
        ("<rss><item><title>A</title><guid>https://e.org/n/1</guid></item></rss>", "guid:https://e.org/n/1"),
        ("<rss><item><title>A</title><link>//e.org/n/1</link><guid>7</guid></item></rss>", "guid:7"),
        (
            "<rss><channel><image><link>https://i.org/</link></image><item><title>A</title><link>/n/1</link></item>\
          <link>https://e.org/home</link></channel></rss>",
            "title:A",
        ),
        (
            "<feed xml:base='https://e.org/'><entry xml:base='n/'><title>A</title><link href='1'/></entry></feed>",
            "title:A",
        ),
        (
            "<feed><link href='https://e.org/n/'/><entry><title>A</title><link href='1'/></entry></feed>",
            "title:A",
        ),
        (
            r#"{"version":"https://jsonfeed.org/version/1","home_page_url":"https://e.org","items":[{"title":"A","url":"n/1"}]}"#,
            "title:A",
        ),
    ] {
        let item = &parse_text(feed).items[0];
        assert_eq!(shown(item), " A https://e.org/n/1", "{feed}");
        assert_eq!(item.item_id, sha256_hex(identity.as_bytes()), "{feed}");
    }
}

#[test]
fn quotes_within_a_headline_stay_and_a_stray_one_hides_no_row() {
    let parsed = parse_text("date\ttitle\n2018-04-04T08:00Z\t\"No comment\", says Acme\n");
    assert_eq!(parsed.items[0].title, "\"No comment\", says Acme");

    let parsed = parse_text("date,title\n2018-04-04T08:00Z,\"No comment\n2018-04-04T09:00Z,Acme \"falls\n");
    assert!(parsed.is_refused && messages(&parsed)[0].contains("line 2 has a quote that is not closed"));
}

#[test]
fn element_called_item_inside_an_item_is_no_story() {
    for inner in ["<item>AAPL</item>", "<related><item><title>Other</title></item><item/></related>"] {
        let parsed = rss(&format!("<item>{inner}{DATED}</item>"));
        assert_eq!((parsed.items, parsed.errors.total), (rss(&format!("<item>{DATED}</item>")).items, 0));
    }
}

#[test]
fn many_unclosed_items_cost_no_closed_one() {
    let pairs: Vec<_> =
        (0..200).map(|n| format!("<item><title>open</title><item><title>{n}</title></item>")).collect();
    assert_eq!(rss(&pairs.concat()).items.len(), 200);
}

#[test]
fn tickers_change_neither_identity_nor_revision() {
    let [plain, tagged] = ["", "<category type='symbol'>AAPL</category>"]
        .map(|tag| rss(&format!("<item>{tag}{DATED}</item>")).items.remove(0));
    assert_eq!(tagged, FeedItem { symbols: vec!["AAPL".to_owned()], ..plain });
}
