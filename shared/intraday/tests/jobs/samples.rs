//! Answers of real providers, read as a declaration or a preset says.
//!
//! `TAILCAR_SAMPLES` names the folder that has them; `make test-samples` sets it. They are
//! not part of the project: `src/records/tests.rs` has documents of the same shapes.

use std::path::{Path, PathBuf};

use intraday::config::location::BUNDLED;
use intraday::config::{Config, Dataset};
use intraday::input::bars;
use intraday::input::error::{InputErrors, Origin};
use intraday::input::feeds;
use intraday::instant;

/// Bars: file, time zone, what the source's configuration says, and the number of bars, the first and the last minute,
/// and the errors.
const BARS: &[(&str, &str, &str, &str)] = &[
    (
        "AAPL_2025-07-29_ext_hours_naive.csv",
        "America/New_York",
        "",
        "959, 2025-07-29T08:00:00Z to 2025-07-29T23:59:00Z",
    ),
    (
        "alpaca_shape_AAPL_AMZN_2024-04-04.json",
        "America/New_York",
        "preset = 'alpaca'",
        "749, 2024-04-04T13:30:00Z to 2024-04-04T19:59:00Z",
    ),
    (
        "alphavantage_MSFT_intraday_1min.json",
        "America/New_York",
        "preset = 'alphavantage'",
        "100, 2017-12-18T18:17:00Z to 2017-12-18T19:56:00Z",
    ),
    (
        "amzn_2024-04-04_objects_utc_desc.json",
        "America/New_York",
        "rows = '$[*]'",
        "366, 2024-04-04T13:30:00Z to 2024-04-04T19:59:00Z",
    ),
    (
        "av_desc_2019-02-14/AMZN_1min.csv",
        "America/New_York",
        "",
        "388, 2019-02-14T14:31:00Z to 2019-02-14T21:00:00Z",
    ),
    (
        "av_desc_2019-02-14/MU_1min.csv",
        "America/New_York",
        "",
        "388, 2019-02-14T14:31:00Z to 2019-02-14T21:00:00Z",
    ),
    (
        "av_desc_2019-02-14/SPY_1min.csv",
        "America/New_York",
        "",
        "390, 2019-02-14T14:31:00Z to 2019-02-14T21:00:00Z",
    ),
    (
        "av_desc_2019-02-14/TSLA_1min.csv",
        "America/New_York",
        "",
        "388, 2019-02-14T14:31:00Z to 2019-02-14T21:00:00Z",
    ),
    (
        "binance_ADABTC_klines_headerless.csv",
        "UTC",
        "columns = ['timestamp', 'open', 'high', 'low', 'close', 'volume', '', '', '', '', '', '']",
        "10, 2021-11-27T00:00:00Z to 2021-11-27T00:09:00Z",
    ),
    (
        "binance_BTCUSDT_klines_1m.json",
        "UTC",
        "preset = 'binance'",
        "1000, 2024-09-04T02:27:00Z to 2024-09-04T19:06:00Z",
    ),
    (
        "ibkr_AAPL_2025-09-26_offset_ext_hours.csv",
        "America/New_York",
        "",
        "960, 2025-09-26T08:00:00Z to 2025-09-26T23:59:00Z",
    ),
    (
        "krx_ls_t8412_078020_2024-09.json",
        "Asia/Seoul",
        "rows = '$.t8412OutBlock1[*]'\nfields = { volume = 'jdiff_vol', symbol = '$.t8412OutBlock.shcode' }",
        "500, 2024-09-06T02:13:00Z to 2024-09-09T04:11:00Z",
    ),
    (
        "per_symbol_2018-04-04/AAPL.csv",
        "America/New_York",
        "",
        "391, 2018-04-04T13:30:00Z to 2018-04-04T20:00:00Z",
    ),
    (
        "per_symbol_2018-04-04/SNAP.csv",
        "America/New_York",
        "",
        "390, 2018-04-04T13:31:00Z to 2018-04-04T20:00:00Z",
    ),
    (
        "per_symbol_2018-04-04/TSLA.csv",
        "America/New_York",
        "",
        "391, 2018-04-04T13:30:00Z to 2018-04-04T20:00:00Z",
    ),
    (
        "polygon_aggs_AAPL_3bars.json",
        "America/New_York",
        "preset = 'polygon'",
        "3, 2025-02-25T09:00:00Z to 2025-02-25T09:02:00Z",
    ),
    (
        "us8_2018-04-04_long_naive_et.csv",
        "America/New_York",
        "",
        "3127, 2018-04-04T13:30:00Z to 2018-04-04T20:00:00Z",
    ),
    (
        "yahoo_v8_AAPL_2018-05-29.json",
        "America/New_York",
        "preset = 'yahoo'",
        "390, 2018-05-29T13:30:00Z to 2018-05-29T19:59:00Z",
    ),
    (
        "yahoo_v8_AAPL_2021-01-11_nulls.json",
        "America/New_York",
        "preset = 'yahoo'",
        "240, 2021-01-11T14:30:00Z to 2021-01-11T18:29:00Z; s/yahoo_v8_AAPL_2021-01-11_nulls.json, row 241: has no prices: nothing was traded",
    ),
    (
        "yahoo_v8_AMZN_2023-05-02_last30min.json",
        "America/New_York",
        "preset = 'yahoo'",
        "31, 2023-05-02T19:30:00Z to 2023-05-02T20:00:00Z",
    ),
    (
        "yahoo_v8_GSPC_2018-05-29.json",
        "America/New_York",
        "preset = 'yahoo'",
        "390, 2018-05-29T13:30:00Z to 2018-05-29T19:59:00Z",
    ),
    (
        "yahoo_v8_O_F_mostly_null.json",
        "America/New_York",
        "preset = 'yahoo'",
        r"151, 2018-05-29T04:30:00Z to 2018-05-30T01:25:00Z; s/yahoo_v8_O_F_mostly_null.json, row 2: has no prices, nor do 1154 others: nothing was traded",
    ),
    (
        "yahoo_v8_SPY_2018-05-29.json",
        "America/New_York",
        "preset = 'yahoo'",
        "390, 2018-05-29T13:30:00Z to 2018-05-29T19:59:00Z",
    ),
    (
        "yahoo_v8_not_found.json",
        "America/New_York",
        "preset = 'yahoo'",
        r#"0, none to none; s/yahoo_v8_not_found.json: has no rows at the expected location; it contains "{"chart":{"result":null,"error":{"code":"Not Found","description":"No data found, symbol may be del…""#,
    ),
    (
        "zerodha_minute_offset_no_colon.json",
        "Asia/Kolkata",
        "rows = '$.data.candles[*]'\ncolumns = ['timestamp', 'open', 'high', 'low', 'close', 'volume']",
        r#"6, 2017-12-15T03:45:00Z to 2017-12-15T03:50:00Z; s/zerodha_minute_offset_no_colon.json, row 1, symbol: "zerodha" is not one of the dataset's instruments; its bars are kept (`symbols` renames it)"#,
    ),
];

/// News: file, what the source's configuration says, and the number of items and the errors.
const NEWS: &[(&str, &str, &str)] = &[
    ("alpaca_benzinga_news.json", "preset = 'alpaca'", "2"),
    ("bbc_urdu.rss.xml", "", "26"),
    ("bbc_world.rss.xml", "", "16"),
    ("braingle_guid_dupes.rss.xml", "", "1"),
    ("breakingnews_ie_business_bom.rss.xml", "", "10"),
    ("cnbc_world_2026-03.rss.xml", "", "30"),
    ("daringfireball.jsonfeed.json", "", "48"),
    (
        "feedjira_invalid_date.rss.xml",
        "",
        r#"2; s/feedjira_invalid_date.rss.xml: cannot be read after item 2: "the document ends unexpectedly""#,
    ),
    (
        "finanzen_net_declared_latin1_is_utf8.rss.xml",
        "encoding = 'utf-8'",
        "15; s/finanzen_net_declared_latin1_is_utf8.rss.xml, date: 15 item(s) have no date, so they are causes only if they are new \
         in a live feed",
    ),
    ("fp_big5.xml", "", "0; s/fp_big5.xml: the feed has no items"),
    (
        "fp_bozo_encoding_mismatch_crash.xml",
        "encoding = 'windows-1252'",
        "1; s/fp_bozo_encoding_mismatch_crash.xml, date: 1 item(s) have no date, so they are causes only if they are new in a live feed",
    ),
    ("fp_utf-8-bom.xml", "", "0; s/fp_utf-8-bom.xml: the feed has no items"),
    ("golem_iso8859-1.rss.xml", "", "40"),
    (
        "google_news_reuters_markets.rss.xml",
        "",
        "100; s/google_news_reuters_markets.rss.xml, date: 15 item(s) have no time of day, so they are never causes",
    ),
    ("guardian_rss2.0.rss.xml", "", "55"),
    ("heise.atom.xml", "", "15"),
    (
        "heise_rdf0.9.xml",
        "",
        "60; s/heise_rdf0.9.xml, date: 60 item(s) have no date, so they are causes only if they are new in a live feed",
    ),
    ("ilmessaggero_no_decl.rss.xml", "", "1"),
    ("jornal_noticias_iso8859-1.rss.xml", "", "40"),
    ("korean_headlines_2026-08.json", "rows = '$.*[*]'\nfields = { published = 'pubDate' }", "16"),
    ("minutos20_rss1.0.rdf.xml", "", "15"),
    ("newsapi_apple_2019-06-20.json", "preset = 'newsapi'", "20"),
    ("nyt_business_2026-03.rss.xml", "", "50"),
    ("orf_at_rss1.0_bom.rdf.xml", "", "50"),
    ("polygon_news_NFLX.json", "preset = 'polygon'", "1"),
    (
        "relurl_1.rss.xml",
        "",
        "2; s/relurl_1.rss.xml, date: 1 item(s) have no time of day, so they are never causes",
    ),
    ("reuters_world.rss.xml", "", "10"),
    ("seekingalpha_AAPL_2026-03.rss.xml", "", "20"),
    ("theverge.atom.xml", "", "10"),
    ("wiganwarriors.atom.xml", "", "10"),
    ("yahoo_search_news_AAPL.json", "preset = 'yahoo'", "4"),
];

fn samples(kind: &str) -> PathBuf {
    Path::new(&std::env::var_os("TAILCAR_SAMPLES").expect("run it with `make test-samples`")).join(kind)
}

/// A dataset that trades around the clock, whose source of `kind` is described by `declaration`.
fn dataset(zone: &str, kind: &str, declaration: &str) -> Dataset {
    let folder = format!("folder = \"input/{kind}\"");
    let text = BUNDLED
        .replace("calendar = \"XNYS\"", "")
        .replace("America/New_York\"", &format!("{zone}\""))
        .replace("first_window = \"09:30\"", "first_window = \"00:00\"")
        .replace("last_window = \"16:00\"", "last_window = \"23:59\"")
        .replace("\"Fri\"]", "\"Fri\", \"Sat\", \"Sun\"]")
        .replace(&folder, &format!("{folder}\n{declaration}"));
    let others = ["078020", "ADABTC", "BTCUSDT", "MU", "O=F", "SPY", "^GSPC"];
    let others = others.map(|symbol| format!("[[datasets.us8.instruments]]\nsymbol = '{symbol}'\n"));
    Config::load(&format!("{text}\n{}", others.concat())).unwrap().datasets.remove(0)
}

fn shown(errors: &InputErrors) -> String {
    errors.kept.iter().flat_map(|error| ["; ".to_owned(), error.to_string()]).collect()
}

/// Fails with all `found` texts that are not as expected, and with all files of `folder` that are not listed.
fn compare(folder: &Path, found: &[(&str, String, &str)]) {
    let wrong = found.iter().filter(|(_, found, expected)| found != expected);
    let wrong: Vec<String> = wrong.map(|(file, found, _)| format!("{file}\n  {found}")).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    let entries = folder.read_dir().unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    for name in entries {
        assert!(found.iter().any(|(file, ..)| file.starts_with(&name)), "{name} is not tested");
    }
}

#[test]
#[ignore = "needs real market data: make test-samples"]
fn bars_of_real_providers_are_read_completely_or_refused_with_a_reason() {
    let folder = samples("bars");
    let read = |(file, zone, declaration, expected): &(&'static str, &str, &str, &'static str)| {
        let dataset = dataset(zone, "bars", declaration);
        let bytes = std::fs::read(folder.join(file)).unwrap();
        let found = bars::parse(&bytes, &Origin::new("s", file), &dataset, &dataset.bars[0].shape, |_| true);
        let count = found.bars.values().flatten().count();
        let minute =
            |start: Option<&_>| start.map_or_else(|| "none".to_owned(), |start| instant::text(*start));
        let (first, last) = (minute(found.bars.keys().next()), minute(found.bars.keys().next_back()));
        (*file, format!("{count}, {first} to {last}{}", shown(&found.errors)), *expected)
    };
    compare(&folder, &BARS.iter().map(read).collect::<Vec<_>>());
}

#[test]
#[ignore = "needs real market data: make test-samples"]
fn news_of_real_publishers_are_read_completely_or_refused_with_a_reason() {
    let folder = samples("news");
    let read = |(file, declaration, expected): &(&'static str, &str, &'static str)| {
        let dataset = dataset("UTC", "news", declaration);
        let bytes = std::fs::read(folder.join(file)).unwrap();
        let feed = feeds::read(&bytes, &Origin::new("s", file), &dataset.news[0], &dataset);
        (*file, format!("{}{}", feed.items.len(), shown(&feed.errors)), *expected)
    };
    compare(&folder, &NEWS.iter().map(read).collect::<Vec<_>>());
}
