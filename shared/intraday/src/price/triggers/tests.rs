mod fixed;
mod order;
mod shipped;

use std::collections::BTreeMap;

use chrono::NaiveDateTime;

use super::{Close, Closes, TriggerKey, Values, scan};
use crate::config::location::BUNDLED;
use crate::config::{Config, Dataset, TriggerSettings};

fn shipped() -> Dataset {
    Config::load(BUNDLED).unwrap().datasets.remove(0)
}

/// 1 % in thirty minutes, 4 % from the open, and nothing else.
fn fixed() -> Dataset {
    Dataset { triggers: TriggerSettings::default(), ..shipped() }
}

/// The triggers of `us8_2018-04-04_long_naive_et.csv`, which `TAILCAR_SAMPLE_BARS` names. Its times are read as UTC.
fn real_day(dataset: &Dataset) -> BTreeMap<TriggerKey, Values> {
    let path = std::env::var_os("TAILCAR_SAMPLE_BARS").expect("run it with `make test-samples`");
    let mut closes = Closes::new();
    for row in csv::Reader::from_path(path).unwrap().into_records() {
        let row = row.unwrap();
        let at = NaiveDateTime::parse_from_str(&row[0], "%Y-%m-%d %H:%M:%S").unwrap();
        let close = Close { at: at.and_utc(), session: at.date(), price: row[5].parse().unwrap() };
        closes.entry(row[1].to_owned()).or_default().push(close);
    }
    for closes in closes.values_mut() {
        closes.sort_by_key(|close| close.at);
    }
    scan::triggers(&closes, dataset).into_iter().map(|(key, (values, _))| (key, values)).collect()
}
