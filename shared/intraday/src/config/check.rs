//! Turns the file's text into a checked [`Config`], or into all of its errors.

use std::cell::RefCell;
use std::collections::HashSet;
use std::str::FromStr;
use std::time::Duration;

use tailcar::{Backoff, JobType};
use toml::{Table, Value};

use super::section::Section;
use super::source::source;
use super::triggers::{SHARE, TriggerSettings, positive};
use super::vocabulary::Vocabulary;
use super::{
    Config, ConfigErrors, Dataset, Extraction, Instrument, Key, Listing, ModelSettings, Notifications,
    Session, Shape, Thresholds, ignoring_case,
};
use crate::job_types;

/// With more attempts, `maxReceiveCount` (at most 1,000) would run out first.
const ATTEMPTS_MAX: u32 = 100;
/// SQS keeps a message for at most 14 days; an older job has none.
const AGE_SECONDS_MAX: u32 = 14 * 24 * 3600;
/// SQS hides a message for at most 12 hours.
const BACKOFF_SECONDS_MAX: u32 = 12 * 3600;
const JOBS_PER_MINUTE_MAX: u32 = 1_000_000;

/// The name of a dataset is part of longer names, which S3 and CloudWatch limit.
const NAME_BYTES_MAX: usize = 100;

pub(super) const TEXT: &str = "a non-empty string without control characters";
pub(super) const SYMBOL: &str = "a string without whitespace";
pub(super) const ZONE: &str = "a time zone (an IANA name such as America/New_York)";

impl Config {
    /// Checks the text of a configuration file.
    pub fn load(text: &str) -> Result<Self, ConfigErrors> {
        let table: Table = text.parse().map_err(|error: toml::de::Error| {
            // Leaves out the line itself, which the error would quote: it may hold a key.
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            let line = before.matches('\n').count() + 1;
            ConfigErrors(vec![format!("invalid TOML at line {line}: {}", error.message())])
        })?;
        let errors = RefCell::default();
        let config = root(Section::new(String::new(), table, &errors));
        let errors = errors.into_inner();
        if errors.is_empty() { Ok(config) } else { Err(ConfigErrors(errors)) }
    }
}

fn root(mut file: Section) -> Config {
    let datasets = file.table("datasets").named_tables();
    if datasets.is_empty() {
        file.error("datasets", "must not be empty");
    }
    let mut destinations = file.table("destinations");
    for (name, _) in datasets.iter().filter(|(name, _)| !is_name(name)) {
        file.error(
            "datasets",
            format_args!(
                "{name:?} is not a valid name: use at most {NAME_BYTES_MAX} letters, digits, - and _"
            ),
        );
    }
    let mut extraction_table = file.table("extraction");
    let datasets = datasets.into_iter().map(|(name, table)| dataset(name, table)).collect();
    let mut jobs_per_minute = Vec::new();
    let job_types = job_types::ALL.map(|job_type| {
        let mut table = destinations.table(job_type.destination);
        let jobs = table.number("jobs_per_minute", 1..=JOBS_PER_MINUTE_MAX, 0);
        jobs_per_minute.extend((jobs > 0).then_some((job_type.destination, jobs)));
        with_retries(job_type, table)
    });
    Config {
        datasets,
        job_types,
        jobs_per_minute,
        vocabulary: Vocabulary::read(extraction_table.table("languages")),
        extraction: extraction(extraction_table),
        model: ModelSettings::read(file.table("model")),
        notifications: notifications(file.table("notifications")),
    }
}

pub(super) fn is_name(text: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

fn dataset(name: String, mut table: Section) -> Dataset {
    let mut sources = table.table("sources");
    let mut names = HashSet::new();
    let mut sources =
        |kind| sources.tables(kind).into_iter().map(|table| source(kind, table, &mut names)).collect();
    let zone = table.required("zone", ZONE, |value| parsed(value).map(Some));
    let mut dataset = Dataset {
        name,
        zone: zone.unwrap_or_default(),
        session: Session::read(table.table("session"), zone),
        instruments: instruments(table.tables("instruments")),
        benchmark: None,
        listing: table.optional("instruments_from", "a path or an s3:// address", file).map(|place| {
            Listing {
                place,
                shape: Shape::read("instruments", &mut table.table("instruments_format")),
                warnings: Vec::new(),
            }
        }),
        names_from: None,
        thresholds: thresholds(table.table("thresholds")),
        triggers: TriggerSettings::read(table.table("triggers")),
        bars: sources("bars"),
        news: sources("news"),
    };
    if dataset.instruments.is_empty() && dataset.listing.is_none() {
        table.error("instruments", "must not be empty");
    }
    if let Some(benchmark) = table
        .optional("benchmark", "a symbol such as SPY", |value| symbol(value).filter(|symbol| symbol != "*"))
    {
        dataset.set_benchmark(benchmark);
    }
    if dataset.session.has_extended_hours() && dataset.triggers.large_move.is_none() {
        table.error(
            "session.extended_hours",
            "requires triggers.large_move, the only rule that applies in those hours",
        );
    }
    if dataset.bars.is_empty() {
        table.error("sources.bars", "must not be empty");
    }
    dataset
}

/// Symbols must be unique, and no name may be another instrument's symbol. A name may equal its own, as Meta does, and
/// several instruments may share one: a text with it is about each.
fn instruments<'e>(tables: Vec<Section<'e>>) -> Vec<Instrument> {
    let mut symbols = HashSet::new();
    let instrument = |mut table: Section<'e>| {
        let symbol = table.required("symbol", SYMBOL, symbol);
        unique(&table, "symbol", &symbol, &mut symbols);
        let names = table.list("names", TEXT, text);
        (Instrument { symbol, names, is_listed: false }, table)
    };
    let read: Vec<(Instrument, Section)> = tables.into_iter().map(instrument).collect();
    for (Instrument { symbol, names, .. }, table) in &read {
        let mut seen = HashSet::new();
        for (index, name) in names.iter().enumerate() {
            let lower = name.to_lowercase();
            if lower != symbol.to_lowercase() && symbols.contains(&lower) {
                seen.insert(lower);
            }
            unique(table, &format!("names[{index}]"), name, &mut seen);
        }
    }
    let mut instruments: Vec<Instrument> = read.into_iter().map(|(instrument, _)| instrument).collect();
    instruments.sort_by(|a, b| ignoring_case(&a.symbol, &b.symbol));
    instruments
}

fn thresholds(mut table: Section) -> Thresholds {
    Thresholds {
        thirty_minutes: table.required("thirty_minutes", SHARE, positive),
        session_open: table.required("session_open", SHARE, positive),
    }
}

/// The key may be empty.
pub(crate) fn s3_address(text: &str) -> Option<(String, String)> {
    let rest = text.strip_prefix("s3://")?;
    let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
    (!bucket.is_empty()).then(|| (bucket.to_owned(), key.to_owned()))
}

/// `job_type` with the retry settings of its destination.
fn with_retries(mut job_type: JobType, mut table: Section) -> JobType {
    let base = table.number("backoff_base_seconds", 1..=BACKOFF_SECONDS_MAX, 2);
    let cap = table.number("backoff_cap_seconds", base..=BACKOFF_SECONDS_MAX, base.max(300));
    let max_age = table.number("max_age_seconds", 1..=AGE_SECONDS_MAX, 0);
    job_type.max_attempts = table.number("max_attempts", 1..=ATTEMPTS_MAX, 8).cast_signed();
    job_type.max_age = (max_age > 0).then(|| seconds(max_age));
    job_type.backoff(Backoff { base: seconds(base), cap: seconds(cap) })
}

fn extraction(mut table: Section) -> Extraction {
    let number =
        |value: &Value| value.as_float().or_else(|| Some(i32::try_from(value.as_integer()?).ok()?.into()));
    let ratio = |value: &Value| number(value).filter(|ratio| (0.0..=1.0).contains(ratio));
    Extraction {
        rehearsal_delay: Duration::from_millis(table.number("rehearsal_delay_ms", 0..=60_000, 0).into()),
        rehearsal_failure_ratio: table
            .optional("rehearsal_failure_ratio", "a number from 0 to 1", ratio)
            .unwrap_or_default(),
    }
}

fn notifications(mut table: Section) -> Notifications {
    // Not refused by the reader, which would quote it: it may be the URL itself.
    let place =
        |value: &Value| Some(value.as_str().filter(|text| !text.contains("://")).and_then(Key::named));
    let webhook = table.optional("webhook", "a text", place);
    if webhook == Some(None) {
        table.error("webhook", "the URL is a secret; refer to it as secret:tailcar/webhook or env:NAME");
    }
    Notifications { webhook: webhook.flatten(), has_terminal: false }
}

pub(super) fn seconds(count: u32) -> Duration {
    Duration::from_secs(count.into())
}

pub(super) fn text(value: &Value) -> Option<String> {
    let text = value.as_str()?;
    (!text.trim().is_empty() && !text.contains(char::is_control)).then(|| text.to_owned())
}

/// Any other URL would be shown in the error about the missing file.
fn file(value: &Value) -> Option<String> {
    text(value).filter(|place| place.starts_with("s3://") || !place.contains("://"))
}

pub(super) fn symbol(value: &Value) -> Option<String> {
    text(value).filter(|symbol| !symbol.contains(char::is_whitespace))
}

/// A string that `T` parses, or one of TOML's own dates.
pub(super) fn parsed<T: FromStr>(value: &Value) -> Option<T> {
    let date = value.as_datetime().map(ToString::to_string);
    value.as_str().or(date.as_deref())?.parse().ok()
}

pub(super) fn unique(table: &Section, key: &str, text: &str, seen: &mut HashSet<String>) {
    if !text.is_empty() && !seen.insert(text.to_lowercase()) {
        table.error(key, format_args!("\"{text}\" is used twice but must be unique"));
    }
}

#[cfg(test)]
mod tests;
