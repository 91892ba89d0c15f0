//! Locks sessions and lists their windows.
//!
//! A job locks every session it writes to before it reads a bar. So two jobs of one session run one after the
//! other, and the later one sees every bar that the earlier one saw. The collector never takes these locks.

use std::ops::Range;

use chrono::{DateTime, NaiveDate, Utc};
use sqlx::PgConnection;
use tailcar::fault::FaultPoint;

use super::triggers::scan::{LEAD_IN, lead_in_age, lead_out};
use crate::config::Dataset;
use crate::explain::relevance::previous_close;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Window {
    pub start: DateTime<Utc>,
    pub generation: i32,
    pub bar_count: i32,
}

/// Locks the session of the window at `start`, and those that it leads in to, until the transaction ends. With a rule for the
/// previous close that includes the next session, since any window may have the last close of a halted symbol. A window
/// of a session's lead-out locks that session too.
pub(super) async fn lock(
    tx: &mut PgConnection,
    dataset: &Dataset,
    start: DateTime<Utc>,
) -> Result<Vec<NaiveDate>, sqlx::Error> {
    let before = previous_close(dataset, start).and_then(|close| dataset.session_date(close));
    let before =
        before.filter(|date| lead_out(dataset, *date).is_some_and(|minutes| minutes.contains(&start)));
    let close = dataset
        .triggers
        .previous_close
        .and_then(|_| dataset.session_windows(dataset.session_date(start)?).last());
    sqlx::query_scalar!(
        r#"
        -- price::session::lock
        insert into trading_session (dataset, session_date)
        select distinct dataset, session_date
          from (select dataset, session_date from tailcar_outbox.collection_window where dataset = $1 and window_start = $2
                union all
                select dataset, session_date from trading_session where dataset = $1 and session_date = $6
                union all
                (select dataset, session_date
                   from scanned_window
                  where dataset = $1 and window_start > $2 and window_start <= $3
                  order by window_start
                  limit $4)
                union all
                (select dataset, session_date
                   from scanned_window
                  where dataset = $1 and window_start > $5 and window_start <= $3
                  order by window_start
                  limit 1)) as reached
         order by session_date
            on conflict (dataset, session_date) do update set session_date = excluded.session_date
        returning session_date
        "#,
        dataset.name,
        start,
        start + lead_in_age(dataset),
        i64::from(LEAD_IN),
        close,
        before,
    )
    .fetch_all(tx)
    .fault_point("price::session::lock")
    .await
}

/// Locks the sessions of `dates`, which are sorted, until the transaction ends.
pub(super) async fn lock_dates(
    tx: &mut PgConnection,
    dataset: &str,
    dates: &[NaiveDate],
) -> Result<(), sqlx::Error> {
    sqlx::query!(
        r#"
        -- price::session::lock_dates
        insert into trading_session (dataset, session_date)
        select $1, unnest($2::date[])
            on conflict (dataset, session_date) do update set session_date = excluded.session_date
        "#,
        dataset,
        dates,
    )
    .execute(tx)
    .fault_point("price::session::lock_dates")
    .await?;
    Ok(())
}

/// The windows with bars of a session, its lead-in and its `lead_out`, oldest first. The session's later windows without
/// bars are listed too, since they show that time has passed.
pub(super) async fn windows(
    tx: &mut PgConnection,
    dataset: &Dataset,
    session: NaiveDate,
    lead_out: &Range<DateTime<Utc>>,
) -> Result<Vec<Window>, sqlx::Error> {
    sqlx::query_as!(
        Window,
        r#"
        -- price::session::windows
        with own as (
            select window_start, generation, bar_count
              from scanned_window
             where dataset = $1 and session_date = $2
        )
        select window_start as "start!", generation as "generation!", bar_count as "bar_count!" from own
        union all
        (select window_start, generation, bar_count
           from scanned_window
          where dataset = $1
            and window_start < (select min(window_start) from own)
            and window_start >= (select min(window_start) - $3::interval from own)
          order by window_start desc
          limit $4)
        union all
        select window_start, generation, bar_count
          from scanned_window
         where dataset = $1 and window_start >= $5 and window_start < $6 and session_date > $2
        union all
        select window_start, generation, bar_count
          from tailcar_outbox.collection_window
         where dataset = $1 and session_date = $2 and bar_count = 0 and not backfilled
           and window_start > (select min(window_start) from own)
        order by 1
        "#,
        dataset.name,
        session,
        lead_in_age(dataset) as _,
        i64::from(LEAD_IN),
        lead_out.start,
        lead_out.end,
    )
    .fetch_all(tx)
    .fault_point("price::session::windows")
    .await
}
