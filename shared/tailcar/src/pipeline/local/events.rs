//! Logs the integration events of a local run. They stay unsent, so none is lost if the database turns out to be a real one.

use std::time::Duration;

use sqlx::PgPool;
use tokio::time::sleep;

use crate::Error;
use crate::fault::FaultPoint;
use crate::worker::upkeep::step;

/// How many of the newest unsent events one round reads.
const READ_MAX: i64 = 1_000;
/// How many are logged at startup. Unsent events accumulate, and each restart would repeat them all.
const EARLIER_MAX: usize = 10;

struct Event {
    id: String,
    queue: String,
    body: Option<String>,
}

/// Logs each event for one of `queues` once, and looks for new ones after each `pause`.
pub(super) async fn log(db: &PgPool, queues: &[String], pause: Duration) -> ! {
    let (mut seen, mut most) = (Vec::new(), EARLIER_MAX);
    loop {
        if let Some(events) = step("event log", newest_unsent(db, queues, &seen)).await {
            for Event { queue, body, .. } in
                events.iter().take(most).rev().filter(|event| event.body.is_some())
            {
                tracing::info!(
                    queue,
                    body,
                    "a local run sends no events; this one waits for a stack or a worker"
                );
            }
            (seen, most) = (events.into_iter().map(|event| event.id).collect(), usize::MAX);
        }
        sleep(pause).await;
    }
}

/// Returns the events newest first, and without the bodies of those that were `seen`.
async fn newest_unsent(db: &PgPool, queues: &[String], seen: &[String]) -> Result<Vec<Event>, Error> {
    let events = sqlx::query_as!(
        Event,
        r#"
        -- local::unsent_events
        select event_id as id, destination as queue, case when event_id <> all($2) then body end as body
          from tailcar_outbox.integration_event
         where status = 'NEW' and destination = any($1)
         order by sequence desc
         limit $3
        "#,
        queues,
        seen,
        READ_MAX,
    );
    Ok(events.fetch_all(db).fault_point("local::unsent_events").await?)
}
