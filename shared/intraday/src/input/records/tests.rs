//! The same two bars in every shape, and every way an answer can be wrong.

use std::io::Write;

use chrono::{DateTime, Utc};

use super::{Position, Row, Rows, Shape};
use crate::config::{Config, location::BUNDLED};
use crate::input::bars::parse;
use crate::input::error::Origin;

const FIRST: &str = "2018-04-04T13:30:00Z AAPL 10 11 9 10.5 100";
const SECOND: &str = "2018-04-04T13:31:00Z AAPL 10.5 10.5 10 10 7";

/// The bars and errors of a document of the source that `declaration` describes.
fn read(declaration: &str, document: &[u8]) -> (Vec<String>, Vec<String>) {
    let text = BUNDLED.replace("folder = \"input/bars\"", &format!("folder = \"input/bars\"\n{declaration}"));
    let dataset = Config::load(&text).unwrap().datasets.remove(0);
    let found = parse(document, &Origin::new("s", "AAPL"), &dataset, &dataset.bars[0].shape, |_| true);
    let minutes = found.bars.iter().flat_map(|(start, minute)| minute.values().map(move |bar| (start, bar)));
    let shown = |(start, bar): (&DateTime<Utc>, &crate::input::bars::Bar)| {
        let numbers =
            [bar.open, bar.high, bar.low, bar.close, bar.volume].map(|number| number.normalize().to_string());
        format!("{} {} {}", crate::instant::text(*start), bar.symbol, numbers.join(" "))
    };
    (minutes.map(shown).collect(), found.errors.kept.iter().map(ToString::to_string).collect())
}

#[test]
fn every_shape_gives_the_same_bars() {
    for (declaration, document) in [
        (
            "rows = '$.bars.*[*]'\nfields = { symbol = '~' }",
            r#"{"bars": {"AAPL": [{"t":"2018-04-04T13:30:00Z","o":10,"h":11,"l":9,"c":10.5,"v":100},
                {"t":"2018-04-04T13:31:00Z","o":10.5,"h":10.5,"l":10,"c":10,"v":7}]}}"#,
        ),
        (
            "rows = '$.days.*'\nfields = { timestamp = '~', symbol = '$.for', open = '1. open', high = '@.most' }",
            r#"{"for": "aapl", "days": {"2018-04-04 09:30": {"1. open":"10","most":"11","low":"9","close":"10.5","volume":"100"},
                "2018-04-04 09:31": {"1. open":"10.5","most":"10.5","low":"10","close":"10","volume":"7"}}}"#,
        ),
        (
            "rows = '$[*]'\ncolumns = ['time', 'open', 'high', 'low', 'close', 'volume', '']",
            r#"[[1522848600000,"10","11","9","10.5",1e2,0],[1522848660000,10.5,10.5,10,10,7.0,0]]"#,
        ),
        (
            "rows = '$.r[*]'\nfields = { timestamp = '@.t[*]', open = '@.q.o[*]', high = '@.q.h[*]', low = '@.q.l[*]', \
             close = '@.q.c[*]', volume = '@.q.v[*]', symbol = '@.s' }\nprice_decimals = 2",
            r#"{"r": [{"s": "AAPL", "t": [1522848600, 1522848660, 1522848720], "q": {"o": [10, 10.499999, null],
                "h": [11.000001, 10.5, null], "l": [9, 10, null], "c": [10.5, 10, null], "v": [100, 7, null]}}]}"#,
        ),
        (
            "fields = { timestamp = 'at' }",
            "{\"at\":\"2018-04-04T13:30:00Z\",\"open\":10,\"high\":11,\"low\":9,\"close\":10.5,\"volume\":100}\n\
             {\"at\":\"2018-04-04T13:31:00Z\",\"open\":10.5,\"high\":10.5,\"low\":10,\"close\":10,\"volume\":7}\n",
        ),
        (
            "time = '%m/%d/%Y %H:%M'\nzone = 'Europe/Berlin'",
            "Time;Open;High;Low;Close;Volume\n4/4/2018 15:30;10;11;9;10.5;100\n4/4/2018 15:31;10.5;10.5;10;10;7\n",
        ),
        (
            "columns = ['timestamp', 'open', 'high', 'low', 'close', 'volume']\nprice_unit = '0.0001'\nmissing = ['-']",
            "20180404 093000\t100000\t110000\t90000\t105000\t100\n20180404 093100\t105000\t105000\t100000\t100000\t7\n\
             20180404 093200\t-\t-\t-\t-\t0\n",
        ),
        (
            "fields = { volume = 'Shares, traded' }",
            "time,open,high,low,close,volume,\"Shares, traded\"\n2018-04-04 09:30,10,11,9,10.5,x,100\n\
             2018-04-04 09:31,10.5,10.5,10,10,x,7\n",
        ),
    ] {
        let (bars, errors) = read(declaration, document.as_bytes());
        assert_eq!(bars, [FIRST, SECOND], "{declaration} {errors:?}");
        assert!(errors.iter().all(|error| error.contains("nothing was traded")), "{errors:?}");
    }
}

#[test]
fn declared_character_set_is_read() {
    let (text, _, _) =
        encoding_rs::EUC_KR.encode("시가,time,high,low,close,volume\n10,2018-04-04 09:30,11,9,10.5,100\n");
    assert_eq!(read("encoding = 'euc-kr'\nfields = { open = '시가' }", &text).0, [FIRST]);
}

/// The errors of a JSON document whose rows are at `$.rows`.
fn errors_of(document: &str) -> Vec<String> {
    read("rows = '$.rows[*]'", document.as_bytes()).1
}

#[test]
fn answer_that_is_none_is_quoted() {
    assert_eq!(
        errors_of("<html>Login</html>"),
        ["s/AAPL: is not JSON; it begins with \"<html>Login</html>\""]
    );
    assert_eq!(
        errors_of("{\"error\": \"bad key\"}"),
        ["s/AAPL: has no rows at the expected location; it contains \"{\"error\":\"bad key\"}\""]
    );
    assert!(
        errors_of("{\"rows\": [{\"t\": 1")[0].starts_with("s/AAPL: is not complete JSON: EOF while parsing")
    );
    assert_eq!(errors_of("{\"rows\": []}"), ["s/AAPL: has no rows: nothing was traded"]);
}

#[test]
fn wrong_place_is_named_once() {
    let rows =
        r#"{"rows": [{"at": 1522848600, "px": {"last": 1}}, {"at": 1522848660, "px": {"last": 2}}], "n": 2}"#;
    for (declaration, expected) in [
        (
            "rows = '$.rows[*]'\nfields = { timestamp = 'at', close = '@.px.lst' }",
            "s/AAPL: close: no row has \"@.px.lst\"; rows have \"at, px\"",
        ),
        ("rows = '$.rows'", "s/AAPL: `rows` matches a list of rows; did you mean $.rows[*]?"),
        (
            "rows = '$'",
            "s/AAPL: the row lacks timestamp, open, high, low, close; it has \"rows, n\"; use `fields` to map other names; see \
             also `rows`",
        ),
    ] {
        assert_eq!(read(declaration, rows.as_bytes()).1, [expected]);
    }
}

#[test]
fn bad_row_is_named_and_its_neighbours_are_kept() {
    let row = |time: &str, open: &str| {
        format!("{{\"t\":\"2018-04-04T{time}Z\",\"o\":{open},\"h\":11,\"l\":9,\"c\":10.5,\"v\":100}}")
    };
    let good = row("13:30", "10");
    for (bad, expected) in [
        (
            row("13:31", "10").replace("10.5", "null"),
            "s/AAPL, row 2, close: is empty, but the other prices are not",
        ),
        (
            row("13:31:07", "10"),
            "s/AAPL, row 2, timestamp: \"2018-04-04T13:31:07Z\" is not the start of a minute; if it is the latest quote, set live_row = true",
        ),
        ("7".to_owned(), "s/AAPL, row 2: \"7\" is not a row"),
        (
            row("13:30", "9.5"),
            "s/AAPL, row 2: AAPL 2018-04-04T13:30Z appears twice with different values; the later ones are used",
        ),
    ] {
        let document = format!("{{\"rows\": [{good}, {bad}, {good}]}}");
        let (bars, errors) = read("rows = '$.rows[*]'", document.as_bytes());
        assert_eq!(bars, [FIRST]);
        assert_eq!(errors[0], expected);
    }
    let columns = "rows = '$[*]'\ncolumns = ['t', 'o', 'h', 'l', 'c', 'v']";
    let (bars, errors) = read(columns, b"[[1522848600,10,11,9,10.5,100],[1522848660,10,11,9,10.5]]");
    assert_eq!(
        (bars, errors),
        (vec![FIRST.to_owned()], vec!["s/AAPL, row 2: the row has 5 fields; expected 6".to_owned()])
    );
}

#[test]
fn lists_of_different_lengths_are_not_joined() {
    let fields = "fields = { timestamp = '$.t[*]', open = '$.p[*]', high = '$.p[*]', low = '$.p[*]', close = '$.p[*]', volume = '$.p[*]' }";
    let (bars, errors) =
        read(&format!("rows = '$'\n{fields}"), b"{\"t\": [1522848600, 1522848660], \"p\": [1]}");
    assert!(bars.is_empty());
    assert_eq!(errors, ["s/AAPL, row 1: its lists have 1 to 2 values; they must all be the same length"]);
}

#[test]
fn time_in_the_future_is_noted() {
    let row = "timestamp,open,high,low,close,volume\n2260-04-04 13:30Z,10,11,9,10.5,100\n";
    assert!(
        read("", row.as_bytes()).1[0].contains("line 2, timestamp: 2260-04-04 13:30:00 UTC is in the future")
    );
}

#[test]
fn document_that_would_take_too_much_memory_is_refused() {
    for values in ["0,".repeat(2_000_000), "{},".repeat(300_000)] {
        assert!(errors_of(&format!("[{values}0]"))[0].contains("too many values to fit in memory"));
    }
}

#[test]
fn gzip_is_unpacked_up_to_the_limit() {
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(&vec![b'x'; 100_000]).unwrap();
    let packed = packed.finish().unwrap();
    assert_eq!(super::text::unpacked(packed.clone(), 100_000).unwrap().len(), 100_000);
    assert!(super::text::unpacked(packed.clone(), 99_999).unwrap_err().contains("larger than 99999 bytes"));
    assert!(
        super::text::unpacked(packed[..50].to_vec(), 100_000).unwrap_err().starts_with("cannot be unpacked")
    );
}

const HEADER: &str = "time,open,high,low,close,volume";
const ROWS: [&str; 2] = ["2018-04-04 09:30,10,11,9,10.5,100", "2018-04-04 09:31,10.5,10.5,10,10,7"];
const OBJECTS: [&str; 2] = [
    r#"{"time":"2018-04-04 09:30","symbol":" AAPL ","o":10,"h":11,"l":9,"c":10.5,"v":100}"#,
    r#"{"V":7,"c":10,"l":10,"h":10.5,"open":10.5,"symbol":"AAPL","time":"2018-04-04 09:31"}"#,
];

#[test]
fn table_gives_the_same_bars_however_it_was_saved() {
    let [first, second] = ROWS;
    let clean = format!("{HEADER}\n{first}\n{second}\n");
    for text in [
        clean.replace('\n', "\r"),
        clean.replace('\n', "\r\r\n"),
        clean.replace(',', ";").replace('.', ","),
        clean.replace("10.5", "\"10,5\""),
        clean.replace("10.5", "1.05e+01"),
        format!("{HEADER}\n{first}\n{second}\n")
            .replace(',', "\", \"")
            .replace('\n', "\"\n\"")
            .replacen("time", "\"time", 1)
            .trim_end_matches('"')
            .to_owned(),
        format!("sep=,\n{clean},,,,,\n"),
        format!("Prices; by minute\nExported,2018-04-05\n\n{clean}"),
        format!("{HEADER}\n{first},\n{second},\n"),
        format!("{HEADER}\n{first}\n\u{feff}{HEADER}\n{second}\n"),
        format!("{HEADER},note\n{first},\"a \"\"b\"\",\n\nc\" \n{second},5\" disk\n"),
    ] {
        let (bars, errors) = read("", text.as_bytes());
        assert_eq!(bars, [FIRST, SECOND], "{text} {errors:?}");
        assert!(errors.iter().all(|error| error.contains("line 4: is the header")), "{errors:?}");
    }
}

#[test]
fn ambiguous_number_names_the_entry_that_resolves_it() {
    let text = "t;o;h;l;c;v\n2018-04-04 09:30;10,000;11,000;9,000;10,500;100\n";
    let expected = "s/AAPL, line 2, open: \"10,000\" has a separator that could mark decimals or thousands; set `decimal` to \".\" \
        or \",\"";
    assert_eq!(read("", text.as_bytes()), (vec![], vec![expected.to_owned()]));
    assert_eq!(read("decimal = ','", text.as_bytes()).0, [FIRST]);
    assert_eq!(read("decimal = '.'\nprice_unit = '0.001'", text.as_bytes()).0, [FIRST]);
    let with_evidence = format!("{text}2018-04-04 09:31;10,5;10,5;10;10;7\n");
    assert_eq!(read("", with_evidence.as_bytes()), (vec![FIRST.to_owned(), SECOND.to_owned()], vec![]));
}

#[test]
fn odd_json_row_affects_only_itself_wherever_it_stands() {
    for (odd, expected) in [
        (r#"{"time":"2018-04-04 09:29","v":0}"#, "has no prices"),
        (r#"{"time":"2018-04-04 09:29","o":1,"h":1,"l":1,"c":1}"#, "\"\" is not a symbol"),
        (
            r#"{"time":"2018-04-04 09:29","symbol":"AAPL","o":NaN,"h":-Infinity,"l":1,"c":1}"#,
            "high: is empty",
        ),
        (r#"{"timestamp":"a \" NaN","count":NaN}"#, "NaN\" is not a timestamp"),
        ("[1]", "`columns`"),
    ] {
        for at in 0..3 {
            let mut rows = OBJECTS.to_vec();
            rows.insert(at, odd);
            for text in [format!("[{}]", rows.join(",\n")), rows.join("\n")] {
                let (bars, errors) = read("", text.as_bytes());
                assert_eq!(bars, [FIRST, SECOND], "{text}");
                assert!(errors.len() == 1 && errors[0].contains(expected), "{text} {errors:?}");
            }
        }
    }
}

#[test]
fn json_lines_may_have_one_line_or_a_broken_first() {
    assert_eq!(read("", OBJECTS[0].as_bytes()), (vec![FIRST.to_owned()], vec![]));
    assert_eq!(
        read("columns = ['t', 'o', 'h', 'l', 'c', 'v']", b"[1522848600,10,11,9,10.5,100]\n").0,
        [FIRST]
    );
    assert_eq!(read("", format!("{{\"time\":\"20\n{}", OBJECTS.join("\n")).as_bytes()).0, [FIRST, SECOND]);
}

#[test]
fn json_may_stand_below_a_comment_or_in_a_code_fence() {
    for text in [
        format!("// saved today\n{}", OBJECTS.join("\n")),
        format!("```json\n[{}]\n```\n", OBJECTS.join(",")),
    ] {
        assert_eq!(read("", text.as_bytes()), (vec![FIRST.to_owned(), SECOND.to_owned()], vec![]));
    }
}

#[test]
fn whatever_a_csv_writer_writes_is_read_back_with_its_line() {
    struct Collected(Vec<(Position, Vec<String>)>);
    impl Rows for Collected {
        fn names(&mut self, _: &[&str]) -> Result<(), String> {
            Ok(())
        }
        fn row(&mut self, row: Row<'_>) {
            self.0.push((row.at, row.fields.unwrap().iter().map(ToString::to_string).collect()));
        }
    }
    for seed in 0..300 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut writer =
            ::csv::WriterBuilder::new().delimiter(random.choice(*b",;\t|").unwrap()).from_writer(Vec::new());
        writer.write_record(["a", "b", "c"]).unwrap();
        let (mut line, mut expected) = (2, Vec::new());
        for _ in 0..5 {
            let mut text = || {
                (0..random.u8(..6))
                    .filter_map(|_| random.choice(['ö', ' ', '"', ',', ';', '\t', '\n']))
                    .collect::<String>()
            };
            let fields = [text(), text() + "x", text()];
            writer.write_record(&fields).unwrap();
            expected
                .push((Position::Line(line), fields.iter().map(|field| field.trim().to_owned()).collect()));
            line += 1 + fields.concat().matches('\n').count() as u64;
        }
        let mut collected = Collected(Vec::new());
        super::read(&writer.into_inner().unwrap(), &Shape::default(), &mut collected).unwrap();
        assert_eq!(collected.0, expected, "seed {seed}");
    }
}
