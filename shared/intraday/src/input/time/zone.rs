//! What follows a time of day: `Z`, `+02:00`, `GMT+7`, `CEST`, `ET` or `Asia/Seoul`.

use std::sync::LazyLock;

use chrono::{DateTime, NaiveDateTime, TimeDelta, TimeZone, Utc};
use regex_lite::Regex;
use tailcar::zone::Zone;

use super::TimeError;
use crate::config::calendar::instant_in;

/// Minutes east of UTC: the names of RFC 822, and others with one usual meaning. IST is Indian, Irish or Israeli.
const ABBREVIATIONS: [(i64, &str); 20] = [
    (-600, "HST"),
    (-540, "AKST"),
    (-480, "PST AKDT"),
    (-420, "MST PDT"),
    (-360, "CST MDT"),
    (-300, "EST CDT"),
    (-240, "EDT"),
    (-180, "BRT ART"),
    (0, "Z UT UTC GMT WET"),
    (60, "CET MEZ MET BST WEST WAT"),
    (120, "CEST MESZ MEST EET SAST"),
    (180, "EEST MSK TRT IDT EAT"),
    (300, "PKT"),
    (420, "ICT WIB"),
    (480, "HKT SGT MYT PHT AWST"),
    (540, "JST KST"),
    (600, "AEST"),
    (660, "AEDT"),
    (720, "NZST"),
    (780, "NZDT"),
];

static OFFSET: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?i)^(?:GMT|UTC?)? ?([+-])([01]?\d):?([0-5]\d)?(?:$|[ (\[])").expect("a valid pattern")
});

/// The instant of `local` in the zone that `text` begins with.
///
/// An abbreviation means what it does in the source's zone, or without one in the dataset's, so CST can be China's.
pub(super) fn instant(
    local: NaiveDateTime,
    text: &str,
    source: Option<Zone>,
    dataset: Zone,
) -> Result<DateTime<Utc>, TimeError> {
    let text = text.trim_matches(['(', ')']);
    let east = |minutes| local.and_utc() - TimeDelta::minutes(minutes);
    if let Some(parts) = OFFSET.captures(text) {
        let number =
            |at| parts.get(at).and_then(|part| part.as_str().parse::<i64>().ok()).unwrap_or_default();
        let minutes = number(2) * 60 + number(3);
        return Ok(east(if &parts[1] == "-" { -minutes } else { minutes }));
    }
    let name = text.split(' ').next().unwrap_or_default();
    if let Some(zone) = region(name) {
        return Ok(instant_in(zone, local)?);
    }
    let name = name.to_ascii_uppercase();
    let used_in = |zone: Zone, name: Option<&str>| {
        let instant = zone.from_local_datetime(&local).earliest()?;
        (instant.offset().abbreviation().as_deref() == name).then(|| instant.to_utc())
    };
    let usual = ABBREVIATIONS.iter().find(|(_, names)| names.split(' ').any(|known| known == name));
    used_in(source.unwrap_or(dataset), Some(&name))
        .or(usual.map(|(minutes, _)| east(*minutes)))
        // The time zone database has no abbreviations for much of the world.
        .or_else(|| used_in(source?, None).filter(|_| name.ends_with('T')))
        .ok_or(TimeError::Zone)
}

/// A zone whose offset depends on the date.
fn region(name: &str) -> Option<Zone> {
    match name {
        "ET" => Some(Zone::named("America/New_York")),
        "CT" => Some(Zone::named("America/Chicago")),
        "MT" => Some(Zone::named("America/Denver")),
        "PT" => Some(Zone::named("America/Los_Angeles")),
        _ => name.parse().ok().filter(|_| name.contains('/')),
    }
}
