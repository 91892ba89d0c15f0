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

/// The official name of each symbol.
type Names = BTreeMap<String, String>;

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
    let nameless = dataset.instruments.iter().filter(|instrument| instrument.names.is_empty());
    let asked = Dataset { instruments: nameless.cloned().collect(), ..dataset.clone() };
    let with_bars: Vec<_> = asked.bars.iter().filter(|source| may_send_names(source)).cloned().collect();
    fs::create_dir_all(folder)?;
    let mut found = Vec::new();
    // The local name comes first, since that is the one which `{name}` searches for.
    for (file, sources) in [("local-names.json", asked.names_from.as_slice()), ("names.json", &with_bars)] {
        found.push(with_kept(&folder.join(file), fetch(&asked, sources, fetcher, span.clone()).await)?);
    }
    for instrument in dataset.instruments.iter_mut().filter(|instrument| instrument.names.is_empty()) {
        let official = found.iter().filter_map(|names| names.get(&instrument.symbol));
        instrument.names = official.flat_map(|name| in_headlines(name)).collect();
    }
    Ok(())
}

/// Adds `fetched` to the names in `file`, and returns them all.
fn with_kept(file: &Path, fetched: Names) -> io::Result<Names> {
    // It is only a cache, which a kill may have cut short.
    let mut names: Names = serde_json::from_slice(&fs::read(file).unwrap_or_default()).unwrap_or_default();
    names.extend(fetched);
    fs::write(file, serde_json::to_vec(&names)?)?;
    Ok(names)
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

/// The names that `sources` send when they are asked for the bars of `dataset`, as Yahoo does.
async fn fetch(
    dataset: &Dataset,
    sources: &[InputSource],
    fetcher: &Fetcher,
    span: Range<DateTime<Utc>>,
) -> Names {
    let files = WantedFiles { kind: FileKind::Bars, since: span.start };
    let fetched = fetcher.fetch_all(sources, Wanted { files, until: span.end, dataset }, LOOK_UP_TIME).await;
    let paths = ["$..longName", "$..shortName", "$.stockName"]
        .map(|path| JsonPath::parse(path).expect("a valid path"));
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

    #[tokio::test]
    async fn korean_name_comes_first_and_outlasts_a_failure_of_its_source() {
        let router = axum::Router::new()
            .route("/local/005930", axum::routing::get(async || r#"{"stockName": "한빛전자"}"#))
            .route(
                "/bars/005930.KS",
                axum::routing::get(async || r#"{"meta": {"longName": "Hanbit Co., Ltd."}}"#),
            );
        let (server, folder) =
            (testkit::http::Server::start(router).await, crate::fixture::Folder::with(&[]));
        let s3 = aws_sdk_s3::Config::builder().behavior_version_latest().endpoint_url(server.url()).build();
        let fetcher = Fetcher::new(aws_sdk_s3::Client::from_conf(s3)).unwrap();

        for local in ["local", "gone"] {
            let mut dataset =
                crate::local::configuration(None, &["005930.KS".to_owned()]).unwrap().datasets.remove(0);
            for (source, path) in dataset.names_from.iter_mut().chain(&mut dataset.bars).zip([local, "bars"])
            {
                let crate::config::Location::Http(request) = &mut source.location else {
                    panic!("{source:?}")
                };
                request.url = format!("{}/{path}/{{symbol}}", server.url());
            }

            find(&mut dataset, &fetcher, Utc::now()..Utc::now(), &folder.path()).await.unwrap();

            assert_eq!(dataset.instruments[0].names[..2], ["한빛전자", "Hanbit"]);
        }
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
