//! Replays a trading session through the deployed functions, kills some of them while they run, and checks
//! whether anything was lost or applied twice.
//!
//! It only works from outside: it invokes functions, sends messages, kills processes and reads the database.
//! The only thing it changes there is to clear a database that an earlier rehearsal filled.

mod arguments;
mod change;
mod chaos;
mod deliveries;
mod generate;
mod lambda;
mod logs;
mod page;
mod progress;
mod rehearsal;
mod relay;
mod replay;
mod report;
mod run;
mod sandbox;
mod screen;
mod settle;
mod stack;
mod state;
mod verdict;

use std::process::ExitCode;

use arguments::Arguments;
use clap::Parser;
use tailcar::lambda::telemetry::Chain;

/// A check failed.
const CHECK_FAILED: u8 = 1;
/// The demo could not run.
const NOT_RUN: u8 = 2;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match run::demo(&Arguments::parse()).await {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(CHECK_FAILED),
        Err(err) => {
            eprintln!("demo: {}", Chain(err.as_ref()));
            ExitCode::from(NOT_RUN)
        }
    }
}
