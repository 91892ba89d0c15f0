//! Keeps a redrive from breaking the order of a FIFO queue. A DEAD event, which is a message that could not be sent, is sent
//! again together with the earlier DEAD events of its ordering key (its message group in SQS).
//!
//! Receivers ignore an event that arrives after a later one of its key, so redriving only the later event would lose the earlier
//! ones. Earlier events that an operator has dismissed are not wanted, and stay DEAD.

use std::collections::HashSet;

use sqlx::PgConnection;

use crate::Error;
use crate::fault::FaultPoint;

/// Extends a redrive so that it keeps the order of FIFO queues. For each event in `job_ids` that goes to such a queue, it adds
/// the earlier DEAD (unsent) events with the same ordering key.
///
/// A DEAD event is redriven through a job that has the same id, which is why `job_ids` can name events.
///
/// `job_ids` has at most `limit` ids, both before and after the call. If the events do not all fit, the newest are left out, even
/// if the caller had selected them. Returns the selected ids that were left out in this way.
pub(super) async fn add_predecessors(
    tx: &mut PgConnection,
    job_ids: &mut Vec<String>,
    limit: usize,
) -> Result<Vec<String>, Error> {
    let mut events = sqlx::query_scalar!(
        r#"
        -- key_order::add_predecessors
        with dead as (
            select event_id, destination, ordering_key, sequence, event_id in (select unnest($1::text[])) as is_selected
              from tailcar_outbox.integration_event
             where dead_reason is not null
               and ordering_key is not null
               and destination = any(array(select distinct destination
                                             from tailcar_outbox.job
                                            where job_id = any($1) and destination like '%.fifo'))
        ), needed as (
            select event_id, is_selected, row_number() over (order by sequence) as position
              from (select *, max(sequence) filter (where is_selected) over (partition by destination, ordering_key) as last
                      from dead) as event
             where is_selected
                or sequence < last and (select dismissed_at is null from tailcar_outbox.job_death where job_id = event_id)
        )
        select event_id as "event_id!"
          from needed
         where is_selected or position <= $2
         order by position
        "#,
        &job_ids[..],
        i64::try_from(limit).unwrap_or(i64::MAX),
    )
    .fetch_all(tx)
    .fault_point("key_order::add_predecessors")
    .await?;

    let ordered: HashSet<_> = events.iter().collect();
    let selected: HashSet<_> = job_ids.extract_if(.., |job_id| ordered.contains(job_id)).collect();
    let room = limit.saturating_sub(job_ids.len()).min(events.len());
    job_ids.extend(events.drain(..room));
    events.retain(|event_id| selected.contains(event_id));
    Ok(events)
}
