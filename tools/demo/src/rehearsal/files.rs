//! Your own files: finds the bars and news in them, the sessions and the symbols.
//!
//! The files are read with the product's own parser, so the collector will find the same.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use chrono::{DateTime, NaiveDate, NaiveTime, TimeDelta, Utc};
use chrono_tz::Tz;
use intraday::collect::LOOK_BACK;
use intraday::config::{Config, Instrument};
use intraday::input::bars::Bars;
use intraday::input::error::InputError;
use intraday::input::text::{end_last_line, unpacked};
use tailcar::job::identity::sha256_hex;

use super::expected::{Expected, files_in, read};
use super::names::{self, COMPANIES};
use super::{Rehearsal, configuration, empty};
use crate::arguments::Arguments;
use crate::state::PREFIX;

/// The collector's own report has all errors.
const ERRORS_SHOWN: usize = 5;
/// The most that any source may have.
const FILE_BYTES_MAX: u64 = 256 * 1024 * 1024;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{} cannot be read", .0.display())]
    Read(PathBuf, #[source] io::Error),
    #[error("no bars were found in {}: CSV files with a header are expected{}", .0.display(), listed(.1))]
    NoBars(PathBuf, Vec<InputError>),
    #[error("the names in {} cannot be read: {}", .0.display(), .1)]
    Names(PathBuf, String),
}

fn listed(errors: &[InputError]) -> String {
    let shown: Vec<String> = errors.iter().take(ERRORS_SHOWN).map(|error| format!("\n  {error}")).collect();
    shown.concat()
}

/// The latest trading days in `data`, limited by `arguments`. The collector reads the files below `copies`.
pub fn rehearsal(data: &Path, copies: &Path, arguments: &Arguments) -> Result<Rehearsal, Error> {
    let Arguments { zone, sessions, minutes, .. } = *arguments;
    let data = std::fs::canonicalize(data).map_err(|err| Error::Read(data.to_owned(), err))?;
    let dataset = dataset_name(&data, arguments);
    let folders = Folders::of(&data, &copies.join(&dataset))?;
    let (bars, errors) = read(&folders.bars, zone).map_err(|(file, err)| Error::Read(file, err))?;
    let days = days(&bars, zone);
    let chosen: Vec<NaiveDate> = days.iter().rev().take(sessions.max(1)).rev().copied().collect();
    let windows = windows(&bars, &chosen, zone, minutes);
    if windows.is_empty() {
        return Err(Error::NoBars(data, errors));
    }

    let file = arguments.names.clone().or_else(|| Some(data.join(COMPANIES)).filter(|file| file.is_file()));
    let known = names::known(file.as_deref()).map_err(|why| Error::Names(file.unwrap_or_default(), why))?;
    let instruments = instruments(&bars, &known);
    let mut choices = choices(&data, zone, &days, &chosen, &windows, &instruments, &errors);
    let lead_in = lead_in(&bars, windows[0], zone);
    choices.push(lead_in.last().map_or_else(
        || "The files have no day before, so moves since the previous close cannot be found".to_owned(),
        |close| format!("The previous close is that of {}", close.with_timezone(&zone).format("%F %R")),
    ));
    let caught_up = lead_in.len().saturating_sub(1);
    let mut windows = [lead_in, windows].concat();
    let config = configuration::render(&dataset, zone, &windows, &folders.bars, &folders.news, &instruments);
    let expected = Expected::of(&bars, &windows, zone);
    windows.drain(..caught_up);
    Ok(Rehearsal {
        dataset,
        expected,
        caught_up,
        choices,
        afterwards: outside_sessions(&config, Utc::now()),
        windows,
        config,
        publishers: None,
    })
}

/// The end of the day before `open`: the minutes that one run of the collector takes after its last bar.
fn lead_in(bars: &Bars, open: DateTime<Utc>, zone: Tz) -> Vec<DateTime<Utc>> {
    let local = |at: &DateTime<Utc>| at.with_timezone(&zone).naive_local();
    let Some(close) = bars.keys().rfind(|at| local(at).date() < local(&open).date()) else {
        return Vec::new();
    };
    let minutes = (0..LOOK_BACK.num_minutes()).rev().map(|back| *close - TimeDelta::minutes(back));
    // A session has the same hours on every day.
    minutes
        .filter(|at| local(at).date() == local(close).date() && local(at).time() >= local(&open).time())
        .collect()
}

/// The first time in whole hours from `now` at which the collector has no window to catch up on. News of another
/// day than the bars is collected then, so that it does not count for them.
fn outside_sessions(config: &str, now: DateTime<Utc>) -> Option<DateTime<Utc>> {
    let config = Config::load(config).ok()?;
    let dataset = config.datasets.first()?;
    let hours = (0..7 * 24).map(|hours| now + TimeDelta::hours(hours));
    hours
        .into_iter()
        .find(|at| dataset.windows_between(*at - LOOK_BACK - TimeDelta::minutes(1), *at).next().is_none())
}

/// What was chosen, to be printed.
fn choices(
    data: &Path,
    zone: Tz,
    days: &BTreeSet<NaiveDate>,
    chosen: &[NaiveDate],
    windows: &[DateTime<Utc>],
    instruments: &[(String, Vec<String>)],
    errors: &[InputError],
) -> Vec<String> {
    let symbols: Vec<&str> = instruments.iter().map(|(symbol, _)| symbol.as_str()).collect();
    let replayed: Vec<String> = chosen.iter().map(ToString::to_string).collect();
    let time =
        |window: Option<&DateTime<Utc>>| window.map(|at| at.with_timezone(&zone).format("%R").to_string());
    let mut choices = vec![
        format!("Your data in {}", data.display()),
        format!("Times without an offset are read as {zone} (change with TZ_DATA= or --zone)"),
        format!("{} symbols: {}", symbols.len(), symbols.join(", ")),
        format!(
            "Replaying {} of {} trading days ({}), {} windows from {} to {}",
            chosen.len(),
            days.len(),
            replayed.join(", "),
            windows.len(),
            time(windows.first()).unwrap_or_default(),
            time(windows.last()).unwrap_or_default(),
        ),
    ];
    let nameless: Vec<&str> =
        instruments.iter().filter(|(_, names)| names.is_empty()).map(|(symbol, _)| symbol.as_str()).collect();
    if !nameless.is_empty() {
        choices.push(format!(
            "Only news with the ticker is found for {}: give their names in {COMPANIES} (symbol,name), or with CONFIG= or --names",
            nameless.join(", ")
        ));
    }
    if days.len() > chosen.len() {
        choices.push(format!("--sessions {} replays them all", days.len()));
    }
    choices.extend(errors.iter().take(ERRORS_SHOWN).map(|error| format!("  {error}")));
    if let Some(more) = errors.len().checked_sub(ERRORS_SHOWN).filter(|more| *more > 0) {
        choices.push(format!("  and {more} more errors in the files"));
    }
    choices
}

/// A name that depends only on the folder, the companies' names and the options that change how it is read.
fn dataset_name(data: &Path, arguments: &Arguments) -> String {
    let stem = data.file_stem().and_then(OsStr::to_str).unwrap_or("data").to_lowercase();
    let plain: String =
        stem.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).take(40).collect();
    let Arguments { zone, sessions, minutes, names, .. } = arguments;
    // News are read once, so other names need another dataset.
    let names = std::fs::read(names.clone().unwrap_or_else(|| data.join(COMPANIES))).unwrap_or_default();
    let way = format!("{} {zone} {sessions} {minutes:?} {}", data.display(), sha256_hex(&names));
    format!("{PREFIX}-{plain}-{}", &sha256_hex(way.as_bytes())[..6])
}

#[derive(Debug, PartialEq, Eq)]
struct Folders {
    bars: PathBuf,
    news: PathBuf,
}

impl Folders {
    /// Copies of the files of `data` in `place`, sorted by kind.
    fn of(data: &Path, place: &Path) -> Result<Self, Error> {
        let own = Self { bars: data.join("bars"), news: data.join("news") };
        let read = |err| Error::Read(data.to_owned(), err);
        let place = std::path::absolute(place).map_err(read)?;
        let sorted = Self { bars: place.join("bars"), news: place.join("news") };
        sorted.fill(data, &own).map_err(read)?;
        Ok(sorted)
    }

    /// Copies the files of `data` and its `bars` and `news`, or `data` itself if it is a single file.
    fn fill(&self, data: &Path, own: &Self) -> io::Result<()> {
        empty(&self.bars)?;
        empty(&self.news)?;
        let mut files = if data.is_file() { vec![data.to_owned()] } else { Vec::new() };
        for folder in [data, &own.bars, &own.news].into_iter().filter(|folder| folder.is_dir()) {
            files.extend(files_in(folder)?);
        }
        for file in files.into_iter().filter(|file| *file != data.join(COMPANIES)) {
            let name = file.file_name().unwrap_or_default().to_string_lossy();
            let uncompressed = name.trim_end_matches(".gz");
            if is_bars(uncompressed) {
                // The collector would take a fresh copy without a last line end for one that is still being written.
                let mut bytes = unpacked(std::fs::read(&file)?, FILE_BYTES_MAX)
                    .map_err(|error| io::Error::other(format!("{name} {error}")))?;
                end_last_line(&mut bytes);
                std::fs::write(self.bars.join(uncompressed), bytes)?;
            } else {
                std::fs::copy(&file, self.news.join(&*name))?;
            }
        }
        Ok(())
    }
}

fn is_bars(name: &str) -> bool {
    !name.starts_with('.')
        && Path::new(name).extension().is_some_and(|extension| extension.eq_ignore_ascii_case("csv"))
}

fn days(bars: &Bars, zone: Tz) -> BTreeSet<NaiveDate> {
    bars.keys().map(|start| start.with_timezone(&zone).date_naive()).collect()
}

/// Every minute of `days`, from the earliest time of day that has a bar on any of them to the latest.
fn windows(bars: &Bars, days: &[NaiveDate], zone: Tz, minutes: Option<usize>) -> Vec<DateTime<Utc>> {
    let local = bars.keys().map(|start| start.with_timezone(&zone).naive_local());
    let times: Vec<NaiveTime> = local.filter(|at| days.contains(&at.date())).map(|at| at.time()).collect();
    let (Some(&first), Some(&last)) = (times.iter().min(), times.iter().max()) else { return Vec::new() };
    let length = usize::try_from((last - first).num_minutes() + 1).unwrap_or(0);
    let length = minutes.map_or(length, |minutes| length.min(minutes));
    let session = |day: &NaiveDate| {
        let opening = day.and_time(first).and_local_timezone(zone).earliest();
        (0..).take(length).filter_map(move |minute| Some(opening?.to_utc() + TimeDelta::minutes(minute)))
    };
    days.iter().flat_map(session).collect()
}

/// The symbols of `bars`, each with the names of the first that is `known` by it.
fn instruments(bars: &Bars, known: &[Instrument]) -> Vec<(String, Vec<String>)> {
    let symbols: BTreeSet<&String> = bars.values().flat_map(BTreeMap::keys).collect();
    let is_other_symbol = |name: &str, own: &str| {
        symbols.iter().any(|symbol| *symbol != own && symbol.eq_ignore_ascii_case(name))
    };
    let names = |symbol: &str| {
        let same = known.iter().find(|one| one.symbol.eq_ignore_ascii_case(symbol) && !one.names.is_empty());
        same.iter()
            .flat_map(|one| &one.names)
            .filter(|name| !is_other_symbol(name, symbol))
            .cloned()
            .collect()
    };
    symbols.iter().map(|symbol| ((*symbol).clone(), names(symbol))).collect()
}

#[cfg(test)]
mod tests;
