//! News consumer: reads one revision of a news item and finds what it says about which symbol.
//!
//! Reads the queue of the destination `news`. The message only names the job; the job's row decides what to do.
//!
//! With the argument `--score` and a file of labelled news, it only measures how well the rules and the model read that news,
//! and needs no database.

use intraday::input::location;
use intraday::model::Model;
use intraday::news::NewsHandler;
use intraday::news::extraction::score;
use tailcar::serve::{self, Failed};

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [option, file, prices @ ..] = &arguments[..]
        && option == "--score"
    {
        return score::run(file, prices).await;
    }
    serve::consumer(async |start| {
        let config = location::load().await?;
        let model = Model::configured(&config, start);
        Ok(NewsHandler::new(config, start.artifacts()?, model))
    })
    .await
}
