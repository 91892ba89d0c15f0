//! Turns a few tickers into a configuration, and finds their companies' names.

use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json_path::JsonPath;
use tailcar::Failed;

use crate::config::{Config, Dataset, Instrument, ignoring_case};
use crate::input::error::quoted;
use crate::input::listing::usual_names;
use crate::input::location::BUNDLED;
use crate::input::records;
use crate::input::sources::{Fetcher, FileKind, Wanted, WantedFiles};

/// Headlines leave these words out at the end of a name.
const TRADES: [&str; 10] = [
    "technology",
    "technologies",
    "platforms",
    "systems",
    "computer",
    "networks",
    "global",
    "pharmaceuticals",
    "therapeutics",
    "com",
];
/// Alone, these would match news about anything else.
const TOO_GENERAL: [&str; 12] = [
    "american",
    "applied",
    "digital",
    "first",
    "general",
    "international",
    "national",
    "new",
    "s&p",
    "standard",
    "united",
    "universal",
];
const LOOK_UP_TIME: Duration = Duration::from_secs(20);

/// `config` with `symbols` in place of its instruments. Without one, US shares from Yahoo with the shipped triggers.
pub fn configuration(config: Option<Config>, symbols: &[String]) -> Result<Config, Failed> {
    let mut config = match config {
        Some(config) if symbols.is_empty() => return Ok(config),
        Some(config) if config.datasets.len() > 1 => {
            return Err("SYMBOLS needs a configuration with one dataset".into());
        }
        Some(config) => config,
        None if symbols.is_empty() => {
            return Err("name some symbols or a configuration: make market SYMBOLS=\"AAPL NVDA\"".into());
        }
        None => Config::load(include_str!("watchlist.toml"))?,
    };
    let (dataset, shipped) = (&mut config.datasets[0], Config::load(BUNDLED)?.datasets.remove(0));
    let instrument = |symbol: &String| {
        if symbol.is_empty() || symbol.contains(|c: char| c.is_whitespace() || c.is_control()) {
            return Err(format!("{} is not a symbol", quoted(symbol)));
        }
        let mut known = dataset.instruments.iter().chain(&shipped.instruments);
        let known = known.find(|known| known.symbol.eq_ignore_ascii_case(symbol) && !known.names.is_empty());
        let symbol = if symbol.contains(char::is_uppercase) { symbol.clone() } else { symbol.to_uppercase() };
        Ok(known.cloned().unwrap_or(Instrument { symbol, names: Vec::new(), is_listed: false }))
    };
    let mut instruments = symbols.iter().map(instrument).collect::<Result<Vec<_>, _>>()?;
    instruments.sort_by(|a, b| ignoring_case(&a.symbol, &b.symbol));
    instruments.dedup_by(|a, b| a.symbol.eq_ignore_ascii_case(&b.symbol));
    dataset.instruments = instruments;
    Ok(config)
}

/// Gives each instrument without a name the one that a source sends with its bars of `span`, as Yahoo does.
pub(super) async fn find_names(
    dataset: &mut Dataset,
    fetcher: &Fetcher,
    span: std::ops::Range<DateTime<Utc>>,
) {
    let nameless = dataset.instruments.iter().filter(|instrument| instrument.names.is_empty());
    let asked = Dataset { instruments: nameless.cloned().collect(), ..dataset.clone() };
    let sources: Vec<_> =
        asked.bars.iter().filter(|source| source.batch_size() == Some(1)).cloned().collect();
    let files = WantedFiles { kind: FileKind::Bars, since: span.start };
    let fetched =
        fetcher.fetch_all(&sources, Wanted { files, until: span.end, dataset: &asked }, LOOK_UP_TIME).await;
    let paths = ["$..longName", "$..shortName"].map(|path| JsonPath::parse(path).expect("a valid path"));
    for (source, fetched) in sources.iter().zip(fetched) {
        for document in fetched.documents {
            let json = records::document(&document.bytes, &source.shape).unwrap_or_default();
            let name = paths.iter().find_map(|path| path.query(&json).first()?.as_str());
            let instrument = dataset
                .instruments
                .iter_mut()
                .find(|one| one.symbol == document.name && one.names.is_empty());
            if let Some((instrument, name)) = instrument.zip(name) {
                instrument.names = names(name);
            }
        }
    }
}

/// `Micron`, `Micron Technology` and `Micron Technology Inc.` for the last.
fn names(official: &str) -> Vec<String> {
    let usual = usual_names(official);
    let short = usual.first().and_then(|name| name.rsplit_once([' ', '.']));
    let is_in = |words: &[&str], word: &str| words.contains(&word.to_lowercase().as_str());
    let short = short.filter(|(short, last)| is_in(&TRADES, last) && !is_in(&TOO_GENERAL, short));
    short.map(|(short, _)| short.to_owned()).into_iter().chain(usual.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn symbols(text: &str) -> Vec<String> {
        text.split(',').map(str::to_owned).collect()
    }

    #[test]
    fn tickers_get_the_shipped_rules_and_the_names_that_are_known() {
        let shipped = Config::load(BUNDLED).unwrap().datasets.remove(0);
        let own = configuration(None, &symbols("mu,aapl,MU")).unwrap().datasets.remove(0);
        let named: Vec<_> =
            own.instruments.iter().map(|one| (one.symbol.as_str(), one.names.len())).collect();
        assert_eq!(named, [("AAPL", 2), ("MU", 0)]);
        assert_eq!((own.thresholds, own.triggers), (shipped.thresholds, shipped.triggers));
    }

    #[test]
    fn official_name_is_shortened_as_headlines_do() {
        assert_eq!(
            ["Lorne Technologies, Inc.", "Lorne.com Inc", "Lorne Mills plc", "United Systems Corp."]
                .map(|name| names(name).remove(0)),
            ["Lorne", "Lorne", "Lorne Mills", "United Systems"]
        );
    }

    #[test]
    fn missing_or_wrong_symbol_is_refused() {
        assert!(configuration(None, &[]).unwrap_err().to_string().contains("SYMBOLS"));
        assert!(
            configuration(None, &symbols("A\u{1b}")).unwrap_err().to_string().contains("is not a symbol")
        );
    }
}
