//! Reads the table of one source: where it is, how to ask it, and how to read what it answers.

use std::cell::RefCell;
use std::collections::HashSet;
use std::path::PathBuf;

use toml::{Table, Value};
use url::Url;

use super::check::{TEXT, parsed, s3_address, seconds, text, unique};
use super::ignored;
use super::request::{Key, filled};
use super::section::Section;
use super::shape::{PATH, Shape, time_format};
use super::{InputSource, Location, Pace, Request};

/// Long enough for a slow feed, short enough to close the window within its minute.
const TIMEOUT_SECONDS_MAX: u32 = 50;
/// Above the default, functions need more memory than the template gives them: parsing takes several times
/// the bytes.
const BYTES_MAX: u32 = 256 * 1024 * 1024;
const BYTES_DEFAULT: u32 = 16 * 1024 * 1024;
/// A month, the most that is collected in one run.
const MINUTES_MAX: u32 = 31 * 24 * 60;

/// Each holds a table for bars, for news or for both, in the syntax of the configuration.
const PRESETS: [(&str, &str); 7] = [
    ("alpaca", include_str!("presets/alpaca.toml")),
    ("alphavantage", include_str!("presets/alphavantage.toml")),
    ("binance", include_str!("presets/binance.toml")),
    ("google_korea", include_str!("presets/google_korea.toml")),
    ("newsapi", include_str!("presets/newsapi.toml")),
    ("polygon", include_str!("presets/polygon.toml")),
    ("yahoo", include_str!("presets/yahoo.toml")),
];

pub(super) fn source(kind: &str, mut table: Section, names: &mut HashSet<String>) -> InputSource {
    let name = table.required("name", TEXT, text);
    unique(&table, "name", &name, names);
    // A preset's entries need not all fit the way in which it is used.
    let written = table.keys();
    let presets = PRESETS.iter().filter(|(_, text)| preset(text, kind).is_some()).map(|(name, _)| *name);
    let expected = format!("a preset for {kind}: {}", presets.collect::<Vec<_>>().join(", "));
    let find = |value: &Value| PRESETS.iter().find(|(name, _)| value.as_str() == Some(name)).copied();
    if let Some(mut preset) = table.optional("preset", &expected, |value| preset(find(value)?.1, kind)) {
        // Answers that somebody stored.
        if table.has("folder") || table.has("s3") {
            preset.retain(|key, _| !["url", "history_url", "interval_minutes", "sparse_bars"].contains(&key));
        } else if table.has("url") {
            // Only the preset's own URL is known to ask for bars of one minute.
            preset.retain(|key, _| !["history_url", "sparse_bars"].contains(&key));
        }
        table.complete(preset);
    }
    let source = InputSource {
        name,
        location: location(&mut table),
        subfolders: table.flag("subfolders"),
        shape: Shape::read(kind, &mut table),
        timeout: seconds(table.number("timeout_seconds", 1..=TIMEOUT_SECONDS_MAX, 20)),
        max_bytes: table.number("max_bytes", 1..=BYTES_MAX, BYTES_DEFAULT).into(),
        pace: Pace::read(kind, &mut table),
        guid_is_identity: kind == "news" && table.flag("guid_is_identity"),
        stable_guids: kind == "news" && table.flag("stable_guids"),
        warnings: Vec::new(),
    };
    let warnings = written.iter().filter_map(|entry| ignored::warning(kind, &source, entry)).collect();
    InputSource { warnings, ..source }
}

/// How the responses of each preset for `kind` are read.
pub(crate) fn preset_shapes(kind: &str) -> Vec<Shape> {
    // A preset's entries about requests are left over, which is no error here.
    let ignored = RefCell::default();
    let presets = PRESETS.iter().filter_map(|(_, text)| preset(text, kind));
    presets.map(|preset| Shape::read(kind, &mut Section::new(String::new(), preset, &ignored))).collect()
}

fn preset(text: &str, kind: &str) -> Option<Table> {
    text.parse::<Table>().ok()?.remove(kind)?.as_table().cloned()
}

fn location(table: &mut Section) -> Location {
    if ["folder", "s3", "url"].into_iter().filter(|key| table.has(key)).count() != 1 {
        table.error("folder", "expected exactly one of folder, s3 and url");
    }
    // A URL would be shown in the error about the missing folder.
    let path = |value: &Value| text(value).filter(|path| !path.contains("://"));
    let folder =
        table.optional("folder", "a path on this machine", path).map(|path| Location::Folder(path.into()));
    let s3 = table.optional("s3", "of the form s3://bucket/prefix", |value| s3_address(value.as_str()?));
    let s3 = s3.map(|(bucket, prefix)| Location::S3 { bucket, prefix });
    let url = table.optional("url", TEXT, text);
    let request = request(table, url.as_deref().unwrap_or("https://none"));
    folder.or(s3).or(url.map(|_| Location::Http(request))).unwrap_or_else(|| Location::Folder(PathBuf::new()))
}

/// Messages do not quote the address and the headers: somebody may have written a key into them.
fn request(table: &mut Section, url: &str) -> Request {
    let key =
        table.optional("key", "of the form secret:NAME or env:NAME", |value| Key::named(value.as_str()?));
    let is_key = |name: &str| name.split('.').next() == Some("key") && key.is_some();
    let one = |is_known: bool| is_known.then(|| "1".to_owned());
    let history_url = table.optional("history_url", TEXT, text);
    for placeholder in ["{symbol}", "{name}"] {
        if history_url
            .as_ref()
            .is_some_and(|history| history.contains(placeholder) != url.contains(placeholder))
        {
            table.error("history_url", format_args!("must contain {placeholder} if and only if url does"));
        }
    }
    for (entry, url) in
        [("url", url)].into_iter().chain(history_url.as_deref().map(|url| ("history_url", url)))
    {
        match filled(url, |name| {
            one(is_key(name) || ["symbol", "name", "from", "to", "month", "page", "extended"].contains(&name))
        }) {
            Err(error) => table.error(entry, error),
            Ok(url) if Url::parse(&url).is_ok_and(|url| ["http", "https"].contains(&url.scheme())) => {}
            Ok(_) => table.error(entry, "is not an http:// or https:// URL"),
        }
    }
    let headers = table.list("headers", "of the form Name: value", |value| {
        let (name, text) = value.as_str()?.split_once(": ")?;
        Some((name.to_owned(), text.to_owned()))
    });
    for error in headers.iter().filter_map(|(_, text)| filled(text, |name| one(is_key(name))).err()) {
        table.error("headers", error);
    }
    Request {
        url: url.to_owned(),
        history_url,
        headers,
        key,
        time: table.optional("url_time", "a format such as %Y-%m-%d", time_format),
        next_page: table.optional("next_page", PATH, parsed),
        throttled: table.optional("throttled", PATH, parsed),
        symbols_per_request: table.number("symbols_per_request", 1..=10_000, 1) as usize,
        minutes_per_request: table.number("minutes_per_request", 1..=MINUTES_MAX, u32::MAX),
        first_bar_lacks_volume: table.flag("first_bar_lacks_volume"),
    }
}
