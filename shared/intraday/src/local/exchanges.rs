//! The exchanges that a watch list knows without a configuration, and which of them lists one of Yahoo's symbols.

use crate::config::{Config, ConfigErrors, Dataset, InputSource, Location, Symbols};
use crate::input::error::quoted;

/// Yahoo has only the English names of Korean companies. This needs no key, and is not documented.
const KOREAN_NAMES: &str = "https://m.stock.naver.com/api/stock/{symbol}/basic";

/// The symbol of an index does not tell its country: `^FTSE` and `^HSI` look like these.
const AMERICAN_INDICES: [&str; 10] =
    ["^DJI", "^DJT", "^GSPC", "^IXIC", "^NDX", "^NYA", "^RUT", "^SOX", "^SPX", "^VIX"];

/// They are ordered like the names of their datasets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exchange {
    Kosdaq,
    Kospi,
    NewYork,
}

impl Exchange {
    /// `None` if `symbol` has the form of none of them.
    pub(super) fn of(symbol: &str) -> Option<Self> {
        let symbol = symbol.to_uppercase();
        let (ticker, exchange) = symbol.rsplit_once('.').unwrap_or((&symbol, ""));
        let (root, class) = ticker.split_once('-').unwrap_or((ticker, ""));
        let is_letters =
            root.bytes().all(|byte| byte.is_ascii_alphabetic()) || AMERICAN_INDICES.contains(&root);
        match (ticker, exchange) {
            (_, "KS") | ("^KS11", "") => Some(Self::Kospi),
            (_, "KQ") | ("^KQ11", "") => Some(Self::Kosdaq),
            // A longer ending than that of BRK-B or BAC-PL is a currency, as in BTC-USD.
            (_, "") if is_letters && class.len() <= 2 => Some(Self::NewYork),
            _ => None,
        }
    }

    /// A configuration with the exchange's dataset, whose instruments are still to be replaced.
    pub(super) fn configuration(self) -> Result<Config, ConfigErrors> {
        if self == Self::NewYork {
            return Config::load(include_str!("watchlist.toml"));
        }
        let mut config = Config::load(include_str!("korea.toml"))?;
        let dataset = &mut config.datasets[0];
        dataset.names_from = Some(korean_names(dataset));
        if self == Self::Kosdaq {
            "kosdaq".clone_into(&mut dataset.name);
            dataset.set_benchmark("^KQ11".to_owned());
        }
        Ok(config)
    }
}

fn korean_names(dataset: &Dataset) -> InputSource {
    let mut source = InputSource { name: "korean names".to_owned(), ..dataset.bars[0].clone() };
    source.shape.symbols = Symbols::without_exchange();
    if let Location::Http(request) = &mut source.location {
        KOREAN_NAMES.clone_into(&mut request.url);
    }
    source
}

/// The error about a symbol that [`Exchange::of`] does not know.
pub(super) fn unknown(symbol: &str) -> String {
    format!(
        "the exchange for {} is unknown. Yahoo writes \
         American shares like BRK-B, and Korean ones like 005930.KS or 247540.KQ. For another exchange, set its zone, session and \
         benchmark in a copy of shared/intraday/src/local/watchlist.toml, and add CONFIG=that-file",
        quoted(symbol)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn symbol_of_another_exchange_is_not_taken_for_a_known_one() {
        for symbol in ["AAPL", "brk-b", "BAC-PL", "^GSPC"] {
            assert_eq!(Exchange::of(symbol), Some(Exchange::NewYork), "{symbol}");
        }
        for symbol in ["7203.T", "SAP.DE", "BRK.B", "005930", "BTC-USD", "EURUSD=X", "^N225", "^FTSE"] {
            assert_eq!(Exchange::of(symbol), None, "{symbol}");
        }
    }
}
