//! Collects the news of a range or a catch-up, slice by slice. Each slice is stored before the next is fetched.

use chrono::{DateTime, Utc};
use futures::future::join_all;
use tailcar::artifact::objects::ObjectWriter;
use tailcar::lambda::time_left::TimeLeft;

use super::cursor::{Cursor, Order, State};
use crate::collect::run::{CollectError, Run, TIME_TO_COMMIT};
use crate::collect::status::Status;
use crate::config::calendar::floor;
use crate::input::sources::{FileKind, Limit, WantedFiles};

/// The news' share of a range's time. Of the template's 55 s, it leaves a fetch its default timeout.
const TIME_SHARE: f32 = 0.6;

impl<A: ObjectWriter> Run<'_, A> {
    /// Ends the run's windows where its news end, so that `next` continues both. A source with which a further run would
    /// get no further is reported instead: it must not keep the range from ending.
    pub(in crate::collect) async fn collect_news_of_range(&mut self) -> Result<(), CollectError> {
        let Some(until) = self.plan.news_until else { return Ok(()) };
        let (from, time) =
            (floor(self.plan.since), TimeLeft::lasting(self.time.remaining().mul_f32(TIME_SHARE)));
        let cursor = |source| Cursor::new(source, from..until, Order::OldestFirst);
        let mut cursors: Vec<_> = self.dataset.news.iter().map(cursor).collect();
        while time.allows(TIME_TO_COMMIT) && cursors.iter().any(|cursor| cursor.state == State::Ready) {
            let ready = cursors.iter_mut().filter(|cursor| cursor.state == State::Ready).collect();
            self.collect_slices(ready, until, time).await?;
        }
        for cursor in cursors.iter().filter(|cursor| !cursor.unread.is_empty()) {
            // If the provider's limit is below the number of symbols, every run would ask for the same first ones.
            let may_repeat_itself = cursor.source.batch_size().is_some() && cursor.has_response;
            let is_paused = cursor.state == State::Throttled && !may_repeat_itself;
            if cursor.unread.start > from || is_paused || self.report.items.left > 0 {
                let next = cursor.unread.start.max(self.plan.since);
                self.plan.windows.retain(|start| *start < next);
                self.report.next = self.report.next.into_iter().chain([next]).min();
            } else if cursor.state != State::Failed {
                self.report.errors.push(cursor.beyond_limits());
                self.report.news_incomplete = true;
            }
        }
        Ok(())
    }

    /// Fetches and stores one slice for each of `cursors`, which move only once all of it is committed.
    pub(in crate::collect) async fn collect_slices(
        &mut self,
        cursors: Vec<&mut Cursor<'_>>,
        until: DateTime<Utc>,
        time: TimeLeft,
    ) -> Result<Vec<Status>, CollectError> {
        let (fetcher, dataset) = (&self.collector.fetcher, self.dataset);
        let most = time.remaining().saturating_sub(TIME_TO_COMMIT);
        let mut fetches = Vec::new();
        for cursor in &cursors {
            let (source, asks) = cursor.requests(dataset);
            let files = WantedFiles { kind: FileKind::News, since: cursor.unread.start };
            fetches.push(async move { fetcher.ask(&source, dataset, files, asks, most).await });
        }
        let (mut items, mut statuses, mut moves) = (Vec::new(), Vec::new(), Vec::new());
        for (mut response, cursor) in join_all(fetches).await.into_iter().zip(cursors) {
            let (mut after, slice) = (cursor.clone(), cursor.slice());
            let is_repeated = after.record_fetch(&mut response, most < cursor.source.timeout);
            let was_too_large = after.slice() != slice && response.limit != Some(Limit::Time);
            let (found, status) = self.read_news(cursor.source, response);
            if was_too_large {
                after.record_capacity(found.len());
            } else if !is_repeated {
                let dates = found.iter().filter_map(|found| found.item.published_at);
                after.advance(dates.filter(|at| slice.contains(at)).count(), status.failure.is_some());
            }
            if !is_repeated || status.failure.is_some() {
                statuses.push(status);
            }
            items.extend(found);
            moves.push((cursor, after));
        }
        self.store_news(items, until, self.clock, time).await?;
        if self.report.items.left == 0 {
            for (cursor, after) in moves {
                *cursor = after;
            }
        }
        Ok(statuses)
    }
}
