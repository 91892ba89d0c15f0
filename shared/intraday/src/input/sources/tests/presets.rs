//! What the presets ask their providers for. Nothing is sent.

use super::*;
use crate::input::feeds;
use crate::input::sources::key::KeyTexts;
use crate::input::sources::request;

/// A dataset whose first symbol is in lower case, and whose source of `kind` has `entries`.
fn dataset(kind: &str, entries: &str) -> Dataset {
    let text = BUNDLED.replace(&format!("folder = \"input/{kind}\""), entries).replace("\"AAPL\"", "'aapl'");
    Config::load(&text).unwrap().datasets.remove(0)
}

/// The addresses for the first symbol, from the last minute of April 2018 to the first of May.
fn addresses(dataset: &Dataset, source: &InputSource) -> Vec<String> {
    let Location::Http(request) = &source.location else { panic!("{source:?}") };
    let [from, until] = ["2018-04-30T20:00:00Z", "2018-05-01T13:31:00Z"].map(|text| text.parse().unwrap());
    let asks = request::spans(request, &Ask { instruments: vec![0], from, until }, dataset, FileKind::Bars);
    let key = KeyTexts::from([("key".to_owned(), "K".to_owned())]);
    asks.iter()
        .map(|ask| {
            request::address(request, &request::question(request, source, dataset, ask), None, &key).unwrap()
        })
        .collect()
}

#[test]
fn symbol_and_times_are_sent_as_the_provider_writes_them() {
    for (entries, expected) in [
        ("preset = 'alpaca'", "?symbols=AAPL&start=2018-04-30T20%3A00%3A00Z&"),
        (
            "preset = 'binance'",
            "data-api.binance.vision/api/v3/klines?symbol=AAPL&interval=1m&startTime=1525118400000&",
        ),
        (
            "preset = 'polygon'",
            "api.massive.com/v2/aggs/ticker/AAPL/range/1/minute/1525118400000/1525181460000?",
        ),
        ("preset = 'polygon'\nsymbols = { AAPL = 'AAPLpB' }", "/ticker/AAPLpB/"),
        ("preset = 'yahoo'", "/chart/AAPL?interval=1m&period1=1525118340&period2=1525181460"),
        ("url = 'https://e.org/{symbol}/{to}'\nurl_time = '%H%M'\ntime_label = 'end'", "e.org/aapl/0932"),
    ] {
        let dataset = dataset("bars", entries);
        let address = &addresses(&dataset, &dataset.bars[0])[0];
        assert!(address.contains(expected), "{address}");
    }
}

#[test]
fn alphavantage_is_asked_for_its_latest_bars_and_for_each_month_of_a_range() {
    let dataset = dataset("bars", "preset = 'alphavantage'");
    let (latest, months) =
        (addresses(&dataset, &dataset.bars[0]), addresses(&dataset, &dataset.bars[0].for_ranges()));

    assert!(
        matches!(&latest[..], [one] if one.contains("adjusted=false&entitlement=realtime")),
        "{latest:?}"
    );
    assert!(
        matches!(&months[..], [april, may] if april.contains("month=2018-04&") && may.contains("month=2018-05&")),
        "{months:?}"
    );
}

#[test]
fn own_address_replaces_both_of_the_presets() {
    let source = dataset("bars", "preset = 'alphavantage'\nurl = 'https://e.org/{symbol}'").bars.remove(0);
    assert_eq!(*source.for_ranges(), source);
}

#[test]
fn limit_of_alphavantage_is_told_from_its_bars_and_its_errors() {
    let source = dataset("bars", "preset = 'alphavantage'").bars.remove(0);
    let Location::Http(request) = &source.location else { panic!("{source:?}") };
    let is_throttled =
        |name| request::is_throttled(request, format!("{{\"{name}\": \"x\"}}").as_bytes(), &source.shape);
    assert_eq!(
        ["Information", "Note", "Meta Data", "Error Message"].map(is_throttled),
        [true, true, false, false]
    );
}

#[test]
fn newsapi_stays_within_100_requests_a_day_and_gives_no_cut_text() {
    let source = dataset("news", "preset = 'newsapi'").news.remove(0);
    let response = br#"{"articles": [{"title": "A", "url": "https://e.org/a", "description": "Whole.", "content": "Cu [+9 chars]"}]}"#;

    assert_eq!(
        feeds::read(response, &Origin::new("s", "a"), &source, &crate::fixture::IN_UTC).items[0].text,
        "Whole."
    );
    assert!(source.pace.interval * 100 >= chrono::TimeDelta::days(1));
    assert_eq!(dataset("news", "preset = 'newsapi'\nfolder = 'x'").news[0].pace.interval.num_minutes(), 1);
}

#[test]
fn yahoo_is_asked_for_extended_hours_only_by_their_dataset() {
    let mut dataset = dataset("bars", "preset = 'yahoo'");
    assert!(dataset.session.extend());
    for (dataset, ending) in [(dataset.extended().unwrap(), "true"), (dataset, "false")] {
        let address = &addresses(&dataset, &dataset.bars[0])[0];
        assert!(address.ends_with(&format!("&includePrePost={ending}")), "{address}");
    }
}

#[test]
fn hours_without_a_trade_are_no_failure_of_a_preset() {
    for (preset, response) in [
        ("alpaca", r#"{"bars": {}, "next_page_token": null}"#),
        (
            "yahoo",
            r#"{"chart": {"result": [{"meta": {"symbol": "AAPL"}, "indicators": {"quote": [{}]}}], "error": null}}"#,
        ),
    ] {
        let dataset = dataset("bars", &format!("preset = '{preset}'"));
        let (origin, shape) = (Origin::new("s", "AAPL"), &dataset.bars[0].shape);
        let found = crate::input::bars::parse(response.as_bytes(), &origin, &dataset, shape, |_| true);
        assert!(!found.incomplete && found.rejected.is_empty(), "{preset}: {found:?}");
    }
}

#[test]
fn search_asks_for_each_company_by_its_first_name_or_else_its_symbol() {
    let mut dataset = dataset("news", "preset = 'google_korea'");
    assert_eq!(dataset.news[0].batch_size(), Some(1));
    for (names, expected) in
        [(&["한 & Co", "Han"][..], "?q=%ED%95%9C+%26+Co+when:1d&"), (&[], "?q=aapl+when")]
    {
        dataset.instruments[0].names = names.iter().map(ToString::to_string).collect();
        let address = &addresses(&dataset, &dataset.news[0])[0];
        assert!(address.contains(expected), "{address}");
    }
}
