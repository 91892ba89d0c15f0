//! How the documents of a source are read, as its configuration says.

use std::fmt;
use std::str::FromStr;

use chrono::TimeDelta;
use chrono::format::{Item, StrftimeItems};
use encoding_rs::Encoding;
use rust_decimal::Decimal;
use serde_json::Value;
use serde_json_path::JsonPath;
use tailcar::zone::Zone;

use super::Symbols;
use super::check::{ZONE, parsed};
use super::section::Section;

/// The fields that may be placed, by what the source brings.
const BAR_FIELDS: &[&str] =
    &["timestamp", "date", "time", "symbol", "open", "high", "low", "close", "volume"];
const NEWS_FIELDS: &[&str] =
    &["title", "link", "guid", "summary", "content", "published", "updated", "symbols"];
const INSTRUMENT_FIELDS: &[&str] = &["symbol", "name"];

pub(super) const PATH: &str = "a JSONPath such as $.results[*]";

/// By default, CSV with a header.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "each is an entry of the configuration")]
pub struct Shape {
    /// `None`: the declared one, or else UTF-8.
    pub encoding: Option<&'static Encoding>,
    /// Where JSON has its rows; `None`: everything in the outermost list.
    pub rows: Option<JsonPath>,
    /// Finds something in a JSON document that has no list of rows because nothing was traded.
    pub empty: Option<JsonPath>,
    /// The names of the columns of CSV without a header, or of JSON rows that are lists. Empty names are ignored.
    pub columns: Vec<String>,
    /// Fields that have another name, or another place, than the reader expects.
    pub fields: Vec<(String, Place)>,
    /// Texts that stand for no value.
    pub missing: Vec<String>,
    /// The format of times, as chrono writes it; `None`: any that has one meaning only.
    pub time: Option<String>,
    /// The zone of times without an offset; `None`: the dataset's.
    pub zone: Option<Zone>,
    /// `None`: what the numbers of each document show.
    pub decimal: Option<DecimalMark>,
    /// What a price of 1 is worth, for prices in cents.
    pub price_unit: Option<Decimal>,
    /// Prices are rounded to so many decimals.
    pub price_decimals: Option<u32>,
    /// The provider keeps prices in 32 bits, and so writes 187.755 as 187.7550048828125.
    pub price_float32: bool,
    /// A bar's time is the end of its minute.
    pub labelled_by_end: bool,
    /// A row whose time has seconds is the latest quote, which is neither a bar nor an error.
    pub live_row: bool,
    /// The bars are of one minute, even if they are always several minutes apart.
    pub sparse_bars: bool,
    pub symbols: Symbols,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecimalMark {
    Point,
    Comma,
}

impl Shape {
    pub(super) fn read(kind: &str, table: &mut Section) -> Self {
        let known = match kind {
            "bars" => BAR_FIELDS,
            "news" => NEWS_FIELDS,
            _ => INSTRUMENT_FIELDS,
        };
        let mut places = table.table("fields");
        let place = |name: &&str| {
            let place =
                places.optional(name, "a name, ~, or a JSONPath that begins with $ or @", parsed::<Place>);
            place.map(|place| ((*name).to_owned(), place))
        };
        let fields = known.iter().filter_map(place).collect();
        drop(places);
        Self {
            encoding: table.optional("encoding", "a character set such as euc-kr", encoding),
            rows: table.optional("rows", PATH, parsed),
            empty: table.optional("empty", PATH, parsed),
            columns: table.list("columns", "a text", |value| value.as_str().map(str::to_owned)),
            fields,
            missing: table.list("missing", "a text", |value| value.as_str().map(str::to_owned)),
            time: table.optional("time", "a format such as %m/%d/%Y %H:%M", time_format),
            zone: table.optional("zone", ZONE, parsed),
            decimal: table.choice("decimal", [(".", DecimalMark::Point), (",", DecimalMark::Comma)]),
            price_unit: table.optional(
                "price_unit",
                "a decimal in quotes, such as \"0.01\" for cents",
                |value| Decimal::from_str_exact(value.as_str()?).ok().filter(|unit| *unit > Decimal::ZERO),
            ),
            price_decimals: table.has("price_decimals").then(|| table.number("price_decimals", 0..=12, 0)),
            price_float32: table.flag("price_float32"),
            labelled_by_end: table
                .choice("time_label", [("start", false), ("end", true)])
                .unwrap_or_default(),
            live_row: table.flag("live_row"),
            sparse_bars: table.flag("sparse_bars"),
            symbols: Symbols::read(table),
        }
    }

    /// Whether the configuration says where rows and fields are.
    pub fn is_declared(&self) -> bool {
        self.rows.is_some() || !self.columns.is_empty() || !self.fields.is_empty()
    }

    /// Whether `text` stands for no value. Exports write -1 as -1.0.
    pub fn is_missing(&self, text: &str) -> bool {
        let is_padding = |rest: &str| rest.is_empty() || rest.trim_end_matches('0') == ".";
        self.missing.iter().any(|missing| text.strip_prefix(missing).is_some_and(is_padding))
    }

    /// How long after the start of a bar its time is.
    pub fn label_offset(&self) -> TimeDelta {
        TimeDelta::minutes(self.labelled_by_end.into())
    }

    /// `price` in whole units of the currency.
    pub fn price(&self, price: Decimal) -> Decimal {
        let price = self.price_float32.then(|| shortest_float32(price)).flatten().unwrap_or(price);
        let price = self.price_unit.and_then(|unit| price.checked_mul(unit)).unwrap_or(price);
        self.price_decimals.map_or(price, |decimals| price.round_dp(decimals).normalize())
    }
}

/// Also takes the names that Python and Windows use, which the Encoding Standard lacks.
fn encoding(value: &toml::Value) -> Option<&'static Encoding> {
    let name = value.as_str()?.to_ascii_lowercase();
    let label = match name.as_str() {
        "cp932" => "shift_jis",
        "cp936" => "gbk",
        "cp949" => "euc-kr",
        "cp950" => "big5",
        "latin-1" => "latin1",
        "utf-8-sig" => "utf-8",
        other => other,
    };
    Encoding::for_label(label.as_bytes())
}

/// The shortest decimal that is the same 32-bit float. `None` if `price` is no such float, so that all its digits are real.
fn shortest_float32(price: Decimal) -> Option<Decimal> {
    let text = price.to_string();
    let (narrow, wide) = (text.parse::<f32>().ok()?, text.parse::<f64>().ok()?);
    // Printing and parsing JSON may change the last digits.
    let is_float32 = (f64::from(narrow) - wide).abs() <= wide.abs() * 1e-14;
    is_float32.then(|| narrow.to_string().parse().ok())?
}

/// One that chrono knows: it panics when it writes another.
pub(super) fn time_format(value: &toml::Value) -> Option<String> {
    let format = value.as_str()?;
    let is_known =
        format.contains('%') && StrftimeItems::new(format).all(|item| !matches!(item, Item::Error));
    is_known.then(|| format.to_owned())
}

/// Where a field is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// In the column or member of this name.
    Named(String),
    /// `~`: the last name on the path to the row, as in `{"AAPL": [row, row]}`.
    Key,
    /// `$…` begins at the document, `@…` at the row.
    Path {
        path: JsonPath,
        from_row: bool,
        /// It finds one value for each row: the document has columns instead of rows.
        is_column: bool,
    },
}

impl FromStr for Place {
    type Err = serde_json_path::ParseError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let from_row = text.starts_with('@');
        if text == "~" {
            Ok(Self::Key)
        } else if from_row || text.starts_with('$') {
            let path = text.replacen('@', "$", usize::from(from_row)).parse()?;
            Ok(Self::Path { path, from_row, is_column: text.contains('*') })
        } else {
            Ok(Self::Named(text.to_owned()))
        }
    }
}

/// As in the configuration.
impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(name) => f.write_str(name),
            Self::Key => f.write_str("~"),
            Self::Path { path, from_row: true, .. } => f.write_str(&path.to_string().replacen('$', "@", 1)),
            Self::Path { path, .. } => path.fmt(f),
        }
    }
}

impl Place {
    pub(crate) fn is_column(&self) -> bool {
        matches!(self, Self::Path { is_column: true, .. })
    }

    /// The values at this place for a `row` of `document`. `key` is the last name on the path to the row.
    pub(crate) fn find<'v>(&self, document: &'v Value, row: &'v Value, key: &'v Value) -> Vec<&'v Value> {
        match self {
            Self::Named(name) => row.get(name).into_iter().collect(),
            Self::Key => vec![key],
            Self::Path { path, from_row, .. } => path.query(if *from_row { row } else { document }).all(),
        }
    }
}
