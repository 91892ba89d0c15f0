//! What a source's configuration changes about its bars.

use super::*;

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
