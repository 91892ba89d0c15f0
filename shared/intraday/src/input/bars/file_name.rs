//! Takes the symbol of bars that have none from their file's path, and finds the files for which that could merge two companies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use chrono::Month;
use regex_lite::Regex;

use super::header::{Header, SymbolColumn, is_ticker_row};
use crate::config::{Dataset, Shape, Symbols};
use crate::input::detect;
use crate::input::error::quoted;
use crate::input::records::{Row, Rows};

/// The name of a response that is not about one symbol.
pub(crate) const RESPONSE: &str = "response";

/// These words of a path name no company: a date, the length of the bars, or what the file is.
static FILLER: LazyLock<Regex> = LazyLock::new(|| {
    let date = r"20[0-3]\d(0[1-9]|1[0-2])?|\d{8}.*";
    let pattern = format!(
        r"^({date}|\d+(?i:m|min|minute)|[Bb]ars|[Dd]ata|(?i:prices?|minutes?|daily|intraday|trades|midpoint|ohlcv?))$"
    );
    Regex::new(&pattern).expect("a valid pattern")
});
/// After a ticker, these words tell one company's files apart: a date such as `250403`, a counter, or a part of the data.
static PART: LazyLock<Regex> = LazyLock::new(|| {
    let parts = "train|test|valid|old|new|copy|part|raw|adj|adjusted|full|latest|pre|post|regular|extended";
    Regex::new(&format!(r"^([12]\d(0[1-9]|1[0-2])[0-3]\d|0\d\d|{parts})$")).expect("a valid pattern")
});
/// These look like tickers, but often stand before one, as in `KRX_005930.csv`.
const MARKETS: [&str; 16] = [
    "AMEX", "ARCA", "ASX", "BATS", "BSE", "HKEX", "KOSDAQ", "KOSPI", "KR", "KRX", "LSE", "NASDAQ", "NSE",
    "NYSE", "TSE", "US",
];
/// `TradingView` calls an export `BATS_ACME, 1.csv`, with the exchange first.
static EXPORT: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^[A-Z_]+_([^_, ]+), \d").expect("a valid pattern"));

/// Returns the symbol of rows that have none. A response is named after the symbol that was requested.
///
/// In a file's name it is the whole name, or the longest of its words that is a configured symbol (`ibkr_AAPL_2025.csv`), or else
/// the first word that can be one (`MU_1min.csv`). A name without such a word leaves it to its folder (`MU/2025-04-03.csv`).
/// The folder of a configured symbol also goes before a name that is only a part of its data (`AAPL/2025/04/03.csv`).
pub(super) fn symbol_of_file(file: &str, dataset: &Dataset, symbols: &Symbols) -> Result<String, String> {
    if let Some(symbol) =
        symbols.fixed.as_deref().filter(|fixed| *fixed != "{symbol}").or_else(|| dataset.symbol(file))
    {
        return Ok(symbol.to_owned());
    }
    if file == RESPONSE {
        return Err("has no symbol; set `symbol` for this source, or map its column in `fields`".to_owned());
    }
    let configured = |word: &str| dataset.symbol(symbols.meaning(word));
    let mut names = without_extension(file).rsplit(['/', '\\']);
    let stem = names.next().unwrap_or(file);
    let mut known: BTreeSet<&str> = std::iter::once(stem).chain(words(stem)).filter_map(configured).collect();
    if known.is_empty() {
        known = words_after_hyphens(stem).chain([&*stem.replace('_', ".")]).filter_map(configured).collect();
    }
    let longest = known.iter().map(|symbol| symbol.len()).max().unwrap_or_default();
    known.retain(|symbol| symbol.len() == longest);
    if known.len() > 1 {
        return Err(format!(
            "has no symbol, and the file name matches {}",
            Vec::from_iter(known).join(" and ")
        ));
    }
    let folder = names.map(without_key).find(|folder| telling_words(folder).any(|word| !is_part(word)));
    let of_folder = folder.and_then(|folder| match telling_words(folder).collect::<Vec<_>>()[..] {
        [only] if is_like_ticker(only) => configured(folder).or_else(|| configured(only)),
        _ => configured(folder),
    });
    let exported = || Some(EXPORT.captures(stem)?.get(1)?.as_str());
    // A symbol of four digits can look like a year, so `2010_adj.csv` is not named after its second word.
    let is_numbered =
        stem.split_once('_').is_some_and(|(first, _)| first.len() == 4 && first.parse::<u16>().is_ok());
    let word = telling_words(stem).next().filter(|word| !is_numbered || is_like_ticker(word));
    let symbol = known
        .pop_first()
        .or_else(exported)
        .or(word.filter(|word| !(is_plain_word(word) || of_folder.is_some() && is_part(word))))
        .or(of_folder)
        .or(folder.filter(|folder| is_like_ticker(folder)))
        .or(word);
    Ok(symbol.or_else(|| words(stem).next()).unwrap_or(stem).to_owned())
}

pub(crate) fn configured_symbol_of_file(file: &str, dataset: &Dataset, symbols: &Symbols) -> Option<String> {
    dataset.symbol(&symbol_of_file(file, dataset, symbols).ok()?).map(str::to_owned)
}

/// Finds those of `files`, each a path with its bytes and their shape, that would share a symbol which was only guessed from their paths, although
/// the paths may name different companies. Returns the message for each such path.
pub fn ambiguous_files<'f>(
    files: impl IntoIterator<Item = (&'f str, impl AsRef<[u8]>, &'f Shape)>,
    dataset: &Dataset,
) -> BTreeMap<String, String> {
    let mut by_guess = BTreeMap::<String, Vec<_>>::new();
    for (path, bytes, shape) in files.into_iter().filter(|(_, _, shape)| shape.symbols.fixed.is_none()) {
        let Ok(guess) = symbol_of_file(path, dataset, &shape.symbols) else { continue };
        let mut names = possible_names(path, &guess);
        if dataset.symbol(&guess).is_some() {
            // A configured symbol is in doubt only beside another one, as in `F_1min_ET.csv`.
            names.retain(|name| *name != guess && dataset.symbol(name).is_some());
            if names.is_empty() {
                continue;
            }
        }
        if lacks_symbols(bytes.as_ref(), shape) {
            by_guess.entry(guess.to_uppercase()).or_default().push((path, names));
        }
    }
    let mut messages = BTreeMap::new();
    for (guess, files) in &by_guess {
        for (path, own) in files {
            if let Some((other, _)) = files.iter().find(|(_, words)| words != own) {
                let message = format!(
                    "has no symbol column, and based on its name it would be merged with {} as {}; list its symbol among the \
                     companies, or use the symbol as the whole file name",
                    quoted(other),
                    quoted(guess)
                );
                messages.insert((*path).to_owned(), message);
            }
        }
    }
    messages
}

/// Returns the words of `path` that may name its company. The files of one company can differ in others, as in `MU_jan_part2.csv`.
fn possible_names(path: &str, guess: &str) -> BTreeSet<String> {
    let path = without_extension(path);
    let (folders, stem) = path.rsplit_once('/').unwrap_or(("", path));
    let stem = EXPORT.find(stem).map_or(stem, |without_hash| without_hash.as_str());
    let is_counter = |word: &str| {
        word.parse::<Month>().is_ok() || (1..=2).contains(&word.matches(|c: char| c.is_ascii_digit()).count())
    };
    let is_ticker = is_like_ticker(guess) && !MARKETS.contains(&guess) && !FILLER.is_match(guess);
    // A folder like `old` says nothing against a file's name like `MU.csv`.
    let of_folders = telling_words(folders).filter(|word| is_like_ticker(word) || !is_ticker);
    // In `HistoricalData_1743690000.csv`, the time of the download is all that tells the companies apart.
    let downloads = words(stem).filter(|word| is_plain_word(guess) && word.len() >= 10);
    let in_name = telling_words(stem).chain(words_after_hyphens(stem)).chain(downloads);
    // Any other word raises a doubt, since `TYO_7203.csv` cannot be told from a ticker with a number.
    let in_name = in_name.filter(|word| !(is_ticker && PART.is_match(word)));
    of_folders
        .chain(in_name)
        .filter(|word| is_like_ticker(word) || !is_counter(word))
        // A browser numbers the downloads of a site that gives every company's file the same name.
        .chain((is_plain_word(guess) && stem.ends_with(')')).then_some(stem))
        .map(str::to_uppercase)
        .collect()
}

/// Whether `bytes` are bars that have their symbols neither in a column nor in a second header row.
fn lacks_symbols(bytes: &[u8], shape: &Shape) -> bool {
    #[derive(Default)]
    struct Search {
        lacks_column: bool,
        has_ticker_row: bool,
    }

    impl Rows for Search {
        fn names(&mut self, names: &[&str]) -> Result<(), String> {
            self.has_ticker_row |= is_ticker_row(names);
            self.lacks_column =
                matches!(Header::find(names, || Ok(String::new()))?.symbol, SymbolColumn::Always(_));
            Ok(())
        }
        fn row(&mut self, row: Row<'_>) {
            self.has_ticker_row |= row.fields.is_ok_and(is_ticker_row);
        }
        fn needs(&self, _: &str) -> bool {
            false
        }
    }

    let mut search = Search::default();
    detect::read_head(bytes, &detect::shape_of_bars(bytes, shape), &mut search);
    search.lacks_column && !search.has_ticker_row
}

fn without_extension(path: &str) -> &str {
    let path = path.strip_suffix(".gz").unwrap_or(path);
    path.rsplit_once('.').filter(|(_, extension)| !extension.contains('/')).map_or(path, |(stem, _)| stem)
}

/// Takes the value of a partition's folder, such as `symbol=ACME`. `ES=F` is a symbol.
fn without_key(folder: &str) -> &str {
    folder.split_once('=').filter(|(key, _)| !is_like_ticker(key)).map_or(folder, |(_, value)| value)
}

/// Splits a name at underscores and the like. A hyphen separates words only beside a number (`AAPL-2025`), since `BRK-B` is not `B`.
fn words(name: &str) -> impl Iterator<Item = &str> {
    name.split(['/', '_', ' ', ',', '(', ')']).filter(|word| !word.is_empty()).flat_map(|part| {
        let mut hyphens = part.match_indices('-').map(|(at, _)| part.split_at(at));
        let date = hyphens.find(|(_, rest)| rest[1..].starts_with(|c: char| c.is_ascii_digit()));
        let (word, rest) = date.unwrap_or((part, ""));
        // In `2025-04-03-ACME` the symbol follows the date.
        let after = rest.trim_start_matches(|c: char| c == '-' || c.is_ascii_digit());
        let follows =
            FILLER.is_match(word) && rest[..rest.len() - after.len()].ends_with('-') && !after.is_empty();
        std::iter::once(word).chain(follows.then_some(after))
    })
}

/// Returns the words that `words` takes for part of a date or of a symbol, as in `KRX-005930` and `export-2025-04-03-ACME`.
fn words_after_hyphens(name: &str) -> impl Iterator<Item = &str> {
    name.split(['_', ' ']).filter_map(|part| {
        let (before, last) = part.rsplit_once('-')?;
        let is_code = before.chars().all(char::is_alphabetic) && last.parse::<u32>().is_ok();
        let is_apart = !is_like_ticker(before) && before.len() > 5 || MARKETS.contains(&before) || is_code;
        (is_apart && is_like_ticker(last) && !FILLER.is_match(last)).then_some(last)
    })
}

/// Whether `word` is too long for a ticker in lower case, as `history` is.
fn is_plain_word(word: &str) -> bool {
    word.len() > 5 && word.is_ascii() && !is_like_ticker(word)
}

/// Whether `word` names a part of one company's data, as `03`, `jan` and `train` do.
fn is_part(word: &str) -> bool {
    !is_like_ticker(word)
        && (word.parse::<u8>().is_ok() || word.parse::<Month>().is_ok() || PART.is_match(word))
}

fn telling_words(name: &str) -> impl Iterator<Item = &str> {
    words(name).filter(|word| !FILLER.is_match(word))
}

/// Whether `word` has the form of `ACME` or `005930`, unlike a plain word or a month's number.
fn is_like_ticker(word: &str) -> bool {
    word.is_ascii()
        && !word.contains(|c: char| c.is_lowercase() || c.is_whitespace())
        && (word.len() > 2 || word.contains(char::is_uppercase))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, location};

    #[test]
    fn files_share_a_guessed_symbol_only_if_their_paths_name_no_other() {
        let mut dataset = Config::load(location::BUNDLED).unwrap().datasets.remove(0);
        dataset.instruments.truncate(4);
        for (instrument, symbol) in dataset.instruments.iter_mut().zip(["AAPL", "FB", "MSFT", "SPY"]) {
            instrument.symbol = symbol.to_owned();
        }
        for (paths, header, refused) in [
            (["NYSE_ACME.csv", "NYSE_KELD.csv"], "t,o,h,l,c", 2),
            (["NYSE_ABC, 1.csv", "ASX_ABC, 1.csv"], "t,o,h,l,c", 2),
            (["KRX_005930.csv", "KRX_000660.csv"], "t,o,h,l,c", 2),
            (["TYO_7203.csv", "TYO_6758.csv"], "t,o,h,l,c", 2),
            (["TYO-7203.csv", "TYO-6758.csv"], "t,o,h,l,c", 2),
            (["SH_600519.csv", "SH_600036.csv"], "t,o,h,l,c", 2),
            (["IB_acme.csv", "IB_keld.csv"], "t,o,h,l,c", 2),
            (["acme/TRADES.csv", "keld/TRADES.csv"], "t,o,h,l,c", 2),
            (["US_acme.csv", "US_keld.csv"], "t,o,h,l,c", 2),
            (["acme/prices.csv", "keld/prices.csv"], "t,o,h,l,c", 2),
            (["NYSE_ACME.csv", "NYSE_KELD.csv"], "t,o,h,l,c,symbol", 0),
            (["KRX-005930.csv", "KRX-000660.csv"], "t,o,h,l,c", 2),
            (["export-2026-04-23-ACME.csv", "export-2026-04-23-KELD.csv"], "t,o,h,l,c", 2),
            (["HistoricalData_1743690000.csv", "HistoricalData_1743690042.csv"], "t,o,h,l,c", 2),
            (["download.csv", "download (1).csv"], "t,o,h,l,c", 2),
            (["FB_vs_AAPL.csv", "SPY_vs_AAPL.csv"], "t,o,h,l,c", 2),
            (["MU_train.csv", "MU_test.csv"], "t,o,h,l,c", 0),
            (["MU_250403.csv", "MU_250404.csv"], "t,o,h,l,c", 0),
            (["NYSE_AAPL.csv", "NYSE_MSFT.csv"], "t,o,h,l,c", 0),
            (["MU_jan.csv", "old/MU_feb (1).csv"], "t,o,h,l,c", 0),
            (["BATS_MU, 1_4f2a1.csv", "BATS_MU, 1_77c09.csv"], "t,o,h,l,c", 0),
            (["day=02/mu.csv", "day=03/mu.csv"], "t,o,h,l,c", 0),
            (["mu_2025-04-02.csv", "mu_2025-04-03.csv"], "t,o,h,l,c", 0),
        ] {
            let shape = Shape::default();
            let files = paths.map(|path| (path, header.as_bytes(), &shape));
            assert_eq!(ambiguous_files(files, &dataset).len(), refused, "{paths:?}");
        }
    }
}
