//! The configuration of a rehearsal: one dataset from local folders, with slow and unreliable extraction.

use std::collections::BTreeSet;
use std::fmt::Write;

use chrono::{DateTime, Datelike, NaiveTime, Utc};
use intraday::config::{Config, Session};
use tailcar::zone::Zone;
use toml::Value;

use super::settings::Source;

/// The same as in the shipped configuration.
const THRESHOLDS: &str = "thirty_minutes = \"0.01\"\nsession_open = \"0.04\"";
const TRIGGERS: &str = "deviations = \"3.5\"\nprevious_close = \"0.05\"\nlarge_move = \"0.04\"\nmarket_move = \"0.015\"\n\
                        confirm_jumps = true\nonce_per_move = true\ngroup_market_moves = true";

/// Extraction takes half a second and fails one time in ten. Windows must close on time nevertheless.
const SLOW_AND_UNRELIABLE: &str = "[extraction]\nrehearsal_delay_ms = 500\nrehearsal_failure_ratio = 0.1\n";

/// The configuration to collect `windows` of `dataset` from `sources`.
///
/// The session lasts from the earliest time of day to the latest. Instruments are symbols with the names used
/// in headlines.
pub fn render(
    dataset: &str,
    zone: Zone,
    windows: &[DateTime<Utc>],
    sources: &[Source],
    instruments: &[(String, Vec<String>)],
) -> String {
    let local: Vec<DateTime<Zone>> = windows.iter().map(|window| window.with_timezone(&zone)).collect();
    let time = |time: Option<NaiveTime>| quoted(&time.unwrap_or_default().format("%H:%M").to_string());
    let weekdays: BTreeSet<u8> = local.iter().map(|window| window.weekday() as u8).collect();
    let weekdays: Vec<String> = weekdays
        .into_iter()
        .filter_map(|day| chrono::Weekday::try_from(day).ok())
        .map(|day| quoted(&day.to_string()))
        .collect();
    let mut toml = format!(
        "# Written by the demo; the next run replaces it.\n\n\
         [datasets.{dataset}]\nzone = {}\n\n\
         [datasets.{dataset}.session]\nfirst_window = {}\nlast_window = {}\nweekdays = [{}]\nholidays = []\n\n\
         [datasets.{dataset}.thresholds]\n{THRESHOLDS}\n\n[datasets.{dataset}.triggers]\n{TRIGGERS}\n\n",
        quoted(zone.name()),
        time(local.iter().map(DateTime::time).min()),
        time(local.iter().map(DateTime::time).max()),
        weekdays.join(", "),
        dataset = quoted(dataset),
    );
    for source in sources {
        let _ = writeln!(toml, "[[datasets.{}.sources.{}]]", quoted(dataset), source.kind.name());
        for (key, value) in &source.entries {
            let _ = writeln!(toml, "{} = {}", quoted(key), inline(value));
        }
        toml.push('\n');
    }
    for (symbol, names) in instruments {
        let names: Vec<String> = names.iter().map(|name| quoted(name)).collect();
        let _ = write!(
            toml,
            "[[datasets.{}.instruments]]\nsymbol = {}\nnames = [{}]\n\n",
            quoted(dataset),
            quoted(symbol),
            names.join(", ")
        );
    }
    toml + SLOW_AND_UNRELIABLE
}

/// The session that [`render`] gives a dataset with these `windows`.
pub fn session(zone: Zone, windows: &[DateTime<Utc>]) -> Session {
    let text = render("any", zone, windows, &Source::plain("any".as_ref()), &[("A".to_owned(), Vec::new())]);
    Config::load(&text).map_or_else(|_| Session::always(), |mut config| config.datasets.remove(0).session)
}

pub fn model(id: &str) -> String {
    format!("\n[model]\nid = {}\n", quoted(id))
}

/// Writes `value` on one line. Apart from tables, a source's entries look the same in TOML and in JSON.
fn inline(value: &Value) -> String {
    let Value::Table(table) = value else { return serde_json::json!(value).to_string() };
    let entries: Vec<_> =
        table.iter().map(|(key, value)| format!("{} = {}", quoted(key), inline(value))).collect();
    format!("{{ {} }}", entries.join(", "))
}

/// A TOML basic string has the same escapes as JSON.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use intraday::config::location::BUNDLED;

    use super::*;

    #[test]
    fn rules_are_those_of_the_shipped_configuration() {
        let sources = Source::plain("input".as_ref());
        let own = render("demo", Zone::utc(), &[DateTime::UNIX_EPOCH], &sources, &[("A".to_owned(), vec![])]);
        let [own, shipped] = [&own, BUNDLED].map(|text| Config::load(text).unwrap().datasets.remove(0));
        assert_eq!((own.thresholds, own.triggers), (shipped.thresholds, shipped.triggers));
    }
}
