//! When a dataset trades, in its local time: regular hours, holidays, and days with other hours.
//!
//! A session that runs over midnight has the date on which it ends, like the trade date of futures.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use chrono::{Datelike, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Weekday};
use tailcar::zone::Zone;
use toml::{Table, Value};

use super::ExtendedHours;
use super::calendar::WINDOW;
use super::check::parsed;
use super::section::Section;

/// By market identifier code. Each is a session in the syntax of the configuration, with `zone` and `until`.
const CALENDARS: [(&str, &str); 2] =
    [("XKRX", include_str!("calendars/XKRX.toml")), ("XNYS", include_str!("calendars/XNYS.toml"))];
/// The calendars are generated from a source that knows only regular hours.
const EXTENDED_HOURS: [(&str, &str); 1] = [("XNYS", "04:00-20:00")];
/// Time enough to upgrade before a calendar runs out.
const NOTICE: TimeDelta = TimeDelta::days(90);
const LAST_MINUTE: NaiveTime = NaiveTime::from_hms_opt(23, 59, 0).expect("a valid time");

const TIME: &str = "a time of day with whole minutes such as 09:30";
const DATE: &str = "a date such as 2026-12-25";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    regular: Hours,
    weekdays: Vec<Weekday>,
    holidays: BTreeSet<NaiveDate>,
    /// Trading days with hours of their own, whatever `weekdays` and `holidays` say.
    days: BTreeMap<NaiveDate, Hours>,
    /// The last day that the exchange calendar covers, if one is used.
    known_until: Option<NaiveDate>,
    /// The span of a regular day that is collected, if it is longer than the session.
    extended: Option<Range<NaiveTime>>,
    /// The span in which the calendar's exchange trades, whether or not it is collected.
    extended_by_exchange: Option<Range<NaiveTime>>,
    /// It ends before the calendar's exchange closes, so its last prices are not the closes.
    ends_early: bool,
}

impl Session {
    /// Every minute of every day.
    pub fn always() -> Self {
        Self {
            regular: Hours { first: NaiveTime::MIN, last: LAST_MINUTE, breaks: Vec::new() },
            weekdays: chrono::WeekdaySet::ALL.iter(Weekday::Mon).collect(),
            holidays: BTreeSet::new(),
            days: BTreeMap::new(),
            known_until: None,
            extended: None,
            extended_by_exchange: None,
            ends_early: false,
        }
    }

    /// The built-in calendar of the exchange in `zone`, if there is one.
    pub fn of_zone(zone: Zone) -> Option<Self> {
        CALENDARS.iter().find_map(|(code, _)| {
            let (table, errors) =
                (Table::from_iter([("calendar".to_owned(), (*code).into())]), RefCell::default());
            let session = Self::read(Section::new(String::new(), table, &errors), Some(zone));
            errors.into_inner().is_empty().then_some(session)
        })
    }

    /// The date of the session that trades at the local time `at`.
    pub fn date_at(&self, at: NaiveDateTime) -> Option<NaiveDate> {
        let mut dates = at.date().iter_days().take(2);
        dates.find(|date| self.hours(*date).is_some_and(|hours| hours.trade_at(*date, at)))
    }

    pub fn ends_early(&self) -> bool {
        self.ends_early
    }

    pub fn has_extended_hours(&self) -> bool {
        self.extended.is_some()
    }

    /// Turns on the exchange's extended hours, unless others are configured. Returns whether the session has any now.
    pub(crate) fn extend(&mut self) -> bool {
        let usual = self.extended_by_exchange.clone().filter(|span| self.regular.is_within(span));
        self.extended = self.extended.take().or(usual);
        self.has_extended_hours()
    }

    /// The extended hours as a session of their own, in which this one is a break.
    pub(super) fn extended(&self) -> Option<Self> {
        Some(Self {
            regular: self.around(&self.regular)?,
            days: self.days.iter().filter_map(|(date, day)| Some((*date, self.around(day)?))).collect(),
            extended: None,
            ..self.clone()
        })
    }

    pub(super) fn extended_hours_at(&self, at: NaiveDateTime) -> Option<ExtendedHours> {
        let day = self.hours(at.date())?;
        let side = if at.time() < day.first { ExtendedHours::BeforeOpen } else { ExtendedHours::AfterClose };
        self.around(day)?.trade_at(at.date(), at).then_some(side)
    }

    /// The extended hours of a `day`. They shift with its open and close, so a half day in New York ends at 17:00.
    fn around(&self, day: &Hours) -> Option<Hours> {
        let span = self.extended.as_ref()?;
        Some(Hours {
            first: moved(span.start, day.first - self.regular.first),
            last: moved(span.end - WINDOW, day.last - self.regular.last),
            breaks: vec![day.first..day.last + WINDOW],
        })
    }

    /// A warning if the exchange calendar has run out, or is about to.
    pub fn calendar_warning(&self, today: NaiveDate) -> Option<String> {
        let until = self.known_until.filter(|until| *until - today < NOTICE)?;
        Some(format!(
            "the exchange calendar ends on {until}, so later holidays count as trading days; \
             upgrade Tailcar or run `make calendars`, and deploy"
        ))
    }

    fn hours(&self, date: NaiveDate) -> Option<&Hours> {
        let is_regular = self.weekdays.contains(&date.weekday()) && !self.holidays.contains(&date);
        self.days.get(&date).or(is_regular.then_some(&self.regular))
    }

    /// Reads `table`, whose own entries amend the calendar that it names. `zone` is the dataset's, if that is valid.
    pub(super) fn read(mut table: Section, zone: Option<Zone>) -> Self {
        let calendar = Self::calendar(&mut table, zone);
        let regular = Hours::read(&mut table, calendar.as_ref().map(|calendar| &calendar.regular));
        let inherits_weekdays = calendar.is_some() && !table.has("weekdays");
        let ends_early = calendar.as_ref().is_some_and(|calendar| regular.last < calendar.regular.last);
        let mut session = Self { ends_early, ..calendar.unwrap_or_else(Self::always).with_hours(regular) };
        let weekdays = table.list("weekdays", "a day of the week such as Mon", parsed);
        if !inherits_weekdays {
            session.days.retain(|date, _| weekdays.contains(&date.weekday()));
            session.weekdays = weekdays;
        }
        if session.weekdays.is_empty() {
            table.error("weekdays", "must not be empty");
        }
        for holiday in table.list("holidays", DATE, parsed) {
            session.days.remove(&holiday);
            session.holidays.insert(holiday);
        }
        for (date, mut day) in table.table("days").named_tables() {
            let hours = Hours::read(&mut day, Some(&session.regular));
            match date.parse() {
                Ok(date) => drop(session.days.insert(date, hours)),
                Err(_) => table.error("days", format_args!("{date:?} is not {DATE}")),
            }
        }
        session.read_extended_hours(&mut table);
        session
    }

    fn read_extended_hours(&mut self, table: &mut Section) {
        let expected = "true, false or a span around the session such as 08:00-20:00";
        let entry = table.optional("extended_hours", expected, |value| match value {
            Value::Boolean(is_on) => Some((*is_on, None)),
            _ => Some((true, Some(span(value.as_str()?).filter(|span| self.regular.is_within(span))?))),
        });
        let Some((true, own)) = entry else { return };
        self.extended = own;
        if !self.extend() {
            table.error(
                "extended_hours",
                "are not known for this session; give a span such as \"08:00-20:00\"",
            );
        }
    }

    fn calendar(table: &mut Section, zone: Option<Zone>) -> Option<Self> {
        let expected = format!("a built-in calendar: {}", CALENDARS.map(|(name, _)| name).join(", "));
        let (code, data) = table.optional("calendar", &expected, |value| {
            let (code, text) = CALENDARS.iter().find(|(name, _)| value.as_str() == Some(name))?;
            Some((code, text.parse().ok()?))
        })?;
        let mut data = table.nested("calendar", data);
        let own_zone: Zone = data.required("zone", "a time zone", parsed);
        if zone.is_some_and(|zone| zone != own_zone) {
            table.error("calendar", format_args!("requires the dataset's zone to be {own_zone}"));
        }
        let extended = EXTENDED_HOURS.iter().find(|(name, _)| name == code);
        Some(Self {
            known_until: data.optional("until", DATE, parsed),
            extended_by_exchange: extended.and_then(|(_, text)| span(text)),
            ..Self::read(data, None)
        })
    }

    /// Keeps the distance of each special day from the regular hours: extended trading, too, ends three hours early
    /// on a half day in New York.
    fn with_hours(mut self, regular: Hours) -> Self {
        for day in self.days.values_mut() {
            let first = moved(regular.first, day.first - self.regular.first);
            let last = moved(regular.last, day.last - self.regular.last);
            // Hours that end before the regular close are only cut short by an early one.
            let last =
                if regular.last < self.regular.last { last.max(regular.last.min(day.last)) } else { last };
            let first = if regular.is_overnight() { first } else { first.min(last) };
            *day = Hours { first, last, breaks: regular.breaks.clone() };
        }
        Self { regular, ..self }
    }
}

/// The trading minutes of one day.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Hours {
    /// The start of the first minute; on the evening before if it is later than `last`.
    first: NaiveTime,
    /// The start of the last minute.
    last: NaiveTime,
    breaks: Vec<Range<NaiveTime>>,
}

impl Hours {
    /// What `table` leaves out is as in `defaults`.
    fn read(table: &mut Section, defaults: Option<&Self>) -> Self {
        let mut window = |key, default: Option<NaiveTime>| {
            let read = |value: &Value| time(value.as_str()?);
            match default {
                Some(default) => table.optional(key, TIME, read).unwrap_or(default),
                None => table.required(key, TIME, read),
            }
        };
        let first = window("first_window", defaults.map(|hours| hours.first));
        let last = window("last_window", defaults.map(|hours| hours.last));
        let inherited = defaults.filter(|_| !table.has("breaks")).map(|hours| hours.breaks.clone());
        // Counted from the open, so that a break may span midnight.
        let minute = |time: NaiveTime| (time - first).num_minutes().rem_euclid(24 * 60);
        let breaks = table.list("breaks", "a span within the session such as 12:00-13:00", |value| {
            let Range { start, end } = span(value.as_str()?)?;
            (minute(start) < minute(end) && minute(end) <= minute(last)).then_some(start..end)
        });
        Self { first, last, breaks: inherited.unwrap_or(breaks) }
    }

    fn is_overnight(&self) -> bool {
        self.last < self.first
    }

    fn is_within(&self, span: &Range<NaiveTime>) -> bool {
        !self.is_overnight() && span.start <= self.first && self.last <= span.end - WINDOW
    }

    /// Whether `at` is a trading minute if these are the hours of `date`.
    fn trade_at(&self, date: NaiveDate, at: NaiveDateTime) -> bool {
        let open = date.and_time(self.first) - TimeDelta::days(self.is_overnight().into());
        let time = at.time();
        let pauses = |span: &Range<NaiveTime>| {
            if span.start < span.end { span.contains(&time) } else { !(span.end..span.start).contains(&time) }
        };
        (open..=date.and_time(self.last)).contains(&at) && !self.breaks.iter().any(pauses)
    }
}

fn time(text: &str) -> Option<NaiveTime> {
    NaiveTime::parse_from_str(text.trim(), "%H:%M").ok()
}

fn span(text: &str) -> Option<Range<NaiveTime>> {
    let (start, end) = text.split_once('-')?;
    Some(time(start)?..time(end)?)
}

/// Stays within the day.
fn moved(time: NaiveTime, by: TimeDelta) -> NaiveTime {
    time + by.clamp(NaiveTime::MIN - time, LAST_MINUTE - time)
}

#[cfg(test)]
mod tests;
