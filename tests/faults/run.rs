//! Runs scenarios and shows their progress.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use indicatif::{ProgressBar, ProgressStyle};

use crate::Scenario;
use crate::report::Finding;

/// How many scenarios run at once. One that ends frees its place at once.
const SIDE_BY_SIDE: usize = 4;

/// Returns the findings in the order of `scenarios`. A scenario that cannot run counts as a violation.
pub async fn all(scenarios: Vec<(&str, Scenario<'_>)>) -> Vec<Finding> {
    let total = scenarios.len();
    let bar = progress(total);
    let runs = scenarios.into_iter().enumerate().map(|(position, (name, scenario))| {
        let bar = bar.clone();
        async move {
            let started = Instant::now();
            let finding = scenario
                .await
                .unwrap_or_else(|error| Finding::failed(&*error))
                .named(name, started.elapsed());
            bar.inc(1);
            bar.set_message(name.to_owned());
            if bar.is_hidden() {
                eprintln!("{} of {total}: {name} ({} s)", bar.position(), started.elapsed().as_secs());
            }
            if finding.is_violated() {
                bar.suspend(|| eprintln!("violated: {}", finding.summary()));
            }
            (position, finding)
        }
    });
    let findings: BTreeMap<_, _> = stream::iter(runs).buffer_unordered(SIDE_BY_SIDE).collect().await;
    bar.finish_and_clear();
    findings.into_values().collect()
}

fn progress(length: usize) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::new(length as u64);
    if let Ok(style) = ProgressStyle::with_template("{bar:24} {pos}/{len} {elapsed} {msg}") {
        bar.set_style(style);
    }
    bar.enable_steady_tick(Duration::from_millis(200));
    bar
}
