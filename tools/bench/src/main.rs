//! Measures Tailcar and other job queues in turn, on the PostgreSQL server of `DATABASE_URL`.
//!
//! Arguments select the measurements whose names contain one of them. A job that is missing or fails ends the run.
//! Prints each value as a line of JSON; `make bench` makes tables of them. `JOBS`, `ROUNDS`, `HISTORY`,
//! `LIFE_HISTORY`, `RATE` and `SNAPSHOT_MINUTES` change the sizes.

mod backup;
mod cpu;
mod entrant;
mod history;
mod idle;
mod job;
mod life;
mod measurement;
mod memory;
mod meter;
mod plan;
mod proxy;
mod relay;
mod short_cuts;
mod work;
mod worker;
mod queues {
    pub mod awa;
    pub mod graphile;
    pub mod pgmq;
    pub mod river;
    pub mod tailcar;
}

use std::time::Duration;

#[tokio::main]
async fn main() {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let rounds = size("ROUNDS", 3);
    let mut groups = plan::groups(size("JOBS", 10_000), size("HISTORY", 10_000_000));

    let (mut lives, mut once) = (plan::lives(size("LIFE_HISTORY", 1_000_000)), plan::idle_stacks());
    let snapshot = Duration::from_mins(size("SNAPSHOT_MINUTES", 5) as u64);
    once.extend(plan::backups(backup::Load { jobs_a_second: size("RATE", 340), snapshot }));

    let is_of = |life: &life::Life, word: &str| life.name.to_lowercase().contains(&word.to_lowercase());
    let others = || groups.iter().flatten().chain(&once);
    let matches_nothing =
        |word: &&String| !others().any(|one| one.matches(word)) && !lives.iter().any(|one| is_of(one, word));
    if let Some(word) = words.iter().find(matches_nothing) {
        eprintln!("`{word}` selects none of these measurements:");
        let names = lives.iter().map(|life| &*life.name).chain(others().map(measurement::Measurement::name));
        names.for_each(|name| eprintln!("  {name}"));
        std::process::exit(2);
    }
    lives.retain(|one| words.is_empty() || words.iter().any(|word| is_of(one, word)));
    for group in groups.iter_mut().chain([&mut once]) {
        group.retain(|one| words.is_empty() || words.iter().any(|word| one.matches(word)));
    }

    while let Some(mut life) = lives.pop() {
        if life.step().await {
            lives.insert(0, life);
        }
    }
    for mut measurement in once {
        measurement.round().await;
    }
    for mut group in groups.into_iter().filter(|group| !group.is_empty()) {
        for round in 0..=rounds {
            eprintln!("round {round} of {rounds}{}", if round == 0 { ", which only warms up" } else { "" });
            for measurement in &mut group {
                measurement.round().await;
            }
            // So that a machine that gets faster or slower favours nobody.
            group.reverse();
        }
    }
}

/// A size from the environment.
fn size(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |text| text.parse().expect("sizes are whole numbers"))
}
