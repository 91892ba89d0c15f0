//! The rows of `model_answer`: who may ask, and what the answer was.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::fault::FaultPoint;

/// The result of trying to reserve a question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reservation {
    /// The caller asks, then calls [`settle`].
    Granted,
    /// Another job is asking.
    HeldByAnother,
    Answered(String),
    OverBudget,
}

/// Reserves a question for as long as `lasting`, unless it was answered, another job has reserved it, or `per_day`
/// others were asked today.
pub(super) async fn reserve(
    db: &PgPool,
    digest: &str,
    per_day: i64,
    lasting: Duration,
) -> Result<Reservation, sqlx::Error> {
    let reserved = sqlx::query!(
        r#"
        -- model::rows::reserve
        insert into model_answer as known (digest)
        select $1::text
         where (select count(*) from model_answer where asked_at >= date_trunc('day', now(), 'UTC')) < $2
            on conflict (digest) do update
           set asked_at = now()
         where known.answer is null
           and known.asked_at < now() - make_interval(secs => $3)
        "#,
        digest,
        per_day,
        lasting.as_secs_f64(),
    )
    .execute(db)
    .fault_point("model::rows::reserve")
    .await?;
    if reserved.rows_affected() == 1 {
        return Ok(Reservation::Granted);
    }
    let answer = sqlx::query_scalar!(
        r#"
        -- model::rows::known
        select answer
          from model_answer
         where digest = $1
           and (answer is not null or asked_at >= now() - make_interval(secs => $2))
        "#,
        digest,
        lasting.as_secs_f64(),
    )
    .fetch_optional(db)
    .fault_point("model::rows::known")
    .await?;
    Ok(match answer {
        Some(Some(answer)) => Reservation::Answered(answer),
        Some(None) => Reservation::HeldByAnother,
        None => Reservation::OverBudget,
    })
}

/// Stores the `answer`, unless there is one already. Without one, others may ask at once, and the question does not count.
pub(super) async fn settle(db: &PgPool, digest: &str, answer: Option<&str>) -> Result<(), sqlx::Error> {
    sqlx::query!(
        r#"
        -- model::rows::settle
        with released as (delete from model_answer where digest = $1 and answer is null and $2::text is null)
        update model_answer set answer = $2 where digest = $1 and answer is null and $2 is not null
        "#,
        digest,
        answer,
    )
    .execute(db)
    .fault_point("model::rows::settle")
    .await?;
    Ok(())
}
