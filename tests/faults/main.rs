//! `make faults`: kills real components at every fault point, then checks the result.
//!
//! `N` is how often each reference scenario runs (100 by default), `POINTS_N` how often each fault point is
//! tested (3 by default). `SEED` orders the faults, and chooses among them if a point gets only one. Arguments
//! select the scenarios whose names contain one of them. The table goes to standard error, the JSON to standard
//! output. The exit code is 1 if any property was violated.

mod artifacts;
mod bad_day;
mod database;
mod hold;
mod odd;
mod outage;
mod points;
mod reference;
mod report;
mod rights;
mod rival;
mod run;
mod scene;
mod settling;
mod sqs;
mod verdict;
mod wake_ups;
mod workers;
mod workflow;

use std::time::Duration;

use system_tests::servers::Servers;
use system_tests::{Result, settings};

use points::Scope;
use report::Finding;

#[derive(Clone, Copy)]
pub struct Extent {
    /// Repetitions of a reference scenario.
    pub n: u32,
    /// Faults of each kind before and after each fault point. Zero: only one fault per point.
    pub points: u32,
    pub seed: u64,
}

type Scenario<'a> = std::pin::Pin<Box<dyn Future<Output = Result<Finding>> + 'a>>;

#[tokio::main]
async fn main() -> Result<()> {
    let (n, points) = (settings::number("N")?.unwrap_or(100), settings::number("POINTS_N")?.unwrap_or(3));
    let seed = settings::seed()?;
    let extent = Extent { n, points, seed };
    let chosen: Vec<String> = std::env::args().skip(1).filter(|word| !word.starts_with('-')).collect();

    let servers = Servers::new().await?;
    let passed = points::Passed::default();
    let scenarios: Vec<(&str, Scenario)> = bad_day::all(&servers, extent)
        .into_iter()
        .chain(reference::all(&servers, extent))
        .chain(hold::all(&servers))
        .chain(database::all(&servers))
        .chain(outage::all(&servers))
        .chain(sqs::all(&servers))
        .chain(verdict::all(&servers))
        .chain(rival::all(&servers))
        .chain(odd::all(&servers))
        .chain(settling::all(&servers))
        .chain(rights::all(&servers))
        .chain(wake_ups::all(&servers))
        .chain(workflow::all(&servers, extent))
        .chain(points::all(&servers, extent, &passed))
        .chain(workers::all(&servers, extent, &passed))
        .chain(artifacts::all(&servers, extent, &passed))
        .collect();
    let scenarios = select(scenarios, &chosen)?;
    eprintln!("seed {seed}: {} scenarios", scenarios.len());
    let names: Vec<_> = scenarios.iter().map(|(name, _)| *name).collect();
    let mut findings = run::all(scenarios).await;
    if chosen.is_empty() {
        findings.push(
            points::left_out(&passed, Scope::All)?.named("points: every one was passed", Duration::ZERO),
        );
    } else if points::includes_all_consumers(&names) {
        let finding = points::left_out(&passed, Scope::Consumers)?;
        findings.push(finding.named("points: every one of a consumer was passed", Duration::ZERO));
    } else {
        eprintln!(
            "skipped: the check that every point was passed, which needs all scenarios or all consumers"
        );
    }

    eprintln!("{}", report::table(&findings));
    let is_violated = findings.iter().any(Finding::is_violated);
    if is_violated {
        let only = chosen.join(" ");
        eprintln!("repeat these faults with: make faults SEED={seed} N={n} POINTS_N={points} ONLY='{only}'");
    }
    println!("{}", report::json(&findings, seed));
    std::process::exit(i32::from(is_violated));
}

/// The scenarios whose names contain one of `words`, or all if there is no word.
fn select<'a>(
    mut scenarios: Vec<(&'static str, Scenario<'a>)>,
    words: &[String],
) -> Result<Vec<(&'static str, Scenario<'a>)>> {
    let names: Vec<&str> = scenarios.iter().map(|(name, _)| *name).collect();
    if let Some(word) = words.iter().find(|word| !names.iter().any(|name| name.contains(*word))) {
        eprintln!("{}", names.join("\n"));
        return Err(format!("none of these scenarios matches {word}").into());
    }
    scenarios.retain(|(name, _)| words.is_empty() || words.iter().any(|word| name.contains(word)));
    Ok(scenarios)
}
