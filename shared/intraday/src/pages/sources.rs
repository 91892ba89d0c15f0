//! Tells readers of the sources that fail, so that they do not take missing news for a quiet day.

use chrono::{DateTime, Utc};
use maud::{Markup, html};
use sqlx::PgPool;
use tailcar::fault::FaultPoint;

use crate::config::calendar::WINDOW;
use crate::config::{Dataset, InputSource};

/// A warning for each source of `dataset` whose last fetch failed or left news out. A page that lacks no prices up to
/// `whole_until` gets one for a source of bars only if trading went on before it failed: else it failed for another symbol,
/// or is repaired.
pub(super) async fn warnings(
    db: &PgPool,
    dataset: &Dataset,
    whole_until: Option<DateTime<Utc>>,
) -> Result<Markup, sqlx::Error> {
    let failing = sqlx::query!(
        r#"
        -- pages::sources::failing
        select source, asked_at, failure, warning
          from source_status
         where dataset = $1 and (failure is not null or warning is not null)
        "#,
        dataset.name,
    )
    .fetch_all(db)
    .fault_point("pages::sources::failing")
    .await?;
    let is_among = |sources: &[InputSource], name: &str| sources.iter().any(|source| source.name == name);
    let lacks_prices = |asked_at| {
        whole_until.is_none_or(|end| dataset.windows_between(end, asked_at - WINDOW).next().is_some())
    };
    let prices = failing
        .iter()
        .filter(|status| is_among(&dataset.bars, &status.source) && lacks_prices(status.asked_at));
    let news = failing.iter().filter(|status| is_among(&dataset.news, &status.source));
    Ok(html! {
        @for (what, status) in prices.map(|status| ("Prices", status)).chain(news.map(|status| ("News", status))) {
            @let failure = status.failure.as_ref().map(|failure| {
                format!("failed on {}: {failure}", status.asked_at.with_timezone(&dataset.zone).format("%-d %b at %R"))
            });
            @for problem in failure.iter().chain(&status.warning) {
                p.banner.warn { strong { (what) " may be missing. " } "The source " q { (status.source) } " " (problem) }
            }
        }
    })
}
