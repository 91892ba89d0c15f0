//! A folder gives the right moves, or is refused with a remedy that works.

use super::*;

/// Each span is a day of April 2025, its first minute, a number of bars, and their price.
fn bars(spans: &[(u32, &str, i64, &str)], step: i64) -> String {
    let mut text = "Datetime,Open,High,Low,Close,Volume\n".to_owned();
    for (day, first, count, price) in spans {
        let first: chrono::NaiveDateTime = format!("2025-04-0{day}T{first}:00").parse().unwrap();
        let row =
            |number| format!("{},{},500\n", first + TimeDelta::minutes(number * step), [*price; 4].join(","));
        text.extend((0..*count).map(row));
    }
    text
}

fn with_gap(name: &str) -> Folder {
    let folder = Folder::new(name);
    folder.write("ACME.csv", &bars(&[(2, "15:58", 2, "100"), (3, "09:30", 4, "90")], 1));
    folder
}

fn refusal(folder: &Folder) -> String {
    replay(folder, &[]).unwrap_err().to_string()
}

/// What the files are taken for with these `formats`.
fn listed_with(folder: &Folder, formats: &str) -> String {
    let file = folder.write(".formats.toml", formats);
    listed_files(&replay(folder, &["--data", ".", "--names", file.to_str().unwrap()]).unwrap()).join("\n")
}

fn moves(folder: &Folder, zone: &str) -> Vec<String> {
    let triggers = replay(folder, &["--zone", zone]).unwrap().expected.triggers;
    triggers
        .iter()
        .map(|key| format!("{} {} {}", key.symbol, key.rule.as_str(), key.at.format("%RZ")))
        .collect()
}

#[test]
fn frankfurt_has_its_fall_and_no_gap() {
    let folder = Folder::new("frankfurt");
    let spans =
        [(2, "09:00", 450, "100"), (2, "16:30", 60, "110"), (3, "09:00", 450, "110"), (3, "16:30", 60, "99")];
    folder.write("ACME.csv", &bars(&spans, 1));
    assert_eq!(moves(&folder, "Europe/Berlin"), ["ACME THIRTY_MINUTES 14:30Z"]);
}

#[test]
fn previous_close_is_each_symbols_own_last_price() {
    let folder = Folder::new("halt");
    folder.write("HALT.csv", &bars(&[(2, "13:00", 30, "100"), (3, "09:30", 4, "60")], 1));
    folder.write(
        "LAST.csv",
        &bars(&[(2, "13:00", 179, "100"), (2, "15:59", 1, "92"), (3, "09:30", 4, "92")], 1),
    );
    assert_eq!(
        moves(&folder, "America/New_York"),
        ["HALT PREVIOUS_CLOSE 13:30Z", "LAST THIRTY_MINUTES 19:59Z"]
    );
}

#[test]
fn closing_auction_of_seoul_is_a_move_and_the_previous_close() {
    let folder = Folder::new("auction");
    for (symbol, open) in [("000050", "940"), ("000060", "846")] {
        let spans =
            [(2, "14:30", 50, "1000"), (2, "15:30", 1, "940"), (2, "16:00", 1, "940"), (3, "09:00", 4, open)];
        folder.write(&format!("{symbol}.csv"), &bars(&spans, 1));
    }
    assert_eq!(
        moves(&folder, "Asia/Seoul"),
        ["000050 THIRTY_MINUTES 06:30Z", "000060 PREVIOUS_CLOSE 00:00Z", "000060 THIRTY_MINUTES 06:30Z"]
    );
}

#[test]
fn file_that_loses_most_of_its_bars_stops_the_demo() {
    let folder = Folder::new("dropped");
    folder.write("ACME.csv", &bars(&[(2, "09:30", 6, "-1"), (3, "09:30", 4, "100")], 1));
    assert!(refusal(&folder).contains("most bars of a file"));
}

#[test]
fn hourly_and_daily_bars_are_refused() {
    let folder = Folder::new("longer");
    for (first, count, step) in [("09:30", 7, 60), ("00:00", 3, 1_440)] {
        folder.write("ACME.csv", &bars(&[(1, first, count, "100")], step));
        assert!(refusal(&folder).contains(&format!("its bars are {step} minutes apart")));
    }
}

#[test]
fn points_between_thousands_need_the_decimal_mark() {
    let folder = Folder::new("points");
    folder.write("ACME.csv", &bars(&[(2, "15:58", 2, "998"), (3, "09:30", 4, "1.002")], 1).replace(',', ";"));
    assert!(refusal(&folder).contains("set `decimal`"));
    assert!(listed_with(&folder, "[bars]\ndecimal = ','").contains("6 bars of ACME (last 1002)"));
}

#[test]
fn refused_headlines_stop_the_demo_until_their_setting_is_given() {
    let folder = with_gap("refused-news");
    let korean = b"date,title\n2025-04-03 08:05,\xb0\xa1\xb6\xf7\n";
    for (text, cause, setting, expected) in [
        (
            &b"date,title\n2025-04-03 08:00,A\n4/3/2025 8:05,B\n"[..],
            "day-first or month-first",
            "time = \"%m/%d/%Y %H:%M\"",
            "2 headlines, 2025-04-03 08:00 to 2025-04-03 08:05",
        ),
        (
            b"date,title,timestamp\n2025-01-09 08:05,A,2025-04-03 09:00\n",
            "two date columns",
            "fields = { published = \"date\" }",
            "1 headline, 2025-01-09 08:05",
        ),
        (korean, "is not valid UTF-8", "encoding = \"euc-kr\"", "1 headline, 2025-04-03 08:05"),
    ] {
        std::fs::write(folder.0.join("news.csv"), text).unwrap();
        assert!(refusal(&folder).contains(cause), "{cause}");
        let listed = listed_with(&folder, &format!("[news]\n{setting}"));
        assert!(listed.contains(expected), "{listed}");
    }
    folder.write("news.csv", &format!("date,title\n{}", "2025-01-09 08:05,A\n".repeat(10_001)));
    assert!(refusal(&folder).contains("split it into files"));
}

#[test]
fn list_of_companies_that_is_not_utf_8_is_refused() {
    let folder = with_gap("cp949-names");
    std::fs::write(folder.0.join(COMPANIES), b"symbol,name\nACME,\xb0\xa1\xb6\xf7\n").unwrap();
    assert!(refusal(&folder).ends_with("save it as UTF-8"));
}
