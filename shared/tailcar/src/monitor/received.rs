//! Measures how long received messages have waited to be handled.
//!
//! The other gauges leave out the time for which a limit holds a job back. But receiving empties the SQS queue whose age would have
//! shown a backlog, and a FIFO queue's messages always run under a limit. So for these jobs that time counts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use sqlx::PgExecutor;

use super::gauges::{COUNT_MAX, Unfinished};
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::milliseconds;

/// Returns the wait of the oldest received message that has not started, for each destination in which a limit holds back some of
/// the `unfinished` jobs. If there is no such destination, this reads nothing.
pub(crate) async fn waits(
    db: impl PgExecutor<'_>,
    unfinished: &[Unfinished],
) -> Result<BTreeMap<String, Duration>, Error> {
    let limited: BTreeSet<_> =
        unfinished.iter().filter(|jobs| jobs.parked > 0).map(|jobs| &*jobs.destination).collect();
    if limited.is_empty() {
        return Ok(BTreeMap::new());
    }
    // A job is recognised by the key and the payload that `receive::store` gives it. The `case` tests the key first, so that other
    // jobs' payloads are not read.
    let rows = sqlx::query!(
        r#"
        -- gauges::received_waits
        select name as "destination!", (extract(epoch from now() - enqueued_at) * 1000)::bigint as "waited_ms!"
          from unnest($1::text[]) as name
         cross join lateral (
               select enqueued_at
                 from (select job_id, status, enqueued_at
                         from tailcar_outbox.outbox
                        where destination = name collate "C" and enqueued_at <= now()
                        order by enqueued_at
                        limit (select $2::bigint)) as due
                where status = 'PENDING'
                  and (select case when job_key ~ '^[^:]+:(event|eventbridge|s3|sns|sqs):' then payload ?& '{body, attributes, id}' end
                         from tailcar_outbox.job
                        where job_id = due.job_id)
                order by enqueued_at
                limit 1) as oldest
        "#,
        &Vec::from_iter(limited) as &[&str],
        COUNT_MAX,
    );
    let rows = rows.fetch_all(db).fault_point("gauges::received_waits").await?;
    Ok(rows.into_iter().map(|row| (row.destination, milliseconds(row.waited_ms))).collect())
}
