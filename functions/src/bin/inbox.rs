//! Inbox: takes news items that somebody sends, and responds once they are stored.
//!
//! Invoked by signed requests to its URL. It stores the news as the collector does, and has the same permissions.

use intraday::collect::Collector;
use intraday::input::location;
use intraday::input::sources::Fetcher;
use intraday::pages::inbox;
use tailcar::artifact::objects::Artifacts;
use tailcar::lambda::aws;
use tailcar::lambda::telemetry::failed;
use tailcar::serve::{self, Failed};

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    let (bucket, aws, postgres) = serve::start(|env| env.text("ARTIFACT_BUCKET")).await?;
    let s3 = aws::s3(&aws);
    let collector = Collector {
        config: location::load().await.map_err(failed)?,
        db: postgres.pool().clone(),
        artifacts: Artifacts::new(s3.clone(), &bucket),
        fetcher: Fetcher::new(s3).map_err(failed)?,
    };
    tailcar::api::serve_with(postgres, inbox::routes(collector)).await
}
