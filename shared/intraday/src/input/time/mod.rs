//! Times in documents, with an offset, with the name of a zone, or in the zone of their source.
//!
//! Without a declared format, ambiguous forms are refused: 03/04/2018 may be March or April. So is 13/04/2018, or a source
//! that works when it is tried would fail on the first of the next month.

mod date;
mod zone;

use std::sync::LazyLock;

use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Utc};
use regex_lite::Regex;
use tailcar::zone::Zone;

use crate::config::Shape;
use crate::config::calendar::{self, InGap};

/// A longer text is no time.
const BYTES_MAX: usize = 100;
/// How many digits the seconds, milliseconds, microseconds and nanoseconds since 1970 have until 2286, and how many
/// nanoseconds each is.
const SINCE_1970: [(usize, i64); 4] = [(10, 1_000_000_000), (13, 1_000_000), (16, 1_000), (19, 1)];
/// What most files of bars have. chrono reads these many times faster than [`WRITTEN`] does.
const COMMON: [&str; 4] =
    ["%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%d %H:%M", "%Y-%m-%dT%H:%M:%S%.f", "%Y-%m-%dT%H:%M:%S%.f%#z"];

/// Any date before a time of day with colons, and a date and time without separators.
static WRITTEN: LazyLock<[Regex; 2]> = LazyLock::new(|| {
    [
        r"(?isx) ^ (?<date>.*?) (?<half_before>\b[ap]m|오전|오후|上午|下午|午前|午後)? \s*
          (?<hour>\d\d?) : (?<minute>\d\d?) (?: : (?<second>\d\d?) (?: [.,] (?<fraction>\d+) )? )?
          (?: \s* (?<half>[ap]) \.?m\b\.? | \sUhr )? (?<zone>.*?) (?<year>\s\d{4})? $",
        r"(?x) ^ (?<date>\d{8}|\d{4}-\d\d-\d\d) (?:T|\s*) (?<hour>\d\d) (?<minute>\d\d) (?<second>\d\d)? (?<zone>[^\d:].*)? $",
    ]
    .map(|pattern| Regex::new(pattern).expect("a valid pattern"))
});

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimeError {
    /// An unknown form, or outside the years that the calendar covers.
    #[error(
        "is not a timestamp between the years 1678 and 2261; expected a date and time such as 2018-04-04 09:30:00 or \
         2018-04-04T13:30:00Z; declare any other format with `time`"
    )]
    Unknown,
    #[error(
        "has no time of day; one-minute bars are required, not daily ones. If another column has the time, set `fields`"
    )]
    OnlyDate,
    #[error(
        "could be day-first or month-first; specify the format, as in time = \"%d/%m/%Y %H:%M\" or \"%m/%d/%Y %H:%M\" (with seconds, %H:%M:%S; with AM and PM, %I:%M %p)"
    )]
    DayOrMonth,
    #[error(
        "has an unknown or ambiguous time zone; set `zone` to the intended one, such as Asia/Kolkata for IST"
    )]
    Zone,
    #[error(
        "may be milliseconds since midnight, which need the date in the file's name, as in 20180404_aapl.csv"
    )]
    NoDate,
    #[error("does not match the declared timestamp format {0}")]
    NotAsDeclared(String),
    /// The clocks skipped this time.
    #[error(transparent)]
    Gap(#[from] InGap),
}

/// Reads the times of one source.
#[derive(Clone, Copy, Debug)]
pub struct TimeReader<'s> {
    format: Option<&'s str>,
    source_zone: Option<Zone>,
    dataset_zone: Zone,
}

impl<'s> TimeReader<'s> {
    pub fn new(shape: &'s Shape, dataset_zone: Zone) -> Self {
        Self { format: shape.time.as_deref(), source_zone: shape.zone, dataset_zone }
    }

    /// For a document that names its `zone`. The source's setting comes first.
    pub fn or_in(self, zone: Zone) -> Self {
        Self { source_zone: self.source_zone.or(Some(zone)), ..self }
    }

    /// The beginning of a date without a time of day.
    pub fn midnight(&self, text: &str) -> Option<DateTime<Utc>> {
        covered(calendar::instant_in(self.zone(), self.date(text.trim())?.into()).ok()?).ok()
    }

    /// A date with a time of day.
    pub fn instant(&self, text: &str) -> Result<DateTime<Utc>, TimeError> {
        let text = text.trim();
        covered(match self.format {
            Some(format) => {
                self.formatted(text, format).ok_or_else(|| TimeError::NotAsDeclared(format.to_owned()))??
            }
            None => self.undeclared(text)?,
        })
    }

    /// The date of a news item. It may lack the time of day, and a feed may mix standard dates with declared ones.
    pub fn publication(&self, text: &str) -> Result<DateTime<Utc>, TimeError> {
        let text = text.trim();
        self.instant(text).or_else(|error| match self.date(text) {
            Some(date) => {
                covered(calendar::instant_in(self.source_zone.unwrap_or_else(Zone::utc), date.into())?)
            }
            None => self.undeclared(text).and_then(covered).or(Err(error)),
        })
    }

    /// Whether [`publication`](Self::publication) has to assume a time of day.
    pub fn lacks_time(&self, text: &str) -> bool {
        self.instant(text).is_err() && self.date(text.trim()).is_some()
    }

    /// Whether two columns of a news item may name the same time. One may have only the date, or only the time of day.
    pub fn agree(&self, one: &str, other: &str) -> bool {
        let is_rough = self.lacks_time(one) || self.lacks_time(other);
        match (self.publication(one), self.publication(other)) {
            // A date is read as midnight in UTC, and its day may end 36 hours later.
            (Ok(one), Ok(other)) => {
                (one - other).abs() <= if is_rough { TimeDelta::hours(36) } else { TimeDelta::minutes(1) }
            }
            // The item is refused for its own date.
            (Err(_), _) => true,
            (Ok(_), Err(_)) => {
                other.len() <= "09:30:00 AM".len() && other.contains(':') && !other.contains(['/', '-'])
            }
        }
    }

    /// The dataset's zone, if `text` is read in it because neither it nor its source names one.
    pub fn assumed_zone(&self, text: &str) -> Option<Zone> {
        // No market has this offset.
        let elsewhere = Self { dataset_zone: Zone::named("Etc/GMT+12"), ..*self };
        (self.publication(text).ok()? != elsewhere.publication(text).ok()?).then_some(self.dataset_zone)
    }

    fn date(&self, text: &str) -> Option<NaiveDate> {
        let declared = self.format.and_then(|format| NaiveDate::parse_from_str(text, format).ok());
        declared.or_else(|| date_alone(text))
    }

    fn zone(&self) -> Zone {
        self.source_zone.unwrap_or(self.dataset_zone)
    }

    fn formatted(&self, text: &str, format: &str) -> Option<Result<DateTime<Utc>, InGap>> {
        match DateTime::parse_from_str(text, format) {
            Ok(instant) => Some(Ok(instant.to_utc())),
            Err(_) => {
                Some(calendar::instant_in(self.zone(), NaiveDateTime::parse_from_str(text, format).ok()?))
            }
        }
    }

    fn undeclared(&self, text: &str) -> Result<DateTime<Utc>, TimeError> {
        if text.len() > BYTES_MAX {
            return Err(TimeError::Unknown);
        }
        if let Some(instant) =
            since_1970(text).or_else(|| Some(DateTime::parse_from_rfc3339(text).ok()?.to_utc()))
        {
            return Ok(instant);
        }
        match COMMON.iter().find_map(|format| self.formatted(text, format)) {
            Some(instant) => Ok(instant?),
            None => self.written(&text.replace(char::is_whitespace, " ")),
        }
    }

    fn written(&self, text: &str) -> Result<DateTime<Utc>, TimeError> {
        let parts = WRITTEN.iter().rev().find_map(|form| form.captures(text)).ok_or(TimeError::Unknown)?;
        let part = |name| parts.name(name).map_or("", |part| part.as_str());
        let number = |name| part(name).parse::<u32>().unwrap_or_default();
        let hour = match [part("half_before"), part("half")].concat().to_lowercase().as_str() {
            "" => number("hour"),
            _ if number("hour") > 12 => number("hour"),
            "a" | "am" | "오전" | "上午" | "午前" => number("hour") % 12,
            _ => number("hour") % 12 + 12,
        };
        let nanoseconds = format!("{:0<9.9}", part("fraction")).parse().unwrap_or_default();
        let time = NaiveTime::from_hms_nano_opt(hour, number("minute"), number("second"), nanoseconds);
        let date = date::parse(&[part("date"), part("year")].concat())?;
        let local = date.and_time(time.ok_or(TimeError::Unknown)?);
        match part("zone").trim() {
            "" => Ok(calendar::instant_in(self.zone(), local)?),
            name => zone::instant(local, name, self.source_zone, self.dataset_zone),
        }
    }
}

/// Needs the whole year, or "2 hours 30 minutes ago" would be a Spanish date in August.
fn date_alone(text: &str) -> Option<NaiveDate> {
    let date = (text.len() <= BYTES_MAX).then(|| date::parse(text).ok())??;
    text.contains(&date.year().to_string()).then_some(date)
}

fn covered(instant: DateTime<Utc>) -> Result<DateTime<Utc>, TimeError> {
    if calendar::covers(instant) { Ok(instant) } else { Err(TimeError::Unknown) }
}

fn since_1970(text: &str) -> Option<DateTime<Utc>> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let (_, unit) = SINCE_1970.into_iter().find(|(digits, _)| *digits == whole.len())?;
    let billionths: u32 = if fraction.is_empty() { 0 } else { format!("{fraction:0<9.9}").parse().ok()? };
    let whole = whole.parse::<i64>().ok()?.checked_mul(unit)?;
    Some(DateTime::from_timestamp_nanos(whole.checked_add(i64::from(billionths) * unit / 1_000_000_000)?))
}

#[cfg(test)]
mod tests;
