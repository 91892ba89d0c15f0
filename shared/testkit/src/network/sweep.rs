//! Repeats a scenario for each of its round trips, with the connection going silent at that one.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::time::Duration;

use sqlx::PgPool;

use super::Network;
use crate::harness::{Database, Layout};

/// The runs mostly wait for timeouts.
const CONCURRENT_RUNS: usize = 12;
const RUN_TIME_MAX: Duration = Duration::from_mins(3);

/// Runs `scenario` once undisturbed, and then once for each name of a round trip in that run. Each run has a database of its own.
/// Panics if any has failed. Returns the names at which a connection was swallowed, since a round trip that depends on timing may
/// not come again.
pub fn silence_each_round_trip(scenario: impl AsyncFn(&PgPool, &Network) + Sync) -> BTreeSet<String> {
    let run = |silent_at: Option<&str>| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let (_, db) = Database::create(Layout::OwnSchema).await;
            let network = Network::before(&db.connect_options()).await;
            silent_at.inspect(|name| network.swallow_at(name));
            tokio::time::timeout(RUN_TIME_MAX, scenario(&db, &network)).await.unwrap();
            network
        })
    };
    let waiting = Mutex::new(run(None).trip_names());
    let next = || waiting.lock().unwrap().pop_first();
    let (recovered, stuck) = (Mutex::new(BTreeSet::new()), Mutex::new(BTreeSet::new()));
    std::thread::scope(|threads| {
        for _ in 0..CONCURRENT_RUNS {
            threads.spawn(|| {
                while let Some(name) = next() {
                    match catch_unwind(AssertUnwindSafe(|| run(Some(&name)).has_swallowed())) {
                        Ok(true) => drop(recovered.lock().unwrap().insert(name)),
                        Ok(false) => println!("not reached again: {name}"),
                        Err(_) => drop(stuck.lock().unwrap().insert(name)),
                    }
                }
            });
        }
    });
    let (recovered, stuck) = (recovered.into_inner().unwrap(), stuck.into_inner().unwrap());
    println!("recovered at {} round trips: {recovered:#?}", recovered.len());
    assert!(stuck.is_empty(), "no recovery from silence at {stuck:#?}");
    recovered
}
