//! Each kind of bad input between two good rows, which must be kept.

mod configured;

use std::assert_matches;

use chrono::{DateTime, Utc};

use super::*;
use crate::config::Symbols;
use crate::config::{Config, location};

const HEADER: &str = "timestamp,symbol,open,high,low,close,volume";
const GOOD: &str = "2018-04-04 09:30:00,AAPL,10.0,11,9.50,10.5,100.0";
const ALSO_GOOD: &str = "2018-04-04 09:32:00,AAPL,10,11,9,10,100";

fn parse_as(file: &str, text: &str) -> FoundBars {
    let config = Config::load(location::BUNDLED).unwrap();
    let origin = Origin::new("bars", file);
    parse(text.as_bytes(), &origin, config.dataset("us8").unwrap(), &Shape::default(), |_| true)
}

fn minute(text: &str) -> DateTime<Utc> {
    text.parse().unwrap()
}

/// The errors of a file of two good rows with `row` between them; the good rows must be kept.
fn errors_of(row: &str) -> Vec<String> {
    let parsed = parse_as("a.csv", &format!("{HEADER}\n{GOOD}\n{row}\n{ALSO_GOOD}\n"));
    for kept in ["2018-04-04T13:30:00Z", "2018-04-04T13:32:00Z"] {
        assert!(parsed.bars.contains_key(&minute(kept)), "{row} lost the good row at {kept}");
    }
    parsed.errors.kept.iter().map(ToString::to_string).collect()
}

#[test]
fn numbers_are_kept_exactly_as_written() {
    let parsed = parse_as("a.csv", &format!("{HEADER}\n{GOOD}\n"));

    let bar = &parsed.bars[&minute("2018-04-04T13:30:00Z")]["AAPL"];
    let written = [bar.open, bar.high, bar.low, bar.close, bar.volume].map(|number| number.to_string());
    assert_eq!(written, ["10.0", "11", "9.50", "10.5", "100.0"]);
    assert_eq!(parsed.errors.kept, []);
}

#[test]
fn newest_first_and_extra_columns_and_quotes_are_read() {
    let text = "\u{feff}\"Date\",Open,High,Low,Close,Volume,average\r\n\
                2018-04-04 09:31:00,10,11,9,10,100,10.1\r\n\
                \"2018-04-04 09:30:00\",10,11,9,10,100,10.1\r\n";
    let parsed = parse_as("AMZN_1min.csv", text);

    assert_eq!(parsed.bars.len(), 2);
    assert!(parsed.bars.values().all(|minute| minute.contains_key("AMZN")));
    assert_eq!(parsed.errors.kept, []);
}

#[test]
fn date_and_time_of_day_may_be_two_columns() {
    let parsed = parse_as("AAPL.csv", "date,ToD,open,high,low,close,volume\n2018-04-04,09:30:00,1,1,1,1,0\n");
    assert!(parsed.bars.contains_key(&minute("2018-04-04T13:30:00Z")));
}

#[test]
fn symbol_comes_from_the_name_of_the_file() {
    let dataset = Config::load(location::BUNDLED).unwrap().dataset("us8").unwrap().clone();
    for (file, symbol) in [
        ("AAPL.csv", "AAPL"),
        ("amzn_1min.csv", "AMZN"),
        ("ibkr_AAPL_2025-09-26.csv", "AAPL"),
        ("us/MU_1min.csv", "MU"),
        ("BRK.B.csv", "BRK.B"),
        ("AAPL-2025-09-26.csv", "AAPL"),
        ("MU-1min.csv", "MU"),
        ("BATS_MU, 1.csv", "MU"),
        ("CME_MINI_ES1!, 1_4f2a1.csv", "ES1!"),
        ("2025-09-26_MU.csv", "MU"),
        ("MU/2025/2025-09-26.csv", "MU"),
        ("aapl/prices_1min.csv", "AAPL"),
        ("AAPL/history.csv", "AAPL"),
        ("AAPL/2025/04/03.csv", "AAPL"),
        ("AAPL/raw/jan.csv", "AAPL"),
        ("AAPL_1min/2025-04-03.csv", "AAPL"),
        ("symbol=MU/date=2025-04-03/data.csv", "MU"),
        ("ES=F/2025-04-03.csv", "ES=F"),
        ("HK/5.csv", "5"),
        ("export-2026-04-23-AAPL.csv", "AAPL"),
        ("prices-AAPL.csv", "AAPL"),
        ("2010_1min_adj.csv", "2010"),
        ("AAPL/mu.csv", "mu"),
        ("KOSPI/207940.csv", "207940"),
    ] {
        assert_eq!(symbol_of_file(file, &dataset, &Symbols::default()).unwrap(), symbol, "{file}");
    }
}

#[test]
fn empty_file_is_named() {
    assert_eq!(
        parse_as("a.csv", "").errors.kept[0].to_string(),
        "bars/a.csv: the file is empty; expected a header and rows"
    );
    assert_eq!(
        parse_as("a.csv", HEADER).errors.kept[0].to_string(),
        "bars/a.csv: the file has a header but no rows"
    );
}

#[test]
fn truncated_row_is_named() {
    assert_eq!(
        errors_of("2018-04-04 09:31:00,AAPL,10,11"),
        ["bars/a.csv, line 3: the row has 4 fields, but the header has 7"]
    );
}

#[test]
fn header_without_a_needed_column_is_named() {
    assert_eq!(
        parse_as("a.csv", "timestamp,symbol,open,high,close,volume\n").errors.kept[0].to_string(),
        "bars/a.csv: the header lacks low; it has \"timestamp, symbol, open, high, close, volume\"; use `fields` to map other names"
    );
}

#[test]
fn text_for_a_price_is_named() {
    for text in ["n/a", "1_0", "1e", "NaN"] {
        let errors = errors_of(&format!("2018-04-04 09:31:00,AAPL,{text},11,9,10,100"));
        assert_eq!(
            errors,
            [format!(
                "bars/a.csv, line 3, open: \"{text}\" is not a number such as 164.935; if it represents a missing value, list it \
                 in `missing`"
            )]
        );
    }
}

#[test]
fn price_that_is_not_positive_is_named() {
    for price in ["0", "-1"] {
        assert_eq!(
            errors_of(&format!("2018-04-04 09:31:00,AAPL,10,11,{price},10,100")),
            [format!("bars/a.csv, line 3, low: {price} is not a price; expected a positive number")]
        );
    }
}

#[test]
fn price_that_lost_its_point_is_named() {
    for price in ["0.0000000000001", "79228162514264337593543950335"] {
        let errors = errors_of(&format!("2018-04-04 09:31:00,AAPL,{price},{price},{price},{price},100"));
        let expected = "expected 0.000000000001 to 1000000000000";
        assert_eq!(errors, [format!("bars/a.csv, line 3, open: {price} is not a price; {expected}")]);
    }
}

#[test]
fn high_below_low_is_named() {
    assert_eq!(
        errors_of("2018-04-04 09:31:00,AAPL,10,9,11,10,100"),
        ["bars/a.csv, line 3, high: 9 is below low 11"]
    );
}

#[test]
fn close_outside_low_and_high_is_named() {
    assert_eq!(
        errors_of("2018-04-04 09:31:00,AAPL,10,11,9,12,100"),
        ["bars/a.csv, line 3, close: 12 is not between low 9 and high 11"]
    );
}

#[test]
fn negative_volume_is_named() {
    assert_eq!(
        errors_of("2018-04-04 09:31:00,AAPL,10,11,9,10,-100"),
        [
            "bars/a.csv, line 3, volume: -100 is negative; if it represents a missing value, list it in `missing`"
        ]
    );
}

#[test]
fn timestamp_that_does_not_parse_is_named() {
    assert_eq!(
        errors_of("04/04/18,AAPL,10,11,9,10,100"),
        [
            "bars/a.csv, line 3, timestamp: \"04/04/18\" is not a timestamp between the years 1678 and 2261; expected a date and \
             time such as 2018-04-04 09:30:00 or 2018-04-04T13:30:00Z; declare any other format with `time`"
        ]
    );
}

#[test]
fn timestamp_in_a_daylight_saving_gap_is_named() {
    assert_eq!(
        errors_of("2018-03-11 02:30:00,AAPL,10,11,9,10,100"),
        ["bars/a.csv, line 3, timestamp: \"2018-03-11 02:30:00\" is in a daylight-saving gap: \
          2018-03-11 02:30:00 does not exist in America/New_York"]
    );
}

#[test]
fn minute_with_the_same_values_twice_is_there_once() {
    assert_eq!(errors_of("2018-04-04 09:30:00,AAPL,10,11.0,9.5,10.50,100"), Vec::<String>::new());
}

#[test]
fn minute_with_other_values_is_corrected_by_the_later_row() {
    let parsed = parse_as("a.csv", &format!("{HEADER}\n{GOOD}\n2018-04-04 09:30:00,AAPL,10,11,9,9.75,100\n"));

    assert_eq!(parsed.bars[&minute("2018-04-04T13:30:00Z")]["AAPL"].close.to_string(), "9.75");
    assert_eq!(
        parsed.errors.kept[0].to_string(),
        "bars/a.csv, line 3: AAPL 2018-04-04T13:30Z appears twice with different values; the later ones are used"
    );
}

#[test]
fn companies_in_a_column_of_another_name_are_not_merged_under_the_files_name() {
    let minute =
        |n| format!("ACME,2018-04-04 09:3{n},99,99,99,99,1\nKELD,2018-04-04 09:3{n},40,40,40,40,1\n");
    let parse = |file, minutes| {
        parse_as(file, &format!("code,t,o,h,l,c,v\n{}", (0..minutes).map(minute).collect::<String>()))
    };

    let (guessed, configured, corrected) =
        (parse("prices.csv", 4), parse("AAPL.csv", 4), parse("prices.csv", 3));

    assert!(guessed.bars.is_empty() && guessed.incomplete);
    assert!(
        guessed.errors.kept[0].to_string().contains("line 3: repeats most minutes with different prices")
    );
    assert_eq!((configured.bars.len(), corrected.bars.len()), (4, 3));
}

#[test]
fn unknown_symbol_is_kept_and_named_once() {
    let row = "2018-04-04 09:31:00,ZZZ,10,11,9,10,100";
    assert_eq!(
        errors_of(&format!("{row}\n2018-04-04 09:33:00,ZZZ,10,11,9,10,100")),
        [
            "bars/a.csv, line 3, symbol: \"ZZZ\" is not one of the dataset's instruments; its bars are kept (`symbols` renames it)"
        ]
    );
    let parsed = parse_as("a.csv", &format!("{HEADER}\n{row}\n"));
    assert!(parsed.bars[&minute("2018-04-04T13:31:00Z")].contains_key("ZZZ"));
}

#[test]
fn stray_quote_refuses_the_file_and_swallows_no_row() {
    let found = parse_as(
        "a.csv",
        &format!("{HEADER}\n{GOOD}\n2018-04-04 09:31:00,AAPL,\"10,11,9,10,100\n{ALSO_GOOD}\n"),
    );
    assert!(found.incomplete && found.bars.is_empty());
    assert!(found.errors.kept[0].message.starts_with("line 3 has a quote that is not closed"));
}

#[test]
fn bytes_that_are_no_text_refuse_the_file() {
    let mut bytes = format!("{HEADER}\n{GOOD}\n").into_bytes();
    bytes.extend(b"\xff\xfe\x00,AAPL,10,11,9,10,100\n");
    bytes.extend(format!("{ALSO_GOOD}\n").as_bytes());
    let config = Config::load(location::BUNDLED).unwrap();
    let origin = Origin::new("bars", "a.csv");

    let parsed = parse(&bytes, &origin, config.dataset("us8").unwrap(), &Shape::default(), |_| true);

    assert!(parsed.incomplete && parsed.bars.is_empty());
    assert!(parsed.errors.kept[0].message.starts_with("is not valid UTF-8 at line 3"));
}

#[test]
fn minutes_that_are_not_wanted_take_no_memory_and_are_checked_all_the_same() {
    let config = Config::load(location::BUNDLED).unwrap();
    let text = format!("{HEADER}\n{GOOD}\n2018-04-04 09:31:00,AAPL,0,11,9,10,100\n{ALSO_GOOD}\n");
    let wanted = minute("2018-04-04T13:32:00Z");

    let parsed =
        parse(text.as_bytes(), &Origin::new("bars", "a.csv"), &config.datasets[0], &Shape::default(), |at| {
            at == wanted
        });

    assert_eq!(parsed.bars.into_keys().collect::<Vec<_>>(), [wanted]);
    assert_eq!(parsed.errors.total, 1);
}

/// A file of AAPL with these seconds after the open and volumes.
fn timed(rows: impl Iterator<Item = (i64, i64)>) -> FoundBars {
    let rows: Vec<_> =
        rows.map(|(second, volume)| format!("{},AAPL,1,1,1,1,{volume}\n", 1_522_848_600 + second)).collect();
    parse_as("a.csv", &format!("{HEADER}\n{}", rows.concat()))
}

#[test]
fn bars_shorter_than_a_minute_are_refused_with_one_error() {
    for seconds in [1, 5, 30, -15] {
        let found = timed((0..70).map(|row| (row * seconds, 1)));
        assert!(found.incomplete && found.bars.is_empty(), "{seconds}");
        assert_matches!(&found.errors.kept[..], [one] if one.message.contains("shorter than a minute"));
    }
    let with_last_quotes = [0, 60, 120, 125, 130, 135].map(|second| (second, 1));
    assert_eq!(timed(with_last_quotes.into_iter()).bars.len(), 3);
}

#[test]
fn running_total_is_stored_as_missing_in_either_order_and_a_growing_volume_is_not() {
    let is_missing = |found: FoundBars| {
        found.bars.values().flatten().all(|(_, bar)| bar.volume_missing && bar.volume.is_zero())
    };
    let two_days = (0..30).map(|row| (row / 15 * 86_400 + row % 15 * 60, row % 15));
    assert!(is_missing(timed(two_days.clone())) && is_missing(timed(two_days.rev())));
    assert!(!is_missing(timed((0..60).map(|row| (row * 60, row + row % 4)))));
}

mod long {
    use super::*;

    #[test]
    fn endless_header_and_endless_rows_make_small_errors() {
        let header = parse_as("a.csv", &"x".repeat(1_000_000));
        assert!(header.errors.kept[0].message.len() < 300);
        let columns = parse_as("a.csv", &"x,".repeat(30_000));
        assert!(columns.errors.kept[0].message.len() < 300);

        let rows = parse_as("a.csv", &format!("{HEADER}\n{}", "x\n".repeat(500_000)));
        assert_eq!((rows.errors.kept.len(), rows.errors.total), (200, 500_000));
    }
}

#[test]
fn symbol_in_the_name_of_the_file_is_never_another_companys() {
    let mut dataset = Config::load(location::BUNDLED).unwrap().datasets.remove(0);
    for (instrument, symbol) in dataset.instruments.iter_mut().zip(["BRK-B", "B", "ALL", "AAPL", "TSLA"]) {
        symbol.clone_into(&mut instrument.symbol);
    }
    dataset.instruments.sort_by(|a, b| a.symbol.cmp(&b.symbol));
    for (file, symbol) in [
        ("BRK-B.csv", "BRK-B"),
        ("all_AAPL.csv", "AAPL"),
        ("x_BRK-B_2018-04-04.csv", "BRK-B"),
        ("BF-B.csv", "BF-B"),
        ("BRK-B-2018.csv", "BRK-B"),
    ] {
        assert_eq!(symbol_of_file(file, &dataset, &Symbols::default()).unwrap(), symbol, "{file}");
    }
}

#[test]
fn file_whose_name_has_two_symbols_is_refused() {
    let parsed =
        parse_as("AAPL_TSLA.csv", "timestamp,open,high,low,close,volume\n2018-04-04 09:30,1,1,1,1,1\n");
    assert!(parsed.bars.is_empty() && parsed.incomplete);
    let expected = "the header has no symbol, and the file name matches AAPL and TSLA";
    assert_eq!(parsed.errors.kept[0].message, expected);
}

#[test]
fn endless_line_is_refused() {
    let found = parse_as("a.csv", &format!("{HEADER}\n{GOOD}\n{}\n", "1,".repeat(100_000)));
    assert_eq!(found.errors.kept[0].to_string(), "bars/a.csv: line 3 has more than 65536 fields");
}

#[test]
fn file_in_utf_16_is_read() {
    let config = Config::load(location::BUNDLED).unwrap();
    for bytes_of in [u16::to_le_bytes, u16::to_be_bytes] {
        let bytes: Vec<u8> =
            format!("\u{feff}{HEADER}\n{GOOD}\n").encode_utf16().flat_map(bytes_of).collect();
        let parsed =
            parse(&bytes, &Origin::new("bars", "a.csv"), &config.datasets[0], &Shape::default(), |_| true);
        assert_eq!((parsed.bars.len(), parsed.errors.total), (1, 0));
    }
}

#[test]
fn total_or_footer_is_reported_but_only_a_damaged_bar_counts_as_lacking() {
    for (row, is_lacking) in [
        ("Total,,20,22,18,20,200", false),
        (",,USD,USD,USD,USD,shares", false),
        ("Downloaded on 2018-04-05", false),
        ("n/a,AAPL,10,11,9,10,100", true),
        ("2018-04-0", true),
    ] {
        let found = parse_as("a.csv", &format!("{HEADER}\n{GOOD}\n{row}\n"));
        assert_eq!((found.errors.total, !found.rejected.is_empty()), (1, is_lacking), "{row}");
    }
}

#[test]
fn exports_of_pandas_and_of_charts_give_the_bar_of_a_clean_file_and_no_gap() {
    let clean = parse_as("a.csv", &format!("{HEADER}\n{ALSO_GOOD}\n"));
    for (file, header) in [
        ("AAPL.csv", ",open,high,low,close,volume"),
        ("AAPL(1).csv", "Unnamed: 0,open,high,low,close,volume"),
        ("AAPL.csv", "Price,Open,High,Low,Close,Volume\nTicker,AAPL,AAPL,AAPL,AAPL,AAPL\nDatetime,,,,,"),
        ("NASDAQ_AAPL, 1.csv", "time,open,high,low,close,Volume"),
    ] {
        let parsed = parse_as(file, &format!("{header}\n{}\n", ALSO_GOOD.replace("AAPL,", "")));
        assert_eq!((&parsed.bars, parsed.rejected.len()), (&clean.bars, 0), "{header}");
    }
}

#[test]
fn file_without_a_header_is_told_of_columns() {
    let errors = parse_as("a.csv", &format!("{GOOD}\n{ALSO_GOOD}\n")).errors.kept;
    assert!(
        errors[0].to_string().ends_with("if the file has no header, name them in `columns`"),
        "{errors:?}"
    );
}
