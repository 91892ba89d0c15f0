//! Measures Tailcar and other job queues in turn, on the PostgreSQL server of `DATABASE_URL`.
//!
//! Every entrant has its own database and gets the same jobs. A job that is missing or fails ends the run.
//! Prints each value as a line of JSON; `make bench` makes tables of them. `JOBS`, `ROUNDS` and `HISTORY`
//! change the sizes.

mod entrant;
mod history;
mod job;
mod memory;
mod meter;
mod queues {
    pub mod awa;
    pub mod graphile;
    pub mod pgmq;
    pub mod tailcar;
}

use self::entrant::Entrant;
use self::queues::awa::Awa;
use self::queues::graphile::Graphile;
use self::queues::pgmq::Pgmq;
use self::queues::tailcar::{External, Own, Shared, Tailcar};

#[tokio::main]
async fn main() {
    let (jobs, rounds, history) = (size("JOBS", 20_000), size("ROUNDS", 5), size("HISTORY", 10_000_000));

    let tailcar = Entrant::<Tailcar<Own, 10>>::new("Tailcar").await;
    let shared = Entrant::<Tailcar<Shared, 10>>::new("Tailcar, shared").await;
    let external = Entrant::<Tailcar<External, 10>>::new("Tailcar, no rows").await;
    let external_100 = Entrant::<Tailcar<External, 100>>::new("Tailcar, no rows, 100").await;
    let graphile = Entrant::<Graphile>::new("graphile_worker").await;
    let pgmq = Entrant::<Pgmq<10>>::new("pgmq, 10 at a time").await;
    let pgmq_500 = Entrant::<Pgmq<500>>::new("pgmq, 500 at a time").await;
    let awa = Entrant::<Awa>::new("awa").await;

    let old = Entrant::<Tailcar<Own, 10>>::new("Tailcar, beside finished jobs").await;
    history::write(&old.db, history).await;
    let down = Entrant::<Tailcar<Own, 10>>::new("Tailcar, one destination down").await;
    testkit::outbox::fill(&down.db, "down", "", 100_000, "{}").await.unwrap();
    let held = Entrant::<Tailcar<Own, 10>>::new("Tailcar, old snapshot").await.under_snapshot();
    let graphile_held = Entrant::<Graphile>::new("graphile_worker, old snapshot").await.under_snapshot();
    let pgmq_held = Entrant::<Pgmq<10>>::new("pgmq, 10 at a time, old snapshot").await.under_snapshot();

    for round in 0..=rounds {
        eprintln!("round {round} of {rounds}{}", if round == 0 { ", which does not count" } else { "" });
        tailcar.round(jobs).await;
        shared.round(jobs).await;
        external.round(jobs).await;
        external_100.round(jobs).await;
        graphile.round(jobs).await;
        pgmq.round(jobs).await;
        pgmq_500.round(jobs).await;
        awa.round(jobs / 4).await;
        old.round(jobs).await;
        down.round(jobs).await;
        held.round(jobs).await;
        graphile_held.round(jobs).await;
        pgmq_held.round(jobs).await;
    }
}

/// A size from the environment.
fn size(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |text| text.parse().expect("sizes are whole numbers"))
}
