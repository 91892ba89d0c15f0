//! Finds the entries of a source that have no effect. They are warnings and not errors, since releases accepted them.

use super::{InputSource, Location};

/// What a source must be or have for an entry to take effect.
#[derive(Clone, Copy)]
enum Need {
    Bars,
    Folder,
    Url,
    /// One of these placeholders in its URLs or headers.
    Placeholder(&'static [&'static str]),
    Batches,
    OneSymbol,
}

/// The warning about `entry`, if `source` ignores it. `kind` is "bars" or "news".
pub(super) fn warning(kind: &str, source: &InputSource, entry: &str) -> Option<String> {
    let unmet = needs(kind, source, entry).iter().find(|need| !need.is_met(kind, source))?;
    Some(format!("source \"{}\" ignores the setting {entry}, which {}", source.name, unmet.words()))
}

fn needs(kind: &str, source: &InputSource, entry: &str) -> &'static [Need] {
    match entry {
        "decimal" | "price_unit" | "price_decimals" | "price_float32" | "time_label" | "live_row"
        | "sparse_bars" => &[Need::Bars],
        "first_bar_lacks_volume" => &[Need::Bars, Need::Url],
        "subfolders" => &[Need::Folder],
        "headers" | "history_url" | "next_page" | "throttled" | "requests_per_minute" | "concurrency" => {
            &[Need::Url]
        }
        "key" => &[Need::Placeholder(&["{key}", "{key."])],
        "url_time" | "minutes_per_request" => &[Need::Placeholder(&["{from}", "{to}"])],
        "delay_minutes" if kind == "news" => &[Need::Placeholder(&["{from}"])],
        "uppercase_symbols" => &[Need::Placeholder(&["{symbol}"])],
        "symbols_per_request" => &[Need::Batches],
        "symbol" if source.shape.symbols.fixed.as_deref() == Some("{symbol}") => &[Need::OneSymbol],
        _ => &[],
    }
}

impl Need {
    fn is_met(self, kind: &str, source: &InputSource) -> bool {
        let request = match &source.location {
            Location::Http(request) => Some(request),
            Location::Folder(_) | Location::S3 { .. } => None,
        };
        let has = |placeholder: &&str| {
            request.is_some_and(|request| {
                let headers = request.headers.iter().map(|(_, text)| text);
                headers
                    .chain(&request.history_url)
                    .chain([&request.url])
                    .any(|text| text.contains(placeholder))
            })
        };
        match self {
            Self::Bars => kind == "bars",
            Self::Folder => matches!(source.location, Location::Folder(_)),
            Self::Url => request.is_some(),
            Self::Placeholder(placeholders) => placeholders.iter().any(has),
            Self::Batches => has(&"{symbol}") && !has(&"{name}"),
            Self::OneSymbol => source.batch_size() == Some(1),
        }
    }

    fn words(self) -> String {
        match self {
            Self::Bars => "applies only to bars".to_owned(),
            Self::Folder => "requires a folder".to_owned(),
            Self::Url => "requires a url".to_owned(),
            Self::Placeholder(placeholders) => format!("requires a request with {}", placeholders[0]),
            Self::Batches => "requires a url with {symbol} and without {name}".to_owned(),
            Self::OneSymbol => "requires a url that requests one symbol at a time".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use crate::config::Config;
    use crate::config::location::BUNDLED;

    fn warnings(kind: &str, entries: &str) -> Vec<String> {
        let text = BUNDLED.replace(&format!("folder = \"input/{kind}\""), entries);
        Config::load(&text).unwrap().warnings().filter(|warning| !warning.contains("calendar")).collect()
    }

    #[test]
    fn entry_without_an_effect_is_named_with_what_it_needs() {
        for (kind, entries, expected) in [
            ("news", "folder = 'x'\nprice_unit = '0.01'", "price_unit, which applies only to bars"),
            ("news", "s3 = 's3://b/'\nsubfolders = true", "subfolders, which requires a folder"),
            (
                "news",
                "folder = 'x'\nsymbol = '{symbol}'",
                "symbol, which requires a url that requests one symbol",
            ),
            ("bars", "s3 = 's3://b/'\nconcurrency = 2", "concurrency, which requires a url"),
            ("bars", "url = 'https://e.org'\nkey = 'env:K'", "key, which requires a request with {key}"),
            (
                "news",
                "preset = 'yahoo'\ndelay_minutes = 5",
                "delay_minutes, which requires a request with {from}",
            ),
            ("news", "preset = 'google_korea'\nsymbols_per_request = 9", "without {name}"),
        ] {
            let warnings = warnings(kind, entries);
            assert_matches!(&warnings[..], [only] if only.contains(expected), "{entries}: {warnings:?}");
        }
    }

    #[test]
    fn entries_that_take_effect_or_come_from_a_preset_get_no_warning() {
        for (kind, entries) in [
            ("bars", "preset = 'alpaca'\nfolder = 'x'\ndelay_minutes = 15\nmissing = ['-']"),
            ("news", "preset = 'alpaca'\nkey = 'env:K'\ndelay_minutes = 0\nrequests_per_minute = 9"),
            ("news", "url = 'https://e.org/{name}'\nsymbol = '{symbol}'"),
        ] {
            assert_eq!(warnings(kind, entries), [""; 0], "{entries}");
        }
    }
}
