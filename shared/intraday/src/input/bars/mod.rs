//! Bars: the prices of one symbol in one minute. A digest says whether two collections of a minute are the
//! same.
//!
//! Prices keep the digits their source wrote, but are compared by value.

mod file;
mod file_name;
mod header;
mod row;
mod running_total;
mod spacing;

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use tailcar::job::identity::sha256_hex;

pub use file::parse;
pub(super) use file::{check_names, count};
pub use file_name::ambiguous_files;
pub(crate) use file_name::{RESPONSE, configured_symbol_of_file};

use crate::input::error::{InputErrors, Origin};
use crate::input::records::Position;

/// The order of the fields is their order in artifacts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bar {
    pub symbol: String,
    /// First price of the minute; positive, like all prices.
    pub open: Decimal,
    /// Highest price; no other is above it.
    pub high: Decimal,
    /// Lowest price; no other is below it.
    pub low: Decimal,
    pub close: Decimal,
    /// How much was traded; not negative.
    pub volume: Decimal,
    /// The source gave no volume, so it is 0. Not part of the digest, which the last release must compute alike.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub volume_missing: bool,
}

/// The bars of one minute, by symbol.
pub type Minute = BTreeMap<String, Bar>;

pub type Bars = BTreeMap<DateTime<Utc>, Minute>;

/// The bars of the wanted minutes in one or more files.
#[derive(Debug, Default)]
pub struct FoundBars {
    pub bars: Bars,
    /// A file has no usable header or no usable row, so bars may be missing.
    pub incomplete: bool,
    /// The minutes of the rows that were left out; `None` for a row whose minute is unknown.
    pub rejected: BTreeSet<Option<DateTime<Utc>>>,
    /// A single file's first time is written with the offset of the dataset's zone, so the file is on that clock.
    pub states_zone: bool,
    /// In the order of the input.
    pub errors: InputErrors,
}

impl FoundBars {
    /// Adds `bar`, replacing an earlier one.
    fn insert(&mut self, start: DateTime<Utc>, bar: Bar, origin: &Origin, at: Option<Position>) {
        let minute = self.bars.entry(start).or_default();
        if minute.get(&bar.symbol).is_some_and(|earlier| *earlier != bar) {
            let (symbol, minute) = (&bar.symbol, start.format("%Y-%m-%dT%H:%MZ"));
            let message =
                format!("{symbol} {minute} appears twice with different values; the later ones are used");
            self.errors.push(origin.noted(at, None, message));
        }
        minute.insert(bar.symbol.clone(), bar);
    }

    /// Adds what was found in another file, which `origin` names.
    pub fn add(&mut self, file: Self, origin: &Origin) {
        self.incomplete |= file.incomplete;
        self.rejected.extend(file.rejected);
        self.errors.append(file.errors);
        for (start, minute) in file.bars {
            for bar in minute.into_values() {
                self.insert(start, bar, origin, None);
            }
        }
    }

    /// For a response whose first bar has no volume: discards the bars before `from`, which were requested for that.
    /// A symbol that did not trade then has the volume of its first bar flagged as missing.
    pub(crate) fn discard_lead_in(&mut self, from: DateTime<Utc>) {
        let mut seen = BTreeSet::new();
        for bar in self.bars.values_mut().flat_map(Minute::values_mut) {
            bar.volume_missing |= seen.insert(bar.symbol.clone()) && bar.volume.is_zero();
        }
        self.bars = self.bars.split_off(&from);
    }
}

/// The digest of a minute's canonical content: bars ordered by symbol, numbers without trailing zeros.
///
/// A source that writes 164.90 today and 164.9 tomorrow has corrected nothing.
pub fn digest(minute: &Minute) -> String {
    let mut canonical = String::from("[");
    for (index, bar) in minute.values().enumerate() {
        if index > 0 {
            canonical.push(',');
        }
        canonical.push_str(&bar.canonical_json());
    }
    canonical.push(']');
    sha256_hex(canonical.as_bytes())
}

impl Bar {
    fn canonical_json(&self) -> String {
        let number = |value: Decimal| value.normalize().to_string();
        serde_json::json!({
            "symbol": self.symbol,
            "open": number(self.open),
            "high": number(self.high),
            "low": number(self.low),
            "close": number(self.close),
            "volume": number(self.volume),
        })
        .to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(symbols: &[&str], close: &str) -> Minute {
        let bar = |symbol: &&str| Bar {
            symbol: (*symbol).to_owned(),
            open: Decimal::ONE,
            high: Decimal::TEN,
            low: Decimal::ONE,
            close: close.parse().unwrap(),
            volume: "167673.0".parse().unwrap(),
            volume_missing: false,
        };
        symbols.iter().map(|symbol| ((*symbol).to_owned(), bar(symbol))).collect()
    }

    #[test]
    fn digest_of_a_known_minute_never_changes() {
        assert_eq!(
            digest(&minute(&["AAPL", "TSLA"], "1.5")),
            "936333f13e38b83e51c2b48956b75839d3b9d4ffbb46fb8e66b921044920c1a0"
        );
        assert_eq!(
            digest(&Minute::new()),
            "4f53cda18c2baa0c0354bb5f9a3ecbe5ed12ab4d8e11ba873c2f11161202b945"
        );
    }

    #[test]
    fn order_and_trailing_zeros_are_not_content() {
        assert_eq!(digest(&minute(&["TSLA", "AAPL"], "1.50")), digest(&minute(&["AAPL", "TSLA"], "1.5")));
    }

    #[test]
    fn value_and_symbol_are_content() {
        let one = digest(&minute(&["AAPL"], "1.5"));
        assert_ne!(one, digest(&minute(&["AAPL"], "1.6")));
        assert_ne!(one, digest(&minute(&["AAPL", "TSLA"], "1.5")));
    }

    #[test]
    fn artifact_keeps_the_digits_as_written() {
        let json = serde_json::to_string(&minute(&["AAPL"], "1.50")["AAPL"]).unwrap();
        assert!(json.contains(r#""close":"1.50","volume":"167673.0""#), "{json}");
    }
}
