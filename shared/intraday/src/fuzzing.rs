//! Properties that hold for any input: nothing panics, and nothing is left out without a report.
//!
//! The tests below check each property with a bounded number of damaged documents. `make fuzz` searches for
//! bytes that break one, guided by coverage.

#![allow(clippy::unwrap_used, reason = "a property that does not hold panics")]

use std::sync::LazyLock;

use crate::collect::CollectRequest;
use crate::config::{Config, location};
use crate::input::error::Origin;
use crate::input::printable::is_unprintable;
use crate::input::records::Shape;
use crate::input::{bars, feeds};

static CONFIG: LazyLock<Config> = LazyLock::new(|| Config::load(location::BUNDLED).unwrap());

fn origin(file: &str) -> Origin {
    Origin::new("fuzz", file)
}

/// A request is either refused or valid: a range never ends before it begins.
pub fn collector(bytes: &[u8]) {
    let Ok(event) = serde_json::from_slice(bytes) else { return };
    if let Ok(CollectRequest::Range { from, to, .. }) = CollectRequest::parse(event) {
        assert!(from <= to);
    }
}

/// Every item can be stored and shown. A document without items has an error.
pub fn feed(bytes: &[u8]) {
    let parsed = feeds::parse(bytes, &origin("feed.xml"), CONFIG.dataset("us8").unwrap());
    assert!(
        !parsed.items.is_empty() || !parsed.errors.kept.is_empty(),
        "a feed without items and without an error"
    );
    for item in parsed.items {
        assert!(!item.title.is_empty() && !item.title.contains('\n'));
        assert!(!item.title.chars().any(is_unprintable), "{:?}", item.title);
        assert!(!item.text.chars().any(|c| is_unprintable(c) && c != '\n'), "{:?}", item.text);
        assert_eq!((item.item_id.len(), item.text_digest.len()), (64, 64));
    }
}

/// Every bar is plausible and lies in a minute of the calendar. A file without bars has an error.
pub fn bars(bytes: &[u8]) {
    let dataset = CONFIG.dataset("us8").unwrap();
    let parsed = bars::parse(bytes, &origin("bars.csv"), dataset, &Shape::default(), |_| true);
    for start in parsed.bars.keys() {
        let _session = dataset.session_date(*start);
    }
    assert!(
        !parsed.bars.is_empty() || !parsed.errors.kept.is_empty(),
        "a file without bars and without an error"
    );
    for bar in parsed.bars.values().flat_map(|bars| bars.values()) {
        assert!(bar.low <= bar.open.min(bar.close) && bar.high >= bar.open.max(bar.close));
    }
}

#[cfg(test)]
mod tests {
    use testkit::damage::withstand;

    const RSS: &str = "<?xml version=\"1.0\"?><rss version=\"2.0\"><channel><title>t</title><link>https://e.org/</link>\
        <description>d</description><item><title>Apple beats estimates</title><link>https://e.org/apple</link>\
        <guid>1</guid><pubDate>Wed, 04 Apr 2018 10:01:30 -0400</pubDate>\
        <description>&lt;p&gt;Shares rose.&lt;/p&gt;</description></item></channel></rss>";

    const ATOM: &str = "<feed xmlns=\"http://www.w3.org/2005/Atom\"><title>f</title><id>f</id>\
        <updated>2018-04-04T14:00:00Z</updated><entry><id>1</id><title type=\"html\">A &amp;amp; B</title>\
        <link href=\"https://e.org/a\"/><updated>2018-04-04T14:00:00Z</updated>\
        <content type=\"xhtml\"><div xmlns=\"http://www.w3.org/1999/xhtml\"><p>rose</p></div></content></entry></feed>";

    /// Markup that once made a parser panic or use up all memory or time.
    const MARKUP: &str = "<rss version=\"2.0\"><channel><item><title>a&#0;b</title><description><![CDATA[\
        <table><tr><td>a</td><td colspan=\"2\" rowspan=\"2\">b</td></tr></table>\
        <table><tr><td colspan=\"18446744073709551615\">a</td><td>b</td></tr></table>\
        <font size=1><font size=2><p>x<p>y<blockquote><blockquote><div><div>z<script>if (a<b)</script>\
        ]]></description></item></channel></rss>";

    const JSON: &str = r#"{"version":"https://jsonfeed.org/version/1","title":"t","items":[{"id":"1","title":"A","url":"https://e.org/a","content_html":"<p>rose</p>","date_published":"2018-04-04T14:00:00Z"}]}"#;

    const CSV: &str = "timestamp,symbol,open,high,low,close,volume\n\
        2018-04-04 09:30:00,AAPL,10.0,11,9.50,10.5,100.0\n2018-04-04 09:31:00,\"AAPL\",10,11,9,10,100\n";

    const SEMICOLONS: &str =
        "time;open;high;low;close;volume\n2018-04-04T13:30:00Z;10.0;11;9.50;10.5;100.0\n";

    const EXPORT: &str = "sep=;\rPrices\rdate;time;o;h;l;c;note\r\
        Apr 4, 2018;9:30 AM GMT-4;1.010,5;1,1e3;9 €;1.010;\"a \"\"b\"\"\rc\"\r20180404;93100;1;1;1;1;\r";

    const LINES: &str =
        "{\"t\":1522848660.0,\"o\":1,\"h\":1,\"l\":1,\"c\":1}\n{\"t\":\"é\",\"o\":NaN}\n[1]\n";

    const ROWS: &str = r#"[{"t":"2018-04-04T13:30:00Z","o":10,"h":11,"l":9,"c":10.5,"v":1e2},{"t":1522848660000,"o":"1","h":1,"l":1,"c":null,"v":0}]"#;

    const RANGE: &str =
        r#"{"dataset":"us8","from":"2018-04-04T13:30:00Z","to":"2018-04-04T20:00:00Z","backfill":true}"#;

    const AT: &str = r#"{"dataset":"us8","at":"2018-04-04T09:31:00-04:00"}"#;

    #[test]
    fn request_of_any_bytes_is_understood_or_refused() {
        withstand(&[RANGE, AT, "{}"], super::collector);
    }

    mod medium {
        use super::*;
        use crate::fuzzing::{bars, feed};

        #[test]
        fn feed_of_any_bytes_has_items_or_says_what_is_wrong() {
            withstand(&[RSS, ATOM, MARKUP, JSON], feed);
        }

        #[test]
        fn file_of_any_bytes_has_bars_that_make_sense_or_says_what_is_wrong() {
            withstand(&[CSV, SEMICOLONS, EXPORT, LINES, ROWS], bars);
        }
    }
}
