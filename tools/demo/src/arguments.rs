//! The command line.

use std::path::PathBuf;

use clap::Parser;
use tailcar::zone::Zone;

/// Replays a trading session through the deployed functions, kills some of them, and checks for losses.
///
/// Without --data it generates a session from --seed and starts from an empty database. With --data it
/// replays your own and keeps the state, so that a second run shows that nothing changes.
///
/// Exits with 1 if a job was lost, was applied twice, or did not end in time; with 2 if the demo could
/// not run.
#[derive(Clone, Debug, Parser)]
#[command(name = "demo", verbatim_doc_comment)]
pub struct Arguments {
    /// Your files: a folder with bars and news, also in subfolders, or a single file of bars.
    #[arg(long, value_name = "FOLDER")]
    pub data: Option<PathBuf>,

    /// A TOML file with the formats of your files or the names of your companies, or a CSV file with symbol and name.
    /// Further names come from companies.csv in the folder.
    #[arg(long, value_name = "FILE", requires = "data")]
    pub names: Option<PathBuf>,

    /// Time zone of the market, and of timestamps without an offset. It is required unless the bars have New York's offset or hours.
    #[arg(long, value_name = "TZ")]
    pub zone: Option<Zone>,

    /// Seed of the generated session.
    #[arg(long, default_value_t = 1, conflicts_with = "data")]
    pub seed: u64,

    /// Replay only the first N minutes.
    #[arg(long, value_name = "N")]
    pub minutes: Option<usize>,

    /// Replay at most N trading days, the latest ones.
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub sessions: usize,

    /// Kill nothing and deliver nothing twice.
    #[arg(long)]
    pub no_chaos: bool,

    /// Read the news with this language model, as docs/contributing/development.md explains.
    #[arg(long, value_name = "ID")]
    pub model: Option<String>,

    /// Fail if the run changes a row or adds an object, as a second run must not.
    #[arg(long)]
    pub expect_no_change: bool,

    /// How many seconds to wait after the last minute until every job has ended.
    #[arg(long, value_name = "SECONDS", default_value_t = 180)]
    pub settle: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zone_that_does_not_exist_is_refused() {
        assert!(Arguments::try_parse_from(["demo", "--zone", "Mars/Olympus"]).is_err());
    }
}
