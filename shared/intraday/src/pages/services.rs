//! Tells readers that the language model or the webhook fails. Otherwise they would take the rules' causes for the model's
//! choice, or a silent chat for a quiet day.

use maud::{Markup, html};
use sqlx::PgPool;
use tailcar::fault::FaultPoint;
use tailcar::zone::Zone;

use crate::config::Config;
use crate::explain::notify::WEBHOOK;

pub(super) async fn warnings(db: &PgPool, config: &Config, zone: Zone) -> Result<Markup, sqlx::Error> {
    let mut warnings = Vec::new();
    if let Some(model) = &config.model {
        let what =
            html! { strong { "Causes may be missing. " } "The last call of the model " q { (model.id) } };
        warnings.push(warning(db, &model.id, &what, zone).await?);
    }
    if config.notifications.webhook.is_some() {
        let what = html! { strong { "Notices may be missing. " } "The last request to the webhook" };
        warnings.push(warning(db, WEBHOOK, &what, zone).await?);
    }
    Ok(html! { @for warning in warnings { (warning) } })
}

async fn warning(db: &PgPool, service: &str, what: &Markup, zone: Zone) -> Result<Markup, sqlx::Error> {
    let last = sqlx::query!(
        r#"
        -- pages::services::warning
        select failed_at, failure from model_failure where model = $1
        "#,
        service,
    )
    .fetch_optional(db)
    .fault_point("pages::services::warning")
    .await?;
    Ok(html! {
        @if let Some(last) = last {
            p.banner.warn {
                (what) " failed on " (last.failed_at.with_timezone(&zone).format("%-d %b at %R")) ": " (last.failure)
            }
        }
    })
}
