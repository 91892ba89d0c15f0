//! Finds the names of a watch list's companies, and keeps them for a start at which the provider fails.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;
use std::{fs, io};

use chrono::{DateTime, Utc};
use serde::Deserialize;
use serde_json_path::JsonPath;

use crate::config::{Dataset, InputSource};
use crate::input::listing::usual_names;
use crate::input::records;
use crate::input::sources::{Fetcher, FileKind, Wanted, WantedFiles};

const LOOK_UP_TIME: Duration = Duration::from_secs(20);

static HABITS: LazyLock<Habits> =
    LazyLock::new(|| toml::from_str(include_str!("names.toml")).expect("the bundled names are valid"));

#[derive(Deserialize)]
struct Habits {
    trades: Vec<String>,
    too_general: Vec<String>,
    also_called: BTreeMap<String, Vec<String>>,
}

/// Names each instrument that has no name, by a source's bars of `span` or else by what `folder` has kept.
pub(super) async fn find(
    dataset: &mut Dataset,
    fetcher: &Fetcher,
    span: Range<DateTime<Utc>>,
    folder: &Path,
) -> io::Result<()> {
    let file = folder.join("names.json");
    // It is only a cache, which a kill may have cut short.
    let mut official: BTreeMap<String, String> =
        serde_json::from_slice(&fs::read(&file).unwrap_or_default()).unwrap_or_default();
    official.extend(fetch(dataset, fetcher, span).await);
    for instrument in dataset.instruments.iter_mut().filter(|instrument| instrument.names.is_empty()) {
        instrument.names =
            official.get(&instrument.symbol).map(|name| in_headlines(name)).unwrap_or_default();
    }
    fs::create_dir_all(folder)?;
    fs::write(file, serde_json::to_vec(&official)?)
}

/// Advice for an instrument of `dataset` that is left without a name.
pub fn how_to_name(dataset: &Dataset) -> &'static str {
    if dataset.bars.iter().any(may_send_names) {
        "give it `names` in a configuration or, if the provider sends names as Yahoo does, check the symbol and start again"
    } else {
        "give it `names` under `instruments` in the configuration"
    }
}

/// A name can be matched with its symbol only in a response about one symbol.
fn may_send_names(source: &InputSource) -> bool {
    source.batch_size() == Some(1)
}

/// By symbol, the official names that sources send with their bars, as Yahoo does.
async fn fetch(dataset: &Dataset, fetcher: &Fetcher, span: Range<DateTime<Utc>>) -> BTreeMap<String, String> {
    let nameless = dataset.instruments.iter().filter(|instrument| instrument.names.is_empty());
    let asked = Dataset { instruments: nameless.cloned().collect(), ..dataset.clone() };
    let sources: Vec<_> = asked.bars.iter().filter(|source| may_send_names(source)).cloned().collect();
    let files = WantedFiles { kind: FileKind::Bars, since: span.start };
    let fetched =
        fetcher.fetch_all(&sources, Wanted { files, until: span.end, dataset: &asked }, LOOK_UP_TIME).await;
    let paths = ["$..longName", "$..shortName"].map(|path| JsonPath::parse(path).expect("a valid path"));
    let mut names = BTreeMap::new();
    for (source, fetched) in sources.iter().zip(fetched) {
        for document in fetched.documents {
            let json = records::document(&document.bytes, &source.shape).unwrap_or_default();
            if let Some(name) = paths.iter().find_map(|path| path.query(&json).first()?.as_str()) {
                names.entry(document.name).or_insert_with(|| name.to_owned());
            }
        }
    }
    names
}

/// `Micron`, `Micron Technology` and `Micron Technology Inc.` for the last.
fn in_headlines(official: &str) -> Vec<String> {
    let is_in = |words: &[String], word: &str| words.contains(&word.to_lowercase());
    let mut names = usual_names(official.strip_prefix("The ").unwrap_or(official));
    let short = names.first().and_then(|name| name.rsplit_once([' ', '.']));
    if let Some((short, _)) = short.filter(|(_, last)| is_in(&HABITS.trades, last)) {
        names.insert(0, short.to_owned());
    }
    names
        .retain(|name| !(is_in(&HABITS.too_general, name) || name.ends_with(" and") || name.ends_with(" &")));
    names.extend_from_slice(
        names.first().and_then(|name| HABITS.also_called.get(name)).map_or(&[], Vec::as_slice),
    );
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_start_is_advised_only_if_the_provider_may_send_names() {
        let advice = [include_str!("watchlist.toml"), include_str!("alpaca.toml")]
            .map(|text| how_to_name(&crate::config::Config::load(text).unwrap().datasets[0]));
        assert_eq!(advice.map(|advice| advice.contains("start again")), [true, false]);
    }

    #[test]
    fn official_name_is_shortened_as_headlines_do() {
        for (official, short) in [
            ("Lorne Technologies, Inc.", "Lorne"),
            ("Lorne.com Inc", "Lorne"),
            ("The Lorne Company", "Lorne"),
            ("Lorne and Company", "Lorne"),
            ("Lorne Motor Company", "Lorne"),
            ("Lorne Mills plc", "Lorne Mills"),
            ("United Systems Corp.", "United Systems"),
            ("The Southern Company", "Southern Company"),
        ] {
            assert_eq!(in_headlines(official)[0], short);
        }
        assert_eq!(in_headlines("JPMorgan Chase & Co."), ["JPMorgan Chase", "JPMorgan"]);
    }
}
