//! How one source spells the dataset's symbols: BRK.B is BRK-B at Yahoo, and BTC/USD is X:BTCUSD at Polygon.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::check::{SYMBOL, symbol, text};
use super::section::Section;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Symbols {
    /// The symbol of bars that have none, or the one that all news is about.
    pub fixed: Option<String>,
    /// The source's spellings, by the dataset's symbol in upper case.
    spellings: BTreeMap<String, String>,
    /// The dataset's symbols, by the source's spelling in upper case.
    meanings: BTreeMap<String, String>,
    uppercase: bool,
    /// The source knows 005930.KS as 005930.
    drops_exchange: bool,
}

impl Symbols {
    pub(super) fn read(table: &mut Section) -> Self {
        let mut symbols = Self {
            fixed: table.optional("symbol", SYMBOL, symbol),
            uppercase: table.flag("uppercase_symbols"),
            ..Self::default()
        };
        let expected = "a symbol; a key with a dot needs quotes, as in { \"BRK.B\" = \"BRK-B\" }";
        for (ours, theirs) in table.table("symbols").entries(expected, text) {
            if let Some(other) = symbols.meanings.insert(theirs.to_ascii_uppercase(), ours.clone()) {
                table.error("symbols", format_args!("\"{theirs}\" stands for both {other} and {ours}"));
            }
            symbols.spellings.insert(ours.to_ascii_uppercase(), theirs);
        }
        symbols
    }

    pub(crate) fn without_exchange() -> Self {
        Self { drops_exchange: true, ..Self::default() }
    }

    /// What the source calls the dataset's `symbol`.
    pub fn spelling<'s>(&'s self, symbol: &'s str) -> Cow<'s, str> {
        let upper = symbol.to_ascii_uppercase();
        match self.spellings.get(&upper) {
            Some(spelling) => spelling.into(),
            None if self.drops_exchange => symbol.rsplit_once('.').map_or(symbol, |(code, _)| code).into(),
            // Mixed case is meant: BACpB is a preferred share.
            None if self.uppercase && !symbol.contains(char::is_uppercase) => upper.into(),
            None => symbol.into(),
        }
    }

    /// What the dataset calls the source's `spelling`.
    pub fn meaning<'s>(&'s self, spelling: &'s str) -> &'s str {
        if self.meanings.is_empty() {
            return spelling;
        }
        self.meanings.get(&spelling.to_ascii_uppercase()).map_or(spelling, String::as_str)
    }

    /// The dataset's symbols that have a spelling.
    pub fn respelled(&self) -> impl Iterator<Item = &str> {
        self.meanings.values().map(String::as_str)
    }
}
