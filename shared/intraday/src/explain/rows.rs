//! Reads a trigger's row and writes its explanation, both under the row's lock, so that no explanation
//! outlives the revision it explains.

use sqlx::PgConnection;
use sqlx::types::Json;
use tailcar::fault::FaultPoint;

use super::Subject;
use super::compose::Explanation;
use super::trigger::{Context, Values};
use crate::config::ExtendedHours;

/// Locks the row of a trigger and returns it; `None` if it was withdrawn or has another revision.
pub async fn lock(
    tx: &mut PgConnection,
    subject: &Subject,
) -> Result<Option<(Values, Option<Context>)>, sqlx::Error> {
    let key = &subject.key;
    let row = sqlx::query!(
        r#"
        -- explanation::rows::lock
        select session_date, reference_window, reference_close, close, revision,
               extended_hours as "extended_hours: ExtendedHours",
               case when context_revision = revision then context end as "context: Json<Context>",
               withdrawn_at is not null as "withdrawn!"
          from price_trigger
         where dataset = $1
           and symbol = $2
           and rule = $3
           and direction = $4
           and window_start = $5
           for update
        "#,
        subject.dataset,
        key.symbol,
        key.rule.as_str(),
        key.direction.as_str(),
        key.at,
    )
    .fetch_optional(tx)
    .fault_point("explanation::rows::lock")
    .await?;
    Ok(row.filter(|row| row.revision == subject.revision && !row.withdrawn).map(|row| {
        let values = Values {
            session: row.session_date,
            extended_hours: row.extended_hours,
            reference_at: row.reference_window,
            reference_close: row.reference_close,
            close: row.close,
        };
        (values, row.context.map(|context| context.0))
    }))
}

/// Returns `false` if the stored explanation has the same verdict and evidence, and no worse a text.
pub async fn write(
    tx: &mut PgConnection,
    subject: &Subject,
    explanation: &Explanation,
) -> Result<bool, sqlx::Error> {
    let Subject { dataset, key, revision } = subject;
    let written = sqlx::query!(
        r#"
        -- explanation::rows::write
        insert into explanation as known
               (dataset, symbol, rule, direction, window_start, trigger_revision, verdict, body, evidence)
        values ($1, $2, $3, $4, $5, $6, $7, $8, $9)
            on conflict (dataset, symbol, rule, direction, window_start) do update
           set trigger_revision = excluded.trigger_revision,
               verdict          = excluded.verdict,
               body             = excluded.body,
               evidence         = excluded.evidence,
               written_at       = clock_timestamp()
         where (known.trigger_revision, known.verdict, known.evidence)
               <> (excluded.trigger_revision, excluded.verdict, excluded.evidence)
               -- A model's sentences replace the standard text, and never the other way round.
            or ($10 and known.body <> excluded.body)
        "#,
        dataset,
        key.symbol,
        key.rule.as_str(),
        key.direction.as_str(),
        key.at,
        revision,
        explanation.verdict.as_str(),
        explanation.text,
        explanation.evidence,
        explanation.is_worded,
    )
    .execute(tx)
    .fault_point("explanation::rows::write")
    .await?;
    Ok(written.rows_affected() == 1)
}
