//! Measures Tailcar and other job queues in turn, on the PostgreSQL server of `DATABASE_URL`.
//!
//! Arguments select the measurements whose names contain one of them. A job that is missing or fails ends the run.
//! Prints each value as a line of JSON; `make bench` makes tables of them. `JOBS`, `ROUNDS` and `HISTORY`
//! change the sizes.

mod cpu;
mod entrant;
mod history;
mod job;
mod measurement;
mod memory;
mod meter;
mod plan;
mod relay;
mod work;
mod queues {
    pub mod awa;
    pub mod graphile;
    pub mod pgmq;
    pub mod tailcar;
}

#[tokio::main]
async fn main() {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let rounds = size("ROUNDS", 3);
    let mut groups = plan::groups(size("JOBS", 10_000), size("HISTORY", 10_000_000));

    let matches_nothing = |word: &&String| !groups.iter().flatten().any(|one| one.matches(word));
    if let Some(word) = words.iter().find(matches_nothing) {
        eprintln!("`{word}` selects none of these measurements:");
        groups.iter().flatten().for_each(|one| eprintln!("  {}", one.name()));
        std::process::exit(2);
    }
    for group in &mut groups {
        group.retain(|one| words.is_empty() || words.iter().any(|word| one.matches(word)));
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
