//! Turns a few tickers into a configuration.

use std::collections::BTreeMap;

use tailcar::Failed;
use tracing::warn;

use super::exchanges::{self, Exchange};
use crate::config::{Config, Instrument, Key, ModelServer, ModelSettings, ignoring_case};
use crate::input::error::quoted;
use crate::input::location::BUNDLED;

/// No variable sets `max_tokens`, and a reasoning model at a chat server may think for longer than the default.
const SERVER_MAX_TOKENS: i32 = 4_000;

/// `config` with `symbols` in place of its instruments. Without one, each symbol is in its exchange's dataset.
pub fn configuration(config: Option<Config>, symbols: &[String]) -> Result<Config, Failed> {
    match config {
        Some(config) if symbols.is_empty() => Ok(config),
        Some(config) if config.datasets.len() > 1 => {
            Err("SYMBOLS requires a configuration with one dataset".into())
        }
        Some(config) => with_symbols(config, symbols),
        None => by_exchange(symbols),
    }
}

fn by_exchange(symbols: &[String]) -> Result<Config, Failed> {
    let mut listed = BTreeMap::<_, Vec<String>>::new();
    for symbol in symbols {
        let exchange = Exchange::of(symbol).ok_or_else(|| exchanges::unknown(symbol))?;
        listed.entry(exchange).or_default().push(symbol.clone());
    }
    let mut configs =
        listed.iter().map(|(exchange, symbols)| with_symbols(exchange.configuration()?, symbols));
    let mut config =
        configs.next().ok_or("specify symbols or a configuration: make market SYMBOLS=\"AAPL NVDA\"")??;
    for other in configs {
        config.datasets.extend(other?.datasets);
    }
    Ok(config)
}

fn with_symbols(mut config: Config, symbols: &[String]) -> Result<Config, Failed> {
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
    let benchmark = dataset.instruments.iter().find(|one| Some(&one.symbol) == dataset.benchmark.as_ref());
    instruments.extend(benchmark.cloned());
    instruments.sort_by(|a, b| ignoring_case(&a.symbol, &b.symbol));
    instruments.dedup_by(|a, b| a.symbol.eq_ignore_ascii_case(&b.symbol));
    dataset.instruments = instruments;
    if let Some(benchmark) = dataset.benchmark.take() {
        dataset.set_benchmark(benchmark);
    }
    Ok(config)
}

/// Obeys `TAILCAR_EXTENDED_HOURS`, which turns on the extended hours of each dataset whose exchange has them.
pub fn set_extended_hours(config: &mut Config, variable: &str) -> Result<(), Failed> {
    match variable.trim().to_lowercase().as_str() {
        "1" | "true" => {}
        "0" | "false" => return Ok(()),
        _ => {
            return Err(
                format!("invalid TAILCAR_EXTENDED_HOURS {}: expected 1 or 0", quoted(variable)).into()
            );
        }
    }
    for dataset in &mut config.datasets {
        if dataset.triggers.large_move.is_none() {
            warn!("extended hours are disabled for {} because it has no triggers.large_move", dataset.name);
        } else if !dataset.session.extend() {
            warn!(
                "extended hours are disabled for {} because Tailcar supports them only for New York",
                dataset.name
            );
        }
    }
    Ok(())
}

/// Replaces the `id`, `url` and `key` of the model by those that are given. If `config` has no model, the new one only
/// chooses causes.
pub fn set_model(
    config: &mut Config,
    id: Option<String>,
    url: Option<String>,
    key: Option<Key>,
) -> Result<(), Failed> {
    if let Some(id) = id {
        let mut new = ModelSettings::chooser(id.trim()).ok_or("TAILCAR_MODEL is not a valid model name")?;
        if url.is_some() {
            new.max_tokens = SERVER_MAX_TOKENS;
        }
        config.model = Some(ModelSettings { id: new.id.clone(), ..config.model.take().unwrap_or(new) });
    }
    if let Some(url) = url {
        let model =
            config.model.as_mut().ok_or("TAILCAR_MODEL_URL requires a model name in TAILCAR_MODEL")?;
        // A configured key belongs to the configured server.
        model.server =
            Some(ModelServer::new(&url, key).map_err(|error| format!("TAILCAR_MODEL_URL {error}"))?);
    } else if let (Some(model), Some(key)) = (&mut config.model, key) {
        model
            .server
            .as_mut()
            .ok_or("TAILCAR_MODEL_KEY requires a server address in TAILCAR_MODEL_URL")?
            .key = Some(key);
    }
    Ok(())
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
        assert_eq!(named, [("AAPL", 2), ("MU", 0), ("SPY", 0)]);
        assert_eq!((own.thresholds, own.triggers), (shipped.thresholds, shipped.triggers));
    }

    #[test]
    fn each_share_has_the_session_and_the_market_of_its_exchange() {
        let mut config = configuration(None, &symbols("005930.ks,AAPL,247540.KQ")).unwrap();
        set_extended_hours(&mut config, "1").unwrap();

        let described = config.datasets.iter().map(|dataset| {
            let symbols: Vec<_> = dataset.instruments.iter().map(|one| one.symbol.as_str()).collect();
            let (market, is_extended) =
                (dataset.benchmark.as_ref().unwrap(), dataset.session.has_extended_hours());
            format!("{} {} {} against {market} {is_extended}", dataset.name, dataset.zone, symbols.join(","))
        });

        let expected = [
            "kosdaq Asia/Seoul 247540.KQ,^KQ11 against ^KQ11 false",
            "kospi Asia/Seoul 005930.KS,^KS11 against ^KS11 false",
            "watchlist America/New_York AAPL,SPY against SPY true",
        ];
        assert_eq!(described.collect::<Vec<_>>(), expected);
        assert_eq!(config.datasets[0].instruments[1].names, ["코스닥"]);
        assert!(set_extended_hours(&mut config, "on").unwrap_err().to_string().contains("1 or 0"));
    }

    #[test]
    fn other_watch_lists_have_the_rules_of_the_default_one() {
        let [default, others @ ..] =
            [include_str!("watchlist.toml"), include_str!("alpaca.toml"), include_str!("korea.toml")]
                .map(|text| Config::load(text).unwrap().datasets.remove(0));
        for other in others {
            assert_eq!((other.thresholds, &other.triggers), (default.thresholds, &default.triggers));
        }
    }

    #[test]
    fn variables_name_a_chooser_or_move_the_configured_model_without_its_key() {
        for (entries, chooses) in [("", true), ("id = 'a'\nurl = 'https://a.org'\nkey = 'env:A'", false)] {
            let mut config = Config::load(&format!("{BUNDLED}{entries}")).unwrap();
            set_model(&mut config, Some("b".to_owned()), Some("https://b.org".to_owned()), None).unwrap();
            let model = config.model.unwrap();
            assert_eq!(model.to_string(), "b at https://b.org/v1");
            assert_eq!(
                (model.chooses_causes, model.reads_news, model.server.unwrap().key),
                (chooses, !chooses, None)
            );
        }
    }

    #[test]
    fn missing_or_wrong_symbol_is_refused() {
        assert!(configuration(None, &[]).unwrap_err().to_string().contains("SYMBOLS"));
        assert!(
            configuration(None, &symbols("AAPL,SAP.DE"))
                .unwrap_err()
                .to_string()
                .contains("\"SAP.DE\" is unknown")
        );
        let own = Config::load(include_str!("watchlist.toml")).ok();
        assert!(configuration(own.clone(), &symbols("SAP.DE")).is_ok());
        assert!(configuration(own, &symbols("A\u{1b}")).unwrap_err().to_string().contains("is not a symbol"));
    }
}
