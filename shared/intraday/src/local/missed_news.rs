//! The news that a watch list missed while it was not running, or while a source failed.
//!
//! They are read newest first, in the time between two scheduled runs, until nothing is left.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use sqlx::PgPool;
use tailcar::artifact::objects::ObjectWriter;
use tailcar::fault::FaultPoint;
use tailcar::lambda::time_left::TimeLeft;

use super::schedule::RETRY_MAX;
use crate::collect::{CollectError, Collector, Cursor, LOOK_BACK, Order, State, Statuses};
use crate::config::Dataset;
use crate::config::calendar::WINDOW;
use crate::job_types::NEWS;

/// A catch-up pauses while so many news jobs are unfinished: fetching further ahead would gain nothing.
const BACKLOG_MAX: i64 = 2_000;
/// No slice is begun with less time than this.
pub(super) const STEP: Duration = Duration::from_secs(1);

pub(crate) struct MissedNews<'d> {
    dataset: &'d Dataset,
    /// Both have an entry for each source of news.
    catch_ups: Vec<Option<CatchUp<'d>>>,
    failing_since: Vec<Option<DateTime<Utc>>>,
}

struct CatchUp<'d> {
    cursor: Cursor<'d>,
    from: DateTime<Utc>,
    resumed_at: DateTime<Utc>,
    /// How long after `resumed_at` it is tried again if it has failed.
    backoff: TimeDelta,
}

impl<'d> MissedNews<'d> {
    pub(crate) fn new(dataset: &'d Dataset) -> Self {
        let catch_ups = dataset.news.iter().map(|_| None).collect();
        Self { dataset, catch_ups, failing_since: vec![None; dataset.news.len()] }
    }

    /// Has every source read from `from` until the minute `now`, along with what it has left unread since `oldest`.
    pub(crate) fn add(&mut self, from: DateTime<Utc>, now: DateTime<Utc>, oldest: DateTime<Utc>) {
        (0..self.catch_ups.len()).for_each(|source| self.add_for(source, from, now, oldest));
    }

    fn add_for(&mut self, source: usize, from: DateTime<Utc>, now: DateTime<Utc>, oldest: DateTime<Utc>) {
        let unfinished = self.catch_ups[source].take().filter(|one| one.cursor.state != State::Done);
        let from = unfinished.map_or(from, |one| one.from.min(from)).max(oldest);
        let cursor = Cursor::new(&self.dataset.news[source], from..now, Order::NewestFirst);
        self.catch_ups[source] = Some(CatchUp { cursor, from, resumed_at: now, backoff: WINDOW });
    }

    /// Call it after each scheduled run. It renews the budgets of requests, repeats what has failed, and adds the outage
    /// of a source that works again.
    pub(crate) async fn resume(
        &mut self,
        db: &PgPool,
        now: DateTime<Utc>,
        oldest: DateTime<Utc>,
    ) -> Result<(), sqlx::Error> {
        let statuses = Statuses::read(db, &self.dataset.name).await?;
        for (index, source) in self.dataset.news.iter().enumerate() {
            if statuses.is_failing(source) {
                self.failing_since[index].get_or_insert(now);
            } else if let Some(since) =
                self.failing_since[index].take().filter(|since| now - *since > LOOK_BACK / 2)
            {
                self.add_for(index, since - source.pace.interval - LOOK_BACK, now, oldest);
            }
        }
        for catch_up in self.catch_ups.iter_mut().flatten().filter(|one| one.resumed_at < now) {
            if catch_up.cursor.state == State::Failed {
                if now < catch_up.resumed_at + catch_up.backoff {
                    continue;
                }
                catch_up.backoff = (catch_up.backoff * 2).min(RETRY_MAX);
            }
            catch_up.resumed_at = now;
            catch_up.cursor.resume();
        }
        Ok(())
    }

    /// Whether more may be read in this minute.
    pub(crate) fn is_ready(&self) -> bool {
        self.catch_ups.iter().flatten().any(|one| one.cursor.state == State::Ready)
    }

    /// Reads until `time` is up, no source is ready, or the news jobs have a backlog.
    pub(crate) async fn read(
        &mut self,
        collector: &Collector<impl ObjectWriter>,
        time: TimeLeft,
    ) -> Result<(), CollectError> {
        while self.is_ready() && time.allows(STEP) {
            let has_backlog = has_backlog(&collector.db).await?;
            // A feed cannot wait: it drops its older items.
            let is_due =
                |cursor: &Cursor| cursor.state == State::Ready && !(has_backlog && cursor.is_sliced());
            let due: Vec<_> = self.catch_ups.iter_mut().flatten().filter(|one| is_due(&one.cursor)).collect();
            let Some(now) = due.iter().map(|one| one.resumed_at).max() else { break };
            let cursors = due.into_iter().map(|one| &mut one.cursor).collect();
            collector.catch_up_on_news(self.dataset, cursors, now, time.remaining()).await?;
        }
        Ok(())
    }
}

async fn has_backlog(db: &PgPool) -> Result<bool, sqlx::Error> {
    sqlx::query_scalar!(
        r#"
        -- local::missed_news::has_backlog
        select exists (select from tailcar_outbox.outbox where destination = $1 and enqueued_at > '-infinity' order by enqueued_at offset $2) as "exists!"
        "#,
        NEWS.destination,
        BACKLOG_MAX,
    )
    .fetch_one(db)
    .fault_point("local::missed_news::has_backlog")
    .await
}
