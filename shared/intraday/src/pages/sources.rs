//! Tells readers of the sources that fail, so that they do not take missing news for a quiet day.

use maud::{Markup, html};
use sqlx::PgPool;
use tailcar::FaultPoint;

use crate::config::Dataset;

/// A warning for each source of `dataset` whose last scheduled fetch failed.
pub(super) async fn warnings(db: &PgPool, dataset: &Dataset) -> Result<Markup, sqlx::Error> {
    let failing = sqlx::query!(
        r#"
        -- pages::sources::failing
        select source, asked_at, failure as "failure!"
          from source_status
         where dataset = $1 and failure is not null
        "#,
        dataset.name,
    )
    .fetch_all(db)
    .fault_point("pages::sources::failing")
    .await?;
    Ok(html! {
        @for (what, sources) in [("Prices", &dataset.bars), ("News", &dataset.news)] {
            @for status in failing.iter().filter(|status| sources.iter().any(|source| source.name == status.source)) {
                p.banner.warn {
                    strong { (what) " may be missing. " }
                    "The source " q { (status.source) } " failed on " (status.asked_at.with_timezone(&dataset.zone).format("%-d %b at %R"))
                    ": " (status.failure)
                }
            }
        }
    })
}
