//! Which of a source's bars would be stored, and what the others suggest about its configuration.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use super::{SHOWN, Trial};
use crate::config::Location;
use crate::config::calendar::WINDOW;
use crate::input::bars::{Bar, Bars, FoundBars, parse};
use crate::input::sources::{Fetched, read_each};
use crate::instant;

const SYMBOLS_SHOWN: usize = 20;

pub(super) fn examine(trial: &mut Trial, fetched: Fetched) {
    let (dataset, source, mut found) = (trial.dataset, trial.source, FoundBars::default());
    let is_read = read_each(source, fetched, &mut trial.errors, |document, origin| {
        found.add(parse(&document.bytes, origin, dataset, &source.shape, |_| true), origin);
    });
    if source.first_bar_lacks_volume() && found.bars.range(trial.hour.start..).next().is_some() {
        found.discard_lead_in(trial.hour.start);
    }
    trial.has_failed |= !is_read || found.incomplete;
    trial.errors.append(found.errors);
    check_labels(trial, &found.bars);
    let bars = storable(trial, found.bars);
    let rows = bars.iter().flat_map(|(start, minute)| minute.values().map(|bar| shown(*start, bar)));
    trial.lines.extend(rows.take(SHOWN));
    trial.rows = count(&bars);
    sum_up_symbols(trial, &bars);
}

/// A file that lacks just the first minute of its session may label bars by their end.
fn check_labels(trial: &mut Trial, bars: &Bars) {
    let Some((first, _)) = bars.first_key_value().filter(|_| !trial.source.shape.labelled_by_end) else {
        return;
    };
    let trades = |start| trial.dataset.session_date(start).is_some();
    if trades(*first - WINDOW) && !trades(*first - WINDOW * 2) && *first != trial.hour.start {
        trial.remark("its bars begin one minute after the open; if the timestamps mark the end of each bar, set time_label = \
            \"end\"".to_owned());
    }
}

/// Says why the other bars would not be stored.
fn storable(trial: &mut Trial, bars: Bars) -> Bars {
    let (dataset, source) = (trial.dataset, trial.source);
    let is_stored = |start| dataset.session_date(start).is_some() || dataset.extended_hours(start).is_some();
    let (mut bars, outside): (Bars, Bars) = bars.into_iter().partition(|(start, _)| is_stored(*start));
    if let Some((first, _)) = outside.first_key_value() {
        trial.remark(format!(
            "{} rows are outside the sessions and would not be stored, the first at {}; \
             unless they are from extended hours, check `zone` and `time_label`",
            count(&outside),
            first.with_timezone(&dataset.zone).format("%a %F %R %Z"),
        ));
    }
    let early = count(&bars.split_off(&trial.hour.end));
    if early > 0 {
        trial.remark(format!("{early} rows are for minutes that are not due yet"));
    }
    if let Some((newest, _)) = bars.last_key_value().filter(|(newest, _)| **newest < trial.hour.start) {
        trial.remark(format!(
            "its newest bar is from {}, so scheduled runs would store nothing; older bars need a backfill",
            instant::text(*newest)
        ));
    }
    // Files may be there for a backfill, but a provider has to deliver the present.
    let is_provider =
        source.takes_times() || matches!(&source.location, Location::Http(request) if request.key.is_some());
    if is_provider { bars.split_off(&trial.hour.start) } else { bars }
}

/// How many bars each symbol has, and when the last one starts: too early if the response was cut off.
fn sum_up_symbols(trial: &mut Trial, bars: &Bars) {
    let mut symbols = BTreeMap::new();
    for (start, minute) in bars {
        for symbol in minute.keys() {
            let (count, last) = symbols.entry(symbol.as_str()).or_insert((0, *start));
            (*count, *last) = (*count + 1, *start);
        }
    }
    for (symbol, (count, last)) in symbols.iter().take(SYMBOLS_SHOWN) {
        trial.lines.push(format!("{symbol}: {count} rows, the last at {}", instant::text(*last)));
    }
    if symbols.len() > SYMBOLS_SHOWN {
        trial.lines.push(format!("and {} more symbols", symbols.len() - SYMBOLS_SHOWN));
    }

    let instruments = trial.dataset.instruments.iter().map(|instrument| instrument.symbol.as_str());
    let silent: Vec<&str> = instruments.filter(|symbol| !symbols.contains_key(symbol)).collect();
    if !symbols.is_empty() && silent.len() == trial.dataset.instruments.len() {
        trial.has_failed = true;
        trial.remark("none of its symbols match the dataset's instruments; see `symbols`".to_owned());
    }
    if !symbols.is_empty() && !silent.is_empty() {
        let (named, others) = silent.split_at(silent.len().min(SYMBOLS_SHOWN));
        let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        trial.remark(format!("has no bar for {}{others}", named.join(", ")));
    }
}

fn count(bars: &Bars) -> usize {
    bars.values().map(BTreeMap::len).sum()
}

fn shown(start: DateTime<Utc>, bar: &Bar) -> String {
    let Bar { symbol, open, high, low, close, volume, volume_missing } = bar;
    let (start, flag) = (instant::text(start), if *volume_missing { " (missing)" } else { "" });
    format!("{start} {symbol} open {open} high {high} low {low} close {close} volume {volume}{flag}")
}
