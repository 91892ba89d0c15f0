//! CSV with commas, semicolons, tabs or bars, as RFC 4180 and spreadsheets write it.
//!
//! The header is the first line that has the needed names. The `csv` crate splits the records. It accepts any quotes, so
//! each record is compared with its text: a stray quote would silently swallow the rows after it.

use std::borrow::Cow;

use csv::{ReaderBuilder, StringRecord};

use super::shape::Place;
use super::{Position, Row, Rows, Shape};
use crate::input::error::quoted;

/// A line with more is no row, and its fields could use up the memory.
const FIELDS_MAX: usize = 65_536;
/// Of several that occur equally often, the last is taken.
const DELIMITERS: [char; 4] = ['|', '\t', ';', ','];
/// One of these columns stays what it is when another price is taken from it.
const PRICES: [&str; 4] = ["open", "high", "low", "close"];
const LINE_ENDS: [char; 2] = ['\r', '\n'];
/// How many lines are searched for the header and the delimiter.
const LINES_SEARCHED: usize = 50;

const EMPTY: &str = "the file is empty; expected a header and rows";
pub const ONLY_HEADER: &str = "the file has a header but no rows";

pub(super) fn read(text: &str, shape: &Shape, rows: &mut impl Rows) -> Result<u64, String> {
    let is_endless =
        |line: &Line| line.text.len() > FIELDS_MAX && line.text.matches(DELIMITERS).nth(FIELDS_MAX).is_some();
    if let Some(line) = lines(text).find(is_endless) {
        return Err(format!("line {} has more than {FIELDS_MAX} fields", line.number));
    }
    let table =
        if shape.columns.is_empty() { with_header(text, shape, rows)? } else { declared(text, shape, rows)? };
    rows.delimiter(table.delimiter);
    let body = &text[table.header.end..];
    let is_padded = lines(body).take(LINES_SEARCHED).all(|line| {
        line.text.ends_with(table.delimiter) && width(line.text, table.delimiter) == table.width + 1
    });
    let (mut reader, mut record) = (reader(body, table.delimiter), StringRecord::new());
    let (mut count, mut line, mut start, mut end) = (0, table.header.number.max(1), 0, 0);
    while reader.read_record(&mut record).map_err(|error| error.to_string())? {
        let after = usize::try_from(reader.position().byte()).unwrap_or(body.len());
        let written = body[end..after].trim_start_matches(LINE_ENDS);
        line += line_ends(&body[start..after - written.len()]);
        (start, end) = (after - written.len(), after);
        let (is_cut, written) = (!written.ends_with(LINE_ENDS), written.trim_end_matches(LINE_ENDS));
        // Files that were joined repeat their header.
        if !has_content(written) || written.trim_start_matches('\u{feff}') == table.header.text {
            continue;
        }
        let mut fields = fields(&record, written, table.delimiter);
        if is_padded && fields.len() == table.width + 1 && written.ends_with(table.delimiter) {
            fields.pop();
        }
        if written.contains(LINE_ENDS) && !(is_well_formed(&record, written) && fields.len() == table.width) {
            return Err(format!("line {line} has a quote that is not closed; close it, or remove it"));
        }
        let mut values: Vec<&str> =
            fields.iter().map(|field| if shape.is_missing(field) { "" } else { field.as_ref() }).collect();
        for at in &table.copies {
            values.push(values.get(*at).copied().unwrap_or_default());
        }
        rows.row(Row { at: Position::Line(line), fields: Ok(&values), is_cut });
        count += 1;
    }
    if count == 0 { Err(ONLY_HEADER.to_owned()) } else { Ok(count) }
}

struct Table<'t> {
    /// Empty if there is none.
    header: Line<'t>,
    delimiter: char,
    width: usize,
    /// The columns that fill more than one field.
    copies: Vec<usize>,
}

/// If no line is the header, the error is about the one with the most values.
fn with_header<'t>(text: &'t str, shape: &Shape, rows: &mut impl Rows) -> Result<Table<'t>, String> {
    let (mut most, mut error) = (0, EMPTY.to_owned());
    for (above, line) in lines(text).take(LINES_SEARCHED).enumerate() {
        let delimiter = delimiter(line.text);
        let record = reader(line.text, delimiter).into_records().flatten().next().unwrap_or_default();
        let header = fields(&record, line.text, delimiter);
        let named = renamed(&header, shape).and_then(|(names, copies)| {
            rows.names(&names).map(|()| copies).map_err(|error| format!("the header {error}"))
        });
        let message = match named {
            Ok(copies) => {
                if above > 0 {
                    rows.late_header(Position::Line(line.number));
                }
                return Ok(Table { header: line, delimiter, width: header.len(), copies });
            }
            Err(message) => message,
        };
        // A header may leave its first column unnamed, so a row must be clearly wider to replace it.
        let values = header.iter().filter(|name| !name.is_empty()).count();
        if above == 0 || values > most + 1 {
            (most, error) = (values, message);
        }
    }
    Err(error)
}

fn declared<'t>(text: &'t str, shape: &Shape, rows: &mut impl Rows) -> Result<Table<'t>, String> {
    let names: Vec<&str> = shape.columns.iter().map(String::as_str).collect();
    rows.names(&names).map_err(|error| format!("`columns` {error}"))?;
    let first = lines(text).next().ok_or(EMPTY)?;
    let fitting =
        |line: Line| DELIMITERS.into_iter().find(|delimiter| width(line.text, *delimiter) == names.len());
    let delimiter =
        lines(text).take(LINES_SEARCHED).find_map(fitting).unwrap_or_else(|| delimiter(first.text));
    Ok(Table { header: Line::default(), delimiter, width: names.len(), copies: Vec::new() })
}

fn reader(text: &str, delimiter: char) -> csv::Reader<&[u8]> {
    ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(delimiter as u8)
        .from_reader(text.as_bytes())
}

/// The trimmed fields of `record`, which was `written` so. Quotes that do not enclose their field are a part of it, as in
/// `"No comment", says Acme` between tabs.
fn fields<'r>(record: &'r StringRecord, written: &'r str, delimiter: char) -> Vec<Cow<'r, str>> {
    let plain = |field: &'r str| match field.trim() {
        text if text.contains('\r') => text.replace("\r\n", "\n").replace('\r', "\n").into(),
        // The crate takes a quote after a space for a character.
        text if field.starts_with(" \"") && written.contains(&format!("{delimiter}{field}")) => {
            text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(text).into()
        }
        text => text.into(),
    };
    if is_well_formed(record, written) {
        record.iter().map(plain).collect()
    } else {
        written.split(delimiter).map(plain).collect()
    }
}

/// Whether each field of `record` is `written` either as it is, or within quotes.
fn is_well_formed(record: &StringRecord, written: &str) -> bool {
    let mut rest = written;
    !written.contains('"')
        || record.iter().all(|field| {
            let after = match rest.strip_prefix('"') {
                // Spaces after the closing quote are added to the field.
                Some(inside) => [field, field.trim_end_matches(' ')].into_iter().find_map(|text| {
                    let after = inside.strip_prefix(&text.replace('"', "\"\""))?.strip_prefix('"')?;
                    Some(after.trim_start_matches(' '))
                }),
                None => rest.strip_prefix(field),
            };
            after.inspect(|after| rest = after.get(1..).unwrap_or_default()).is_some()
        })
}

#[derive(Clone, Copy, Default)]
struct Line<'t> {
    /// Without its end.
    text: &'t str,
    /// From 1.
    number: u64,
    /// The offset after `text`.
    end: usize,
}

/// The lines that have content.
fn lines(text: &str) -> impl Iterator<Item = Line<'_>> {
    let all = text.split_inclusive(LINE_ENDS).scan((1, 0), |(number, start), piece| {
        let own = piece.trim_end_matches(LINE_ENDS);
        let line = Line { text: own, number: *number, end: *start + own.len() };
        *start += piece.len();
        *number += u64::from(!(piece.ends_with('\r') && text[*start..].starts_with('\n')));
        Some(line)
    });
    all.filter(|line| has_content(line.text))
}

fn line_ends(text: &str) -> u64 {
    (text.matches(LINE_ENDS).count() - text.matches("\r\n").count()) as u64
}

/// Bare delimiters, a rule of dashes and Excel's `sep=;` are none.
fn has_content(line: &str) -> bool {
    let is_hint = line.trim_matches('"').strip_prefix("sep=").is_some_and(|delimiter| delimiter.len() == 1);
    !is_hint && line.contains(char::is_alphanumeric)
}

fn delimiter(line: &str) -> char {
    DELIMITERS.into_iter().max_by_key(|delimiter| width(line, *delimiter)).unwrap_or(',')
}

fn width(line: &str, delimiter: char) -> usize {
    line.split('"').step_by(2).map(|unquoted| unquoted.matches(delimiter).count()).sum::<usize>() + 1
}

/// The header with the columns of `shape.fields` renamed to what the reader expects. A column that had such a name
/// before is ignored. A column that is needed more than once is copied to the end; those are returned too.
fn renamed<'n>(header: &'n [Cow<str>], shape: &'n Shape) -> Result<(Vec<&'n str>, Vec<usize>), String> {
    let mut copies = Vec::new();
    let is_replaced = |name: &str| shape.fields.iter().any(|(field, _)| field.eq_ignore_ascii_case(name));
    let mut names: Vec<&str> = header.iter().map(|name| if is_replaced(name) { "" } else { name }).collect();
    for (field, place) in &shape.fields {
        let find = |is_same: fn(&str, &str) -> bool| {
            header.iter().position(|name| matches!(place, Place::Named(column) if is_same(column, name)))
        };
        let at = find(str::eq).or_else(|| find(str::eq_ignore_ascii_case));
        let columns = || quoted(&header.join(", "));
        let at = at.ok_or_else(|| format!("no column for {field}; the header has {}", columns()))?;
        if is_replaced(names[at]) || PRICES.iter().any(|price| price.eq_ignore_ascii_case(names[at])) {
            names.push(field);
            copies.push(at);
        } else {
            names[at] = field;
        }
    }
    Ok((names, copies))
}
