//! Bars from one document, whatever its shape.
//!
//! Rows may be in any order. A bad row is left out and reported with its place and field; the other rows are
//! kept. If two rows for one symbol and minute differ, the later one wins and is reported as a correction.

use std::collections::BTreeSet;

use chrono::{DateTime, TimeDelta, Utc};
use rust_decimal::Decimal;

use super::file_name::symbol_of_file;
use super::header::{Header, SymbolColumn, is_ticker_row, repeats_prices};
use super::row::{Content, RejectedRow, RowReader, Signs};
use super::running_total::RunningTotal;
use super::spacing::longer_step;
use super::{Bar, FoundBars, Minute};
use crate::config::Dataset;
use crate::config::calendar::WINDOW;
use crate::input::detect;
use crate::input::error::Origin;
use crate::input::number::Numbers;
use crate::input::records::{self, Position, Row, Rows, Shape};

/// At most this many unknown symbols are reported per file.
const UNKNOWN_MAX: usize = 20;
/// So many repeated minutes pass for corrections even in a short file.
const CORRECTIONS_MAX: usize = 3;

/// Reads `bytes`, the document of this `shape` that `origin` names. Checks every row, but keeps only the `wanted`
/// minutes, so that a long history takes no memory.
pub fn parse(
    bytes: &[u8],
    origin: &Origin,
    dataset: &Dataset,
    shape: &Shape,
    wanted: impl Fn(DateTime<Utc>) -> bool,
) -> FoundBars {
    let shape = &*detect::shape_of_bars(bytes, shape);
    let pass = |numbers, signs, midnights| {
        let mut reader = RowReader::new(dataset, shape, &origin.file, numbers, signs);
        reader.midnights = midnights;
        BarsFile::new(origin, reader, &wanted).read_all(bytes)
    };
    let (found, first) = pass(Numbers::new(shape.decimal), Signs::default(), BTreeSet::new());
    match (first.numbers.revised(), first.signs.revised()) {
        (None, None) if first.dates.is_empty() => found,
        (numbers, signs) => {
            drop(found);
            pass(numbers.unwrap_or(Numbers::new(shape.decimal)), signs.unwrap_or_default(), first.dates).0
        }
    }
}

/// How many rows `bytes` have, usable or not; `None` if they are no document of bars.
pub fn count(bytes: &[u8], shape: &Shape) -> Option<u64> {
    struct HeaderCheck;

    impl Rows for HeaderCheck {
        fn names(&mut self, names: &[&str]) -> Result<(), String> {
            check_names(names)
        }
        fn row(&mut self, _: Row<'_>) {}
        fn needs(&self, _: &str) -> bool {
            false
        }
    }

    records::count(bytes, &detect::shape_of_bars(bytes, shape), &mut HeaderCheck)
}

/// Fails with what `names` lack to be the columns of bars.
pub fn check_names(names: &[&str]) -> Result<(), String> {
    Header::find(names, || Ok(String::new())).map(drop)
}

#[expect(clippy::struct_excessive_bools, reason = "they are independent facts about the file")]
struct BarsFile<'f, W> {
    origin: &'f Origin,
    wanted: W,
    reader: RowReader<'f>,
    found: FoundBars,
    /// Known from the first row on. There is one for each symbol that has columns of its own.
    headers: Vec<Header>,
    /// The names of the columns, and the symbol of each if a second header row gives them.
    names: Vec<String>,
    tickers: Vec<String>,
    has_data: bool,
    /// The minutes of all rows.
    starts: BTreeSet<DateTime<Utc>>,
    running_total: RunningTotal,
    /// The symbols that were reported as unknown.
    unknown: BTreeSet<String>,
    /// The first row without prices, and how many there are.
    without_trade: Option<(Position, usize)>,
    without_volume: usize,
    has_live_quote: bool,
    is_comma_separated: bool,
    /// The first one. The rows without a separator must not be used either, or the file would be read in part.
    ambiguous_number: Option<(Position, Option<&'static str>, String)>,
    /// The rows that may be of another company than an earlier one with the same guessed symbol.
    clashes: Vec<Position>,
    /// Whether any bar is in a session.
    in_session: bool,
    /// The first bar after this is reported: the times may be misread.
    tomorrow: DateTime<Utc>,
}

impl<W: Fn(DateTime<Utc>) -> bool> Rows for BarsFile<'_, W> {
    fn names(&mut self, names: &[&str]) -> Result<(), String> {
        let symbol = || symbol_of_file(&self.origin.file, self.reader.dataset, &self.reader.shape.symbols);
        // The name of a file with several symbols does not matter.
        let header = Header::find(names, || {
            symbol().or_else(|error| repeats_prices(names).then(String::new).ok_or(error))
        });
        if header.is_err() && is_ticker_row(names) {
            self.tickers = owned(names);
        }
        self.headers = vec![header?];
        if !self.has_data {
            self.names = owned(names);
            self.apply_tickers();
        }
        Ok(())
    }

    fn row(&mut self, row: Row<'_>) {
        if self.has_data || !self.is_header(&row) {
            self.has_data = true;
            for header in 0..self.headers.len().max(1) {
                self.add(&row, header);
            }
        }
    }

    fn delimiter(&mut self, delimiter: char) {
        // Spreadsheets write semicolons where the comma is the decimal mark.
        self.reader.numbers.point_may_group |= delimiter == ';';
        self.is_comma_separated = delimiter == ',';
    }

    fn late_header(&mut self, at: Position) {
        if !self.tickers.is_empty() {
            return;
        }
        self.found.errors.push(self.origin.noted(
            Some(at),
            None,
            "is the header; the lines above it are ignored",
        ));
    }

    fn needs(&self, field: &str) -> bool {
        field != "volume"
    }
}

impl<'f, W: Fn(DateTime<Utc>) -> bool> BarsFile<'f, W> {
    fn new(origin: &'f Origin, reader: RowReader<'f>, wanted: W) -> Self {
        Self {
            origin,
            wanted,
            reader,
            found: FoundBars { incomplete: true, ..FoundBars::default() },
            headers: Vec::new(),
            names: Vec::new(),
            tickers: Vec::new(),
            has_data: false,
            starts: BTreeSet::new(),
            running_total: RunningTotal::default(),
            unknown: BTreeSet::new(),
            without_trade: None,
            without_volume: 0,
            has_live_quote: false,
            is_comma_separated: false,
            ambiguous_number: None,
            clashes: Vec::new(),
            in_session: false,
            tomorrow: Utc::now() + TimeDelta::days(1),
        }
    }

    /// Also returns the reader, with what a second pass needs to know.
    fn read_all(mut self, bytes: &[u8]) -> (FoundBars, RowReader<'f>) {
        match records::read(bytes, self.reader.shape, &mut self) {
            Ok(0) => {
                self.found.incomplete = false;
                self.found.errors.push(self.origin.noted(None, None, "has no rows: nothing was traded"));
            }
            Ok(_) => match self.refusal() {
                Some((at, field, message)) => self.refuse(at, field, message),
                None => self.check_all(),
            },
            Err(message) => self.refuse(None, None, message),
        }
        self.found.states_zone = self.reader.states_zone;
        // Spreadsheets and pandas write midnight as a date. Any other date is a daily bar.
        let offset = self.reader.shape.label_offset();
        let has = |label| self.starts.contains(&(label - offset));
        self.reader.dates.retain(|midnight| has(*midnight + WINDOW) && !has(*midnight));
        (self.found, self.reader)
    }

    /// Why the bars would be misread although each row can be read, with the place and the field if it has them.
    fn refusal(&self) -> Option<(Option<Position>, Option<&'static str>, String)> {
        let RowReader { shape, has_milliseconds, .. } = self.reader;
        let names: Vec<&str> = self.names.iter().map(String::as_str).collect();
        let message = if let Some((at, field, message)) = self.ambiguous_number.clone() {
            return Some((Some(at), field, message));
        } else if self.is_comma_separated && self.reader.numbers.rests_on_decimal_comma() {
            // The setting is probably meant for another file of the source.
            "is separated by commas, so decimal = \",\" may make its prices 1,000 times too high; save all files of this source \
             with the same decimal mark, or save this one with semicolons if 1.234 is a whole number"
                .to_owned()
        } else if self.reader.split_minutes.are_most() && !self.has_live_quote {
            // The first bar of each minute would pass for the whole.
            "its bars are shorter than a minute, so none are used; expected one-minute bars".to_owned()
        } else if let Some(minutes) = longer_step(&self.starts).filter(|_| !shape.sparse_bars) {
            format!(
                "its bars are {minutes} minutes apart, so none are used; export one-minute bars. If they are one-minute bars of a \
                 rarely traded symbol, set sparse_bars = true"
            )
        } else if self.has_several_companies() {
            let message = "repeats most minutes with different prices, so the file may contain several companies and is \
                           skipped; map their column to `symbol` in `fields`, or list the file's one symbol among the \
                           companies";
            return Some((self.clashes.first().copied(), None, message.to_owned()));
        } else if has_milliseconds && shape.price_unit.is_none() && !self.found.incomplete {
            "has LEAN timestamps, so its prices may be scaled; set price_unit = \"0.0001\" for shares, or \"1\" if they are not"
                .to_owned()
        } else if self.tickers.is_empty() && shape.fields.is_empty() && repeats_prices(&names) {
            "has several columns for each price and no `Ticker` row that names their symbols; save one file for each symbol"
                .to_owned()
        } else {
            return None;
        };
        Some((None, None, message))
    }

    /// Drops all that was read. The other errors would only hide this one.
    fn refuse(&mut self, at: Option<Position>, field: Option<&str>, message: impl Into<String>) {
        self.found = FoundBars { incomplete: true, ..FoundBars::default() };
        self.found.errors.push(self.origin.left_out(at, field, message));
    }

    /// Takes yfinance's further header rows: the symbols, and the name of the time column.
    fn is_header(&mut self, row: &Row<'_>) -> bool {
        let Ok(fields @ [first, others @ ..]) = row.fields else { return false };
        if self.tickers.is_empty()
            && is_ticker_row(fields)
            && matches!(self.headers[..], [Header { symbol: SymbolColumn::Always(_), .. }])
        {
            self.tickers = owned(fields);
            self.apply_tickers();
            return true;
        }
        !self.tickers.is_empty()
            && first.starts_with(char::is_alphabetic)
            && others.iter().all(|field| field.is_empty())
    }

    fn apply_tickers(&mut self) {
        let (dataset, symbols) = (self.reader.dataset, &self.reader.shape.symbols);
        let tickers: Vec<String> =
            self.tickers.iter().map(|ticker| symbols.meaning(ticker).to_owned()).collect();
        let headers = Header::for_each(&self.names, &tickers);
        let is_known = |header: &Header| matches!(&header.symbol, SymbolColumn::Always(symbol) if dataset.symbol(symbol).is_some());
        match &headers[..] {
            [] => {}
            // `symbol`, or the name 005930.csv, says what the dataset calls 005930.KS.
            [only] if symbols.fixed.is_some() || (!is_known(only) && self.headers.iter().any(is_known)) => {}
            _ => self.headers = headers,
        }
    }

    fn add(&mut self, row: &Row<'_>, header: usize) {
        match self.read(row, header) {
            Ok((start, Content::Bar(bar))) => {
                self.check(start, &bar, row.at);
                if (self.wanted)(start) {
                    if self.is_clash(start, &bar) {
                        self.clashes.push(row.at);
                    }
                    self.found.insert(start, bar, self.origin, Some(row.at));
                }
            }
            Ok((_, Content::LiveQuote)) => self.has_live_quote = true,
            Ok((start, Content::NoTrade)) => {
                self.starts.insert(start);
                self.without_trade.get_or_insert((row.at, 0)).1 += 1;
            }
            Err(RejectedRow { minute, field, message }) => {
                self.starts.extend(minute);
                if self.ambiguous_number.is_none() && self.reader.numbers.has_refused_any() {
                    self.ambiguous_number = Some((row.at, field, message.clone()));
                }
                if minute.map_or_else(|| !self.is_remark(row), &self.wanted) {
                    self.found.rejected.insert(minute);
                }
                self.found.errors.push(self.origin.left_out(Some(row.at), field, message));
            }
        }
    }

    /// Whether `bar` shares no price with the earlier one of its minute, and only the file's name gave both their symbol.
    fn is_clash(&self, start: DateTime<Utc>, bar: &Bar) -> bool {
        let earlier = self.found.bars.get(&start).and_then(|minute| minute.get(&bar.symbol));
        earlier.is_some_and(|earlier| earlier.high < bar.low || bar.high < earlier.low)
            && matches!(self.headers[..], [Header { symbol: SymbolColumn::Always(_), .. }])
            && self.tickers.is_empty()
            && self.reader.shape.symbols.fixed.is_none()
            && self.reader.dataset.symbol(&bar.symbol).is_none()
    }

    /// A few clashes are corrections of earlier rows. The rows of several companies clash in most minutes.
    fn has_several_companies(&self) -> bool {
        self.clashes.len() > CORRECTIONS_MAX.max(self.found.bars.len() / 2)
    }

    fn is_remark(&self, row: &Row<'_>) -> bool {
        matches!((&row.fields, self.headers.first()), (Ok(fields), Some(header)) if self.reader.is_remark(fields, header))
    }

    /// Leaves out a last line without a line end: its writer may not be finished, and `TS` may become `TSLA`.
    fn read(&mut self, row: &Row<'_>, header: usize) -> Result<(DateTime<Utc>, Content), RejectedRow> {
        let unreadable =
            |message: &str| RejectedRow { minute: None, field: None, message: message.to_owned() };
        let fields = row.fields.as_ref().map_err(|message| unreadable(message))?;
        let header = self.headers.get(header).ok_or_else(|| unreadable("the row has no field names"))?;
        let read = self.reader.read(fields, header);
        if !row.is_cut {
            return read;
        }
        let minute = read.map_or_else(|row| row.minute, |(start, _)| Some(start));
        let message = "the last line does not end with a newline, so it may be incomplete; add one";
        Err(RejectedRow { minute, ..unreadable(message) })
    }

    /// Notes that the file has a usable bar. Reports the first bar of each unknown symbol.
    fn check(&mut self, start: DateTime<Utc>, bar: &Bar, at: Position) {
        let dataset = self.reader.dataset;
        self.found.incomplete = false;
        self.starts.insert(start);
        self.running_total.add(start, bar);
        self.without_volume += usize::from(bar.volume_missing);
        self.in_session = self.in_session || dataset.session_date(start).is_some();
        if start > self.tomorrow {
            self.tomorrow = DateTime::<Utc>::MAX_UTC;
            let message = format!("{start} is in the future; its bar will be used once the minute is over");
            self.found.errors.push(self.origin.noted(Some(at), Some("timestamp"), message));
        }
        let symbol = &bar.symbol;
        if self.unknown.len() < UNKNOWN_MAX
            && dataset.symbol(symbol).is_none()
            && self.unknown.insert(symbol.clone())
        {
            let message = format!(
                "\"{symbol}\" is not one of the dataset's instruments; its bars are kept (`symbols` renames it)"
            );
            self.found.errors.push(self.origin.noted(Some(at), Some("symbol"), message));
        }
    }

    /// Reports what is odd about the file as a whole. If all its bars are outside the sessions, it may use another
    /// time zone.
    fn check_all(&mut self) {
        if let Some((first, count)) = self.without_trade {
            self.found.incomplete = false;
            let others = if count > 1 { format!(", nor do {} others", count - 1) } else { String::new() };
            let message = format!("has no prices{others}: nothing was traded");
            self.found.errors.push(self.origin.noted(Some(first), None, message));
        }
        let is_elsewhere = !self.in_session && !self.reader.dataset.is_extended();
        if !self.found.incomplete && is_elsewhere && self.without_trade.is_none() {
            let Dataset { name, zone, .. } = self.reader.dataset;
            let message = format!("has no bars within a session of {name} ({zone})");
            self.found.errors.push(self.origin.noted(None, None, message));
        }
        for (field, count, remark) in [
            ("open", self.reader.without_open, "have no open, so their close is taken for it"),
            (
                "volume",
                self.without_volume,
                "have no volume and are flagged; if the column has a different name, set `fields`",
            ),
        ] {
            self.found.errors.extend(
                (count > 0).then(|| self.origin.noted(None, Some(field), format!("{count} bar(s) {remark}"))),
            );
        }
        if self.running_total.is_likely() {
            for bar in self.found.bars.values_mut().flat_map(Minute::values_mut) {
                (bar.volume, bar.volume_missing) = (Decimal::ZERO, true);
            }
            let message = "is a running total, so it is stored as missing; if another column has each minute's, set `fields`";
            self.found.errors.push(self.origin.noted(None, Some("volume"), message));
        }
        if self.reader.signs.are_directions {
            let message = "signs on its prices are treated as direction markers and ignored";
            self.found.errors.push(self.origin.noted(None, None, message));
        }
        self.found.incomplete &= !self.has_live_quote;
    }
}

fn owned(texts: &[&str]) -> Vec<String> {
    texts.iter().map(ToString::to_string).collect()
}

#[cfg(test)]
mod tests;
