//! What the news call your symbols.

use std::path::Path;

use intraday::config::location::BUNDLED;
use intraday::config::{Config, Instrument};
use intraday::input::listing;

/// In your folder, this file has names and no bars.
pub const COMPANIES: &str = "companies.csv";

/// The instruments of `file`, a configuration or a listing, and then the shipped ones.
pub fn known(file: Option<&Path>) -> Result<Vec<Instrument>, String> {
    let mut datasets = Config::load(BUNDLED).map_err(|error| error.to_string())?.datasets;
    if let Some(file) = file {
        let bytes = std::fs::read(file).map_err(|error| error.to_string())?;
        let own = if file.extension().is_some_and(|extension| extension == "toml") {
            Config::load(&String::from_utf8_lossy(&bytes)).map_err(|error| error.to_string())?.datasets
        } else {
            let mut listed = datasets[0].clone();
            listed.instruments.clear();
            listing::add(&mut listed, bytes)?;
            vec![listed]
        };
        datasets.splice(..0, own);
    }
    Ok(datasets.into_iter().flat_map(|dataset| dataset.instruments).collect())
}
