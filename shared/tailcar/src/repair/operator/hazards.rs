//! Finds what would go wrong after a redrive: jobs that only wait or start in a burst, and events that arrive out of order.

use sqlx::PgPool;

use super::order::{Action, Order};
use super::select::select;
use super::wire::{Entry, Report};
use crate::Error;
use crate::fault::FaultPoint;
use crate::monitor::removed;

/// Returns a warning for each hazard in the destinations of the jobs that `preview` would redrive.
///
/// It does not check whether an event has really been overtaken, since sent events have no index by their ordering key.
pub(super) async fn notes(db: &PgPool, preview: &Report) -> Result<Vec<String>, Error> {
    let job_ids: Vec<_> = preview.done().iter().map(Entry::name).collect();
    let destinations = sqlx::query!(
        r#"
        -- hazards::destinations
        select destination,
               (exists (table tailcar_outbox.lane) and destination not in (select destination from tailcar_outbox.lane)
                or cardinality(of_stack) > 0
                   and destination <> all(of_stack || array(select destination from tailcar_outbox.tailcar_worker_destination)))
                   as "is_unserved!",
               destination like '%.fifo' and has_events as "is_ordered!"
          from (select destination, bool_or(job_type = 'tailcar-event') as has_events
                  from tailcar_outbox.job
                 where job_id = any($1)
                 group by destination) as redriven,
               tailcar_outbox.tailcar_stack_destinations() as of_stack
         order by destination
        "#,
        &job_ids as &[&str],
    );
    let destinations = destinations.fetch_all(db).fault_point("hazards::destinations").await?;
    let removed = removed::destinations(db).await?;
    let mut notes = Vec::new();
    for each in destinations {
        let name = each.destination;
        if each.is_unserved || removed.contains(&name) {
            notes.push(format!(
                "No running pipeline declares {name}, so these jobs would only wait, and in a stack they would die again. Declare \
                 that destination and deploy first, which can take a minute to show here. If their type has another one now, \
                 `tailcar move` takes waiting jobs there."
            ));
        }
        if each.is_ordered {
            notes.push(format!(
                "If later events with the same ordering keys were already sent to {name}, the redriven ones arrive out of order."
            ));
        }
    }
    Ok(notes)
}

/// Returns a destination that an operator has paused, and for which `order` would redrive a job. A rate cannot hold there: the jobs
/// would fall due during the pause, and all start at its end.
pub(super) async fn paused_destination(db: &PgPool, order: &Order) -> Result<Option<String>, Error> {
    let mut connection = crate::database::pool::acquire(db).await?;
    let selected =
        select(&mut connection, Action::Redrive, &Order { dry_run: true, ..order.clone() }).await?;
    let paused = sqlx::query_scalar!(
        "-- hazards::paused_destination
         select min(destination)
           from tailcar_outbox.lane
          where paused_by is not null and paused_until > now()
            and destination in (select destination from tailcar_outbox.job where job_id = any($1))",
        &selected.job_ids,
    );
    Ok(paused.fetch_one(&mut *connection).fault_point("hazards::paused_destination").await?)
}
