//! What a source's configuration changes about its bars.

use std::assert_matches;

use super::*;
use crate::input::error::Severity;

/// Parses a document of the source that has `entries`, in a dataset with symbols of several markets.
fn parse_with(entries: &str, file: &str, text: &str) -> FoundBars {
    let config = location::BUNDLED.replace("\"input/bars\"", &format!("'x'\n{entries}"));
    let more = ["BRK.B", "BTC/USD", "SAP", "SAP.DE"]
        .map(|symbol| format!("\n[[datasets.us8.instruments]]\nsymbol = '{symbol}'"));
    let dataset = Config::load(&(config + &more.concat())).unwrap().datasets.remove(0);
    parse(text.as_bytes(), &Origin::new("bars", file), &dataset, &dataset.bars[0].shape, |_| true)
}

fn opening_bar(found: &FoundBars) -> &Bar {
    found.bars[&minute("2018-04-04T13:30:00Z")].values().next().unwrap()
}

#[test]
fn bar_has_the_datasets_symbol_whatever_the_source_calls_it() {
    let (bare, spelled) = (
        "t,o,h,l,c,v\n2018-04-04 09:30,1,1,1,1,1\n",
        "symbols = { 'BRK.B' = 'BRK-B', 'BTC/USD' = 'BTC USD' }",
    );
    for (entries, file, text, expected) in [
        ("", "BRK.B", bare, "BRK.B"),
        ("", "BTC/USD", bare, "BTC/USD"),
        ("", "SAP.DE", bare, "SAP.DE"),
        ("symbol = 'btc/usd'", "export.csv", bare, "BTC/USD"),
        (spelled, "brk-b_1min.csv", bare, "BRK.B"),
        (spelled, "a.csv", &format!("{HEADER}\n{GOOD}\n").replace("AAPL", "BTC USD"), "BTC/USD"),
    ] {
        let found = parse_with(entries, file, text);
        assert_eq!((opening_bar(&found).symbol.as_str(), found.errors.total), (expected, 0));
    }
}

#[test]
fn bar_without_volume_is_flagged_and_one_with_zero_is_not() {
    for (entries, text, is_missing) in [
        ("", "t,o,h,l,c\n1522848600,1,1,1,1\n", true),
        ("", "t,o,h,l,c,v\n1522848600,1,1,1,1,\n", true),
        ("missing = ['-1']", "t,o,h,l,c,v\n1522848600,1,1,1,1,-1\n", true),
        ("missing = ['-1']", "t,o,h,l,c,v\n1522848600,1,1,1,1,-1.0\n", true),
        ("fields = { volume = 'size' }", r#"[{"t":1522848600,"o":1,"h":1,"l":1,"c":1}]"#, true),
        ("", "t,o,h,l,c,v\n1522848600,1,1,1,1,0\n", false),
    ] {
        let found = parse_with(entries, "AAPL", text);
        let bar = opening_bar(&found);
        assert_eq!(
            (bar.volume.is_zero(), bar.volume_missing, found.errors.total),
            (true, is_missing, is_missing.into()),
            "{text}"
        );
    }
}

#[test]
fn bar_labelled_by_its_end_belongs_to_the_minute_before() {
    for label in ["09:31", "09:30:59", "09:30:59.999"] {
        let found =
            parse_with("time_label = 'end'", "AAPL", &format!("t,o,h,l,c,v\n2018-04-04 {label},1,1,1,1,1\n"));
        assert_eq!(found.bars.into_keys().collect::<Vec<_>>(), [minute("2018-04-04T13:30:00Z")], "{label}");
    }
}

fn from_yahoo(time: u64, price: &str) -> FoundBars {
    let quote = format!(r#"{{"open":[{price}],"high":[{price}],"low":[{price}],"close":[{price}]}}"#);
    let result =
        format!(r#"{{"meta":{{"symbol":"AAPL"}},"timestamp":[{time}],"indicators":{{"quote":[{quote}]}}}}"#);
    parse_with("preset = 'yahoo'", "AAPL", &format!(r#"{{"chart":{{"result":[{result}]}}}}"#))
}

#[test]
fn noise_of_32_bit_prices_is_removed_and_no_real_digit() {
    for price in ["187.755", "1.08345", "0.000742", "0.00002715", "0.000000001234", "104321.45"] {
        let noisy = format!("{:e}", f64::from(price.parse::<f32>().unwrap()));
        assert_eq!(opening_bar(&from_yahoo(1_522_848_600, &noisy)).close.to_string(), price);
    }
    assert_eq!(opening_bar(&from_yahoo(1_522_848_600, "630123.46")).close.to_string(), "630123.46");
}

#[test]
fn live_quote_is_neither_a_bar_nor_an_error() {
    let found = from_yahoo(1_522_848_613, "10");
    assert_eq!(
        (found.bars.len(), found.incomplete, found.rejected.len(), found.errors.total),
        (0, false, 0, 0)
    );
}

/// Each bar as "minute symbol close", and each remark.
fn summary(entries: &str, file: &str, text: &str) -> Vec<String> {
    let found = parse_with(entries, file, text);
    let bars = found.bars.iter().flat_map(|(at, minute)| {
        minute
            .values()
            .map(move |bar| format!("{} {} {}", at.format("%R"), bar.symbol, bar.close.normalize()))
    });
    bars.chain(found.errors.kept.iter().map(|error| error.message.clone())).collect()
}

#[test]
fn second_header_row_gives_each_column_its_symbol() {
    let (prices, tickers) = (
        "Price,Close,Close,High,High,Low,Low,Open,Open,Volume,Volume\n",
        "Ticker,AMD,SAP,AMD,SAP,AMD,SAP,AMD,SAP,AMD,SAP\n",
    );
    let rows = "Datetime,,,,,,,,,,\n2018-04-04 09:30,1,2,1,2,1,2,1,2,5,5\n";
    for header in [[prices, tickers], [tickers, prices]] {
        assert_eq!(summary("", "AMD_SAP.csv", &(header.concat() + rows)), ["13:30 AMD 1", "13:30 SAP 2"]);
    }
    assert!(
        summary("", "AMD.csv", &[prices, rows].concat()).iter().any(|line| line.contains("several columns"))
    );

    let one = |ticker: &str| {
        format!("Price,C,H,L,O,V\nTicker{}\n2018-04-04 09:30,1,1,1,1,5\n", format!(",{ticker}").repeat(5))
    };
    assert_eq!(summary("", "SAP.csv", &one("AMD")), ["13:30 AMD 1"]);
    assert_eq!(summary("", "BRK.B.csv", &one("BRK-B")), ["13:30 BRK.B 1"]);
}

#[test]
fn preferred_share_is_not_the_common_one() {
    let text = "t,symbol,o,h,l,c,v\n1522848600,Snap,1,1,1,1,1\n1522848600,SNAp,2,2,2,2,1\n";
    assert_eq!(summary("", "a.csv", text)[..2], ["13:30 SNAP 1", "13:30 SNAp 2"]);
}

#[test]
fn signs_are_dropped_only_if_the_document_shows_that_they_are_directions() {
    let first = |rows: &str| summary("", "AMD.csv", &format!("t,o,h,l,c,v\n1522848600,{rows},1\n")).remove(0);
    assert_eq!(["+11,+11,-9,-9", "-8,-9,-7,-9"].map(first), ["13:30 AMD 9"; 2]);
    assert!(
        ["-8,-7,-9,-9", "-1,-1,-1,-1", "11,11,-9,10"]
            .map(first)
            .iter()
            .all(|line| line.contains("is not a price"))
    );
}

#[test]
fn time_of_day_may_have_lost_its_zeros() {
    for (entries, time, expected) in [
        ("", "931", "13:31"),
        ("time = '%Y%m%d %H%M'", "5", "04:05"),
        ("time = '%Y%m%d %H%M%S'", "1500", "04:15"),
    ] {
        let found = summary(entries, "AMD.csv", &format!("date,time,o,h,l,c,v\n20180404,{time},1,1,1,1,1\n"));
        assert_eq!(found[0], format!("{expected} AMD 1"));
    }
}

#[test]
fn one_column_may_fill_several_prices() {
    let text = "t,close,v\n1522848600,7,1\n";
    assert_eq!(
        summary("fields = { open = 'close', high = 'close', low = 'close' }", "AMD.csv", text),
        ["13:30 AMD 7"]
    );
    let all = "fields = { open = 'last', high = 'last', low = 'last', close = 'last' }";
    assert_eq!(summary(all, "AMD.csv", &text.replace("close", "last")), ["13:30 AMD 7"]);
}

#[test]
fn milliseconds_since_midnight_take_their_date_from_the_file() {
    let (columns, row) =
        ("columns = ['time', 'o', 'h', 'l', 'c', 'v']", "34200000,95000,95000,95000,95000,1\n");
    assert_eq!(
        summary(&format!("{columns}\nprice_unit = '0.0001'"), "20180404_amd_minute_trade.csv", row),
        ["13:30 AMD 9.5"]
    );
    assert_matches!(&summary(columns, "20180404_amd.csv", row)[..], [only] if only.contains("price_unit"));
    assert!(summary(columns, "amd.csv", row)[0].contains("the date in the file's name"));
}

#[test]
fn bars_of_several_minutes_are_refused_and_a_few_thin_ones_are_not() {
    for (step, count, is_refused) in
        [(5, 20, true), (60, 3, true), (1_440, 3, true), (1, 20, false), (5, 4, false)]
    {
        let rows: Vec<_> =
            (0..count).map(|number| format!("{},1,1,1,1,1\n", 1_522_848_600 + 60 * step * number)).collect();
        let text = format!("t,o,h,l,c,v\n{}", rows.concat());
        let found = summary("", "AMD.csv", &text);
        assert_eq!(matches!(&found[..], [only] if only.contains("minutes apart")), is_refused, "{found:?}");
        assert_eq!(parse_with("sparse_bars = true", "AMD.csv", &text).bars.len(), rows.len());
    }
}

#[test]
fn odd_rows_hide_no_longer_bars_and_a_thin_share_has_none() {
    let step = |minutes: Vec<i64>| {
        let rows: Vec<_> =
            minutes.iter().map(|minute| format!("{},1,1,1,1,1\n", 1_522_848_600 + 60 * minute)).collect();
        let found = summary("", "AMD.csv", &format!("t,o,h,l,c,v\n{}", rows.concat())).concat();
        found.split_once(" minutes apart").map(|(before, _)| before.rsplit(' ').next().unwrap().to_owned())
    };
    for odd in [346, 348] {
        assert_eq!(step((0..350).step_by(5).chain([odd]).collect()).unwrap(), "5");
    }
    let day = |day: i64| (0..390).step_by(60).chain([389]).map(move |minute| day * 1_440 + minute);
    assert_eq!(step((0..3).flat_map(day).collect()).unwrap(), "60");
    let mut random = fastrand::Rng::with_seed(1);
    for one_in in [2, 3, 10, 30, 100].repeat(4) {
        assert_eq!(step((0..390).filter(|_| random.u8(..one_in) == 0).collect()), None, "{one_in}");
    }
}

#[test]
fn close_is_taken_for_a_missing_open_with_one_remark() {
    let text = "t,o,h,l,c,v\n2018-04-04 09:30,0.0,101,99,100,5\n2018-04-04 09:31,,101,99,100,5\n";
    let found = parse_with("", "AMD.csv", text);
    assert_eq!((found.bars.len(), opening_bar(&found).open), (2, Decimal::ONE_HUNDRED));
    assert_matches!(&found.errors.kept[..], [only] if only.message.starts_with("2 bar(s) have no open"));
}

#[test]
fn date_is_midnight_only_if_the_next_minute_has_a_bar() {
    let minutes = |times: &[&str]| {
        let text = format!("t,o,h,l,c,v\n{},1,1,1,1,5\n", times.join(",1,1,1,1,5\n"));
        parse_with("", "AMD.csv", &text).bars.keys().map(|at| at.format("%R").to_string()).collect::<Vec<_>>()
    };
    assert_eq!(minutes(&["2018-04-04", "2018-04-04 00:01:00"]), ["04:00", "04:01"]);
    assert_eq!(minutes(&["2018-04-04 00:01:00", "2018-04-04"]), ["04:00", "04:01"]);
    assert_eq!(minutes(&["2018-04-04", "2018-04-04 09:30:00"]), ["13:30"]);
}

#[test]
fn point_that_may_separate_thousands_needs_the_decimal_mark() {
    let text = "t;o;h;l;c;v\n1522848600;998;998;998;998;5\n1522848660;1.002;1.002;1.002;1.002;5\n";
    for text in [text.to_owned(), text.replace(';', "\t"), text.replace("998", "1.001")] {
        assert_matches!(&summary("", "AMD.csv", &text)[..], [only] if only.contains("set `decimal`"),
            "{text}");
        assert_eq!(summary("decimal = ','", "AMD.csv", &text)[1], "13:31 AMD 1002");
    }
    assert_eq!(summary("", "AMD.csv", &text.replace("998", "0.998"))[1], "13:31 AMD 1.002");
}

#[test]
fn decimal_comma_that_was_set_for_another_file_multiplies_no_price() {
    let text = "t,o,h,l,c,v\n1522848600,8.179,8.179,8.179,8.179,5\n";
    assert_matches!(&summary("decimal = ','", "AMD.csv", text)[..], [only] if only.contains("1,000 times"));

    assert_eq!(summary("decimal = ','", "AMD.csv", &text.replace(',', ";")), ["13:30 AMD 8179"]);
    let quoted = text.replacen("8.179", "\"8.179,0\"", 1);
    assert_eq!(summary("decimal = ','", "AMD.csv", &quoted), ["13:30 AMD 8179"]);
}

#[test]
fn number_that_stands_for_no_trade_is_refused_with_the_entry_that_cures_it() {
    for number in ["0.0", "-1"] {
        let text = format!("t,o,h,l,c,v\n1522848600,1,1,1,1,1\n1522848660,{},0\n", [number; 4].join(","));
        assert!(parse_with("", "AAPL", &text).errors.kept[0].message.contains("`missing`"));
        let cured = parse_with(&format!("missing = ['{number}']"), "AAPL", &text).errors;
        assert!(cured.kept.iter().all(|error| error.severity == Severity::Noted), "{cured:?}");
    }
}
