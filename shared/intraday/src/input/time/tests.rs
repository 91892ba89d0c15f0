//! One instant in every form, and the forms that have no single meaning.

use std::assert_matches;

use tailcar::zone::Zone;

use super::*;

fn expected() -> Result<DateTime<Utc>, TimeError> {
    "2018-04-03T14:01:00Z".parse().or(Err(TimeError::Unknown))
}

fn read(text: &str, zone: Option<Zone>) -> Result<DateTime<Utc>, TimeError> {
    TimeReader::new(&Shape { zone, ..Shape::default() }, Zone::named("America/New_York")).instant(text)
}

#[test]
fn every_form_names_the_same_instant() {
    for text in [
        "2018-04-03 10:01:00",
        "2018-04-03T10:01:00",
        "2018-04-03 10:01",
        "2018/04/03 10:01:00",
        "2018.04.03 10:01",
        " 2018-04-03 10:01:00.000 ",
        "2018-04-03T14:01:00.000Z",
        "2018-04-03T14:01Z",
        "2018-04-03 14:01:00+00",
        "2018-04-03T10:01:00-0400",
        "2018-04-03 16:01:00 +02:00",
        "2018-04-03 14:01:00 +0000 UTC",
        "2018-04-03T16:01+02:00[Europe/Paris]",
        "20180403 10:01",
        "20180403 100100",
        "201804031001",
        "20180403T140100Z",
        "20180403T160100+02:00",
        "20180403  09:01:00 US/Central",
        "1522764060",
        "1522764060.0",
        "1522764060000",
        "1522764060000000",
        "1522764060000000000",
        "Tue, 03 Apr 2018 10:01:00 -0400",
        "Tue, 03 Apr 2018 16:01:00 +02:00",
        "Tue, 03 Apr 18 9:01:00 -0500 (CDT)",
        "Tue, 03 Apr 2018 21:01:00 GMT+7",
        "Tue, 03 Apr 2018 19:31:00 UTC +5:30",
        "Tue, 03 Apr 2018 16:01:00 CEST",
        "Tue,03 Apr 2018 23:01:00 KST",
        "Tue, 03 Apr 2018 10:01:00",
        "Friday, 3 April 2018 14:01 GMT",
        "April 3 2018 14:01:00 Z",
        "April 3rd, 2018 at 10:01 a.m. ET",
        "Apr 3, 2018 2:01\u{202f}PM UTC",
        "Apr 4, 2018 12:01 AM AEST",
        "03-Apr-2018 10:01",
        "Tue Apr  3 10:01:00 2018",
        "Tue Apr 03 14:01:00 +0000 2018",
        "Tue Apr 03 2018 16:01:00 GMT+0200 (Central European Summer Time)",
        "mar., 03 avr. 2018 16:01:00 +0200",
        "martes 3 de abril de 2018 16:01 +0200",
        "3. April 2018, 16:01 Uhr MESZ",
        "Вт, 03 апр 2018 17:01:00 MSK",
        "2018년 4월 3일 오후 11:01 KST",
        "2018年4月3日 23:01 JST",
    ] {
        assert_eq!(read(text, None), expected(), "{text}");
    }
}

#[test]
fn day_and_month_are_never_guessed() {
    for text in ["04/03/2018 09:30", "13/04/2018 09:30", "03.04.2018 09:30", "4/3/18 9:30 AM"] {
        assert_eq!(read(text, None), Err(TimeError::DayOrMonth), "{text}");
    }
}

#[test]
fn text_without_a_time_that_the_calendar_covers_is_refused() {
    for text in [
        "",
        "yesterday",
        "2018-04-04",
        "09:30:00",
        "2018-13-04 09:30:00",
        "2018-04-03 25:00",
        "mar, 03 xyz 2018 10:01",
        "3 jui 2018 10:01",
        "43193.4",
        "1 Jan 9999 00:00:00 GMT",
        "-262143-01-01 00:00Z",
        "-262143-01-01 00:00",
        "+294000-01-01 00:00Z",
        &"1 ".repeat(100_000),
    ] {
        assert_eq!(read(text, None), Err(TimeError::Unknown), "{text}");
    }
    assert_matches!(read("2018-03-11 02:30:00", None), Err(TimeError::Gap(_)));
}

#[test]
fn zone_of_the_source_decides_an_ambiguous_abbreviation() {
    assert_eq!(read("3 Apr 2018 19:31 IST", None), Err(TimeError::Zone));
    assert_eq!(read("3 Apr 2018 19:31 IST", Some(Zone::named("Europe/Berlin"))), Err(TimeError::Zone));
    assert_eq!(read("3 Apr 2018 19:31 IST", Some(Zone::named("Asia/Kolkata"))), expected());
    assert_eq!(read("3 Apr 2018 15:01 IST", Some(Zone::named("Europe/Dublin"))), expected());
    assert_eq!(read("3 Apr 2018 18:01 GST", Some(Zone::named("Asia/Dubai"))), expected());
    assert_eq!(read("3 Apr 2018 08:01 CST", None), expected());
    assert_eq!(read("3 Apr 2018 22:01 CST", Some(Zone::named("Asia/Shanghai"))), expected());
    assert_eq!(read("3 Apr 2018 14:01 GMT", Some(Zone::named("Asia/Shanghai"))), expected());
}

#[test]
fn declared_format_binds_bars_but_news_may_also_have_a_standard_date() {
    let shape = Shape {
        time: Some("%d/%m/%Y %H:%M".to_owned()),
        zone: Some(Zone::named("Europe/Berlin")),
        ..Shape::default()
    };
    let reader = TimeReader::new(&shape, Zone::utc());
    assert_eq!(reader.instant("3/4/2018 16:01"), expected());
    assert_matches!(reader.instant("2018-04-03 16:01"), Err(TimeError::NotAsDeclared(_)));
    assert_eq!(reader.publication("2018-04-03 16:01"), expected());
}

#[test]
fn news_may_lack_the_time_of_day_but_not_the_year() {
    assert!(TimeReader::new(&Shape::default(), Zone::utc()).publication("2 hours 30 minutes ago").is_err());
    for text in ["2018-04-03", "Tue, 3 Apr 2018"] {
        let read = TimeReader::new(&Shape::default(), Zone::named("America/New_York")).publication(text);
        assert_eq!(read.unwrap().to_string(), "2018-04-03 00:00:00 UTC");
    }
}
