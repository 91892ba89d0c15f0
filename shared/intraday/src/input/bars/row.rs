//! One row of a bars file, checked field by field. Only its first error is reported.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt::Display;

use chrono::{DateTime, NaiveDate, TimeDelta, Timelike, Utc};
use rust_decimal::Decimal;

use super::Bar;
use super::header::{Header, NUMBERS, SymbolColumn, TimeColumns};
use super::spacing::SplitMinutes;
use crate::config::{Dataset, Shape, calendar};
use crate::input::error::quoted;
use crate::input::number::Numbers;
use crate::input::time::{TimeError, TimeReader};

/// Anything longer is a missing delimiter, not a ticker.
const SYMBOL_CHARACTERS_MAX: usize = 32;

/// A row that is left out.
#[derive(Debug)]
pub(super) struct RejectedRow {
    /// `None` if it is unreadable.
    pub minute: Option<DateTime<Utc>>,
    /// The column, if only one is wrong.
    pub field: Option<&'static str>,
    pub message: String,
}

/// The column, if only one is wrong, and the message.
type RowError = (Option<&'static str>, String);

/// What a usable row says.
pub(super) enum Content {
    Bar(Bar),
    /// It has no prices.
    NoTrade,
    /// The latest price of a minute that has not ended.
    LiveQuote,
}

/// What the signs of a document's prices mean. Korean brokers write whether a price is above the previous close.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Signs {
    /// They are dropped.
    pub are_directions: bool,
    has_minus: bool,
    /// A price has a plus, or a bar's high is below its low unless their signs are dropped.
    suggest_directions: bool,
}

impl Signs {
    /// For a second pass, if prices were refused whose signs are directions.
    pub(super) fn revised(self) -> Option<Self> {
        (self.has_minus && self.suggest_directions && !self.are_directions)
            .then_some(Self { are_directions: true, ..self })
    }
}

/// Reads the rows of one document.
pub(super) struct RowReader<'d> {
    pub dataset: &'d Dataset,
    pub shape: &'d Shape,
    pub numbers: Numbers,
    pub signs: Signs,
    /// The date in the file's name, for times that are milliseconds since midnight, and whether there was such a time.
    date: Option<NaiveDate>,
    pub has_milliseconds: bool,
    pub states_zone: bool,
    pub split_minutes: SplitMinutes,
    /// How many bars have their close for an open.
    pub without_open: usize,
    /// The beginnings of the dates that were written without a time of day, and those that are known to mean a minute.
    pub dates: BTreeSet<DateTime<Utc>>,
    pub midnights: BTreeSet<DateTime<Utc>>,
    /// Neighbouring rows often have the same time, which is then parsed once.
    last_time: Option<(String, DateTime<Utc>)>,
}

impl<'d> RowReader<'d> {
    pub(super) fn new(
        dataset: &'d Dataset,
        shape: &'d Shape,
        file: &str,
        numbers: Numbers,
        signs: Signs,
    ) -> Self {
        let mut digits = file.split(|c: char| !c.is_ascii_digit()).filter(|digits| digits.len() == 8);
        let date = digits.find_map(|digits| NaiveDate::parse_from_str(digits, "%Y%m%d").ok());
        Self {
            dataset,
            shape,
            numbers,
            signs,
            date,
            has_milliseconds: false,
            states_zone: false,
            split_minutes: SplitMinutes::default(),
            without_open: 0,
            dates: BTreeSet::new(),
            midnights: BTreeSet::new(),
            last_time: None,
        }
    }

    /// The minute and the content of `fields`, which are in the order of `header`.
    pub(super) fn read(
        &mut self,
        fields: &[&str],
        header: &Header,
    ) -> Result<(DateTime<Utc>, Content), RejectedRow> {
        let time = time_text(fields, header.time, self.shape);
        let start = self.start(&time);
        let minute = start.as_ref().ok().copied().map(calendar::floor);
        let rejected = |(field, message)| RejectedRow { minute, field, message };
        if fields.len() != header.width {
            let message = format!("the row has {} fields, but the header has {}", fields.len(), header.width);
            return Err(rejected((None, message)));
        }
        let bad_time =
            |error: &dyn Display| rejected((Some("timestamp"), format!("{} {error}", quoted(&time))));
        let start = start.map_err(|error| bad_time(&error))?;
        let content = if header.prices.iter().all(|price| fields[*price].is_empty()) {
            Content::NoTrade
        } else if minute == Some(start) {
            Content::Bar(self.bar(fields, header).map_err(rejected)?)
        } else if self.shape.live_row {
            Content::LiveQuote
        } else if start.second() == 59 {
            return Err(bad_time(
                &"is not the start of a minute; if it is the end, set time_label = \"end\"",
            ));
        } else {
            return Err(bad_time(
                &"is not the start of a minute; if it is the latest quote, set live_row = true",
            ));
        };
        Ok((minute.unwrap_or(start), content))
    }

    /// Whether a row without a readable time is a line of units, a total or a footer, rather than a damaged bar.
    pub(super) fn is_remark(&self, fields: &[&str], header: &Header) -> bool {
        let mut values = fields.iter().filter(|field| !field.is_empty());
        let is_digit = |c: char| c.is_ascii_digit();
        values.next().is_some_and(|first| !first.starts_with(is_digit))
            && (values.count() < 2 || !time_text(fields, header.time, self.shape).contains(is_digit))
            && (matches!(header.symbol, SymbolColumn::Always(_))
                || fields
                    .iter()
                    .all(|field| self.dataset.symbol(self.shape.symbols.meaning(field)).is_none()))
    }

    fn start(&mut self, text: &str) -> Result<DateTime<Utc>, TimeError> {
        if let Some((_, start)) = self.last_time.as_ref().filter(|(last, _)| last == text) {
            return Ok(*start);
        }
        let times = TimeReader::new(self.shape, self.dataset.zone);
        let label = match (times.instant(text), since_midnight(text)) {
            (Err(_), None) if let Some(midnight) = times.midnight(text) => {
                self.dates.insert(midnight);
                *self.midnights.get(&midnight).ok_or(TimeError::OnlyDate)?
            }
            (Err(TimeError::Unknown), Some(time)) => {
                self.has_milliseconds = true;
                let midnight = chrono::NaiveDateTime::from(self.date.ok_or(TimeError::NoDate)?);
                calendar::instant_in(self.shape.zone.unwrap_or(self.dataset.zone), midnight + time)?
            }
            (label, _) => label?,
        };
        // Some sources name the last second or millisecond of the minute as its end.
        let is_last_second = self.shape.labelled_by_end && label.second() == 59;
        let start = if is_last_second { calendar::floor(label) } else { label - self.shape.label_offset() };
        if self.last_time.is_none() {
            let local = label.with_timezone(&self.dataset.zone);
            self.states_zone =
                ["%:z", "%z", " %Z"].iter().any(|offset| text.ends_with(&local.format(offset).to_string()));
        }
        self.split_minutes.add(start);
        self.last_time = Some((text.to_owned(), start));
        Ok(start)
    }

    fn bar(&mut self, fields: &[&str], header: &Header) -> Result<Bar, RowError> {
        let symbol = match &header.symbol {
            SymbolColumn::At(at) => symbol(self.shape.symbols.meaning(fields[*at]), self.dataset)?,
            SymbolColumn::Always(text) => symbol(text, self.dataset)?,
        };
        // All are read before any fails, since each may show the document's decimal mark.
        let [open, high, low, close] =
            std::array::from_fn(|index| self.price(NUMBERS[index], fields[header.prices[index]]));
        if let (Ok(high), Ok(low)) = (&high, &low) {
            self.signs.suggest_directions |= high < low && *low < Decimal::ZERO;
        }
        let volume = header.volume.map(|at| fields[at]).filter(|text| !text.is_empty());
        let volume = volume.map(|text| self.number("volume", text));
        // Some sources of Chinese bars know no open.
        let lacks_open = fields[header.prices[0]].is_empty() || open.as_ref().is_ok_and(Decimal::is_zero);
        let bar = Bar {
            symbol,
            open: if lacks_open { close.clone() } else { open }?,
            high: high?,
            low: low?,
            close: close?,
            volume_missing: volume.is_none(),
            volume: volume.transpose()?.unwrap_or_default(),
        };
        check(&bar)?;
        self.without_open += usize::from(lacks_open);
        Ok(bar)
    }

    fn price(&mut self, field: &'static str, text: &str) -> Result<Decimal, RowError> {
        let price = self.number(field, text)?;
        // Prices that always have three decimals are never written like 998.
        self.numbers.point_may_group |= text.len() == 3 && text.bytes().all(|byte| byte.is_ascii_digit());
        self.signs.has_minus |= price < Decimal::ZERO;
        self.signs.suggest_directions |= text.starts_with('+');
        Ok(self.shape.price(if self.signs.are_directions { price.abs() } else { price }))
    }

    fn number(&mut self, field: &'static str, text: &str) -> Result<Decimal, RowError> {
        if text.is_empty() {
            return Err((Some(field), "is empty, but the other prices are not".to_owned()));
        }
        self.numbers.read(text).map_err(|error| (Some(field), format!("{} {error}", quoted(text))))
    }
}

fn time_text<'f>(fields: &[&'f str], columns: TimeColumns, shape: &Shape) -> Cow<'f, str> {
    let field = |at: usize| fields.get(at).copied().unwrap_or_default();
    let (date, time) = match columns {
        TimeColumns::One(at) => return field(at).into(),
        TimeColumns::Two(date, time) => (field(date), field(time)),
    };
    // As numbers, 0930 and 093000 have lost their first zeros.
    let width = match (shape.time.as_deref(), time.len()) {
        _ if time.parse::<u32>().is_err() => 0,
        (Some(format), _) if format.ends_with("%H%M%S") => 6,
        (Some(format), _) if format.ends_with("%H%M") => 4,
        (_, length @ (3 | 5)) => length + 1,
        _ => 0,
    };
    format!("{date} {time:0>width$}").into()
}

/// A whole minute in milliseconds since midnight, as LEAN writes it.
fn since_midnight(text: &str) -> Option<TimeDelta> {
    let milliseconds = text.parse::<u32>().ok().filter(|count| count.is_multiple_of(60_000))?;
    Some(TimeDelta::milliseconds(milliseconds.into())).filter(|time| *time < TimeDelta::days(1))
}

fn symbol(text: &str, dataset: &Dataset) -> Result<String, RowError> {
    let known = dataset.symbol(text);
    let odd = text.chars().any(|c| c.is_whitespace() || c.is_control());
    if text.is_empty() || odd || text.chars().count() > SYMBOL_CHARACTERS_MAX {
        return Err((Some("symbol"), format!("{} is not a symbol", quoted(text))));
    }
    Ok(known.unwrap_or(text).to_owned())
}

fn check(bar: &Bar) -> Result<(), RowError> {
    // Outside this range the decimal point is missing, and relative changes would overflow.
    let prices = Decimal::new(1, 12)..=Decimal::new(1_000_000_000_000, 0);
    for (field, price) in NUMBERS.into_iter().zip([bar.open, bar.high, bar.low, bar.close]) {
        if price <= Decimal::ZERO {
            let advice = if [bar.open, bar.high, bar.low, bar.close] == [price; 4] {
                "if it represents a minute without a trade, list it in `missing`"
            } else {
                "expected a positive number"
            };
            return Err((Some(field), format!("{price} is not a price; {advice}")));
        }
        if !prices.contains(&price) {
            let (least, most) = (prices.start(), prices.end());
            return Err((Some(field), format!("{price} is not a price; expected {least} to {most}")));
        }
    }
    if bar.high < bar.low {
        return Err((Some("high"), format!("{} is below low {}", bar.high, bar.low)));
    }
    for (field, price) in [("open", bar.open), ("close", bar.close)] {
        if price < bar.low || price > bar.high {
            let (low, high) = (bar.low, bar.high);
            return Err((Some(field), format!("{price} is not between low {low} and high {high}")));
        }
    }
    if bar.volume < Decimal::ZERO {
        return Err((
            Some("volume"),
            format!("{} is negative; if it represents a missing value, list it in `missing`", bar.volume),
        ));
    }
    Ok(())
}
