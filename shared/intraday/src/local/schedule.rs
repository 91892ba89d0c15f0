//! Runs the collector as a stack's schedule would, and collects what it missed while it was not running.

use std::collections::BTreeSet;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use tailcar::lambda::telemetry::Chain;
use tailcar::lambda::time_left::TimeLeft;
use tailcar::window::{database_now, read_many};
use tracing::warn;

use super::missed_news::{MissedNews, STEP};
use super::objects::Folder;
use crate::collect::{CollectError, CollectRequest, Collector, LOOK_BACK};
use crate::config::Dataset;
use crate::config::calendar::{WINDOW, floor};
use crate::explain::relevance::CLOSED_MAX;

/// Today's, or the newest, and the one before.
const SESSIONS: usize = 2;
/// So many minutes before those give the first its previous close.
const LEAD_IN: usize = 30;
/// The wait after a failed catch-up doubles up to this, since a mistyped symbol fails for ever.
pub(super) const RETRY_MAX: TimeDelta = TimeDelta::hours(1);
const RUN_TIME: Duration = Duration::from_mins(5);
/// After a pause the newest headlines get this long before the prices, so that the first explanations can cite them.
const HEAD_START: Duration = Duration::from_secs(10);
/// Providers need a moment to close a minute's bar.
const DELAY: TimeDelta = TimeDelta::seconds(5);

pub(super) async fn run(collector: &Collector<Folder>) -> ! {
    let mut schedules: Vec<Schedule> = collector.config.datasets.iter().map(Schedule::new).collect();
    loop {
        let now = Utc::now();
        let minute = TimeLeft::lasting((floor(now) + WINDOW + DELAY - now).to_std().unwrap_or_default());
        for schedule in &mut schedules {
            let ran = async { schedule.tick(collector, database_now(&collector.db).await?).await };
            if let Err(error) = ran.await {
                warn!("collection failed; retrying in a minute: {}", Chain(&error));
            }
        }
        if let Err(error) = read_missed_news(collector, &mut schedules, minute).await {
            warn!("failed to collect earlier news; retrying in a minute: {}", Chain(&error));
        }
        tokio::time::sleep(minute.remaining()).await;
    }
}

/// Shares the `idle` time among the datasets that have news to catch up on.
async fn read_missed_news(
    collector: &Collector<Folder>,
    schedules: &mut [Schedule<'_>],
    idle: TimeLeft,
) -> Result<(), CollectError> {
    while idle.allows(STEP) && schedules.iter().any(|schedule| schedule.news.is_ready()) {
        let mut ready: Vec<_> = schedules.iter_mut().filter(|schedule| schedule.news.is_ready()).collect();
        while let Some(schedule) = ready.pop() {
            let share = idle.remaining() / u32::try_from(ready.len() + 1).unwrap_or(u32::MAX);
            schedule
                .news
                .read(collector, TimeLeft::lasting(share.max(HEAD_START).min(idle.remaining())))
                .await?;
        }
        // A source that is still ready waits for the news jobs.
        tokio::time::sleep(STEP.min(idle.remaining())).await;
    }
    Ok(())
}

/// The minutes that are kept complete, oldest first.
pub(super) fn wanted(dataset: &Dataset, now: DateTime<Utc>) -> Vec<DateTime<Utc>> {
    let mut windows: Vec<_> = dataset.windows_between(now - CLOSED_MAX, now - WINDOW).collect();
    let dates: BTreeSet<_> = windows.iter().map(|start| dataset.session_date(*start)).collect();
    let first = dates.into_iter().nth_back(SESSIONS - 1).flatten();
    let earlier = windows.partition_point(|start| dataset.session_date(*start) < first);
    windows.split_off(earlier.saturating_sub(LEAD_IN))
}

struct Schedule<'d> {
    dataset: &'d Dataset,
    last_run: Option<DateTime<Utc>>,
    news: MissedNews<'d>,
    /// Those of the session, and then those of its extended hours.
    bars: Vec<MissedBars>,
}

impl<'d> Schedule<'d> {
    fn new(dataset: &'d Dataset) -> Self {
        let both = [dataset.clone()].into_iter().chain(dataset.extended());
        let bars = both.map(|dataset| MissedBars { dataset, retry: None }).collect();
        Self { dataset, last_run: None, news: MissedNews::new(dataset), bars }
    }

    async fn tick(&mut self, collector: &Collector<Folder>, now: DateTime<Utc>) -> Result<(), CollectError> {
        let wanted = wanted(self.dataset, now);
        let oldest = wanted.first().copied().unwrap_or(floor(now) - LOOK_BACK);
        let mut news_read = Ok(());
        if let Some(from) = slept_since(&wanted, self.last_run, now) {
            self.news.add(from, floor(now), oldest);
            news_read = self.news.read(collector, TimeLeft::lasting(HEAD_START)).await;
        }
        for bars in &mut self.bars {
            bars.collect(collector, self.last_run, now).await?;
        }
        let request = CollectRequest::Schedule { dataset: Some(self.dataset.name.clone()), at: Some(now) };
        collector.run(&request, TimeLeft::lasting(RUN_TIME), None).await?;
        self.last_run = Some(now);
        self.news.resume(&collector.db, floor(now), oldest).await?;
        news_read
    }
}

/// After a start or a sleep, the last of the `wanted` minutes that was seen before it, or else the first.
fn slept_since(
    wanted: &[DateTime<Utc>],
    last_run: Option<DateTime<Utc>>,
    now: DateTime<Utc>,
) -> Option<DateTime<Utc>> {
    let has_woken = last_run.is_none_or(|last| now - last > LOOK_BACK / 2);
    let before = wanted.iter().rfind(|start| Some(**start) <= last_run).or(wanted.first());
    before.copied().filter(|_| has_woken)
}

/// Collects the wanted minutes that a scheduled run no longer reaches.
struct MissedBars {
    dataset: Dataset,
    retry: Option<Retry>,
}

/// A catch-up in which a source of bars failed. Its minutes may exist all the same, with the bars of other symbols.
#[derive(Clone, Copy)]
struct Retry {
    from: DateTime<Utc>,
    at: DateTime<Utc>,
    wait: TimeDelta,
}

impl MissedBars {
    async fn collect(
        &mut self,
        collector: &Collector<Folder>,
        last_run: Option<DateTime<Utc>>,
        now: DateTime<Utc>,
    ) -> Result<(), CollectError> {
        let wanted = wanted(&self.dataset, now);
        let stored = read_many(&collector.db, &self.dataset.name, &wanted).await?;
        let missing =
            wanted.iter().copied().find(|start| !stored.contains_key(start) && *start < now - LOOK_BACK);
        let failed = self.retry.filter(|retry| retry.at <= now).map(|retry| retry.from);

        let from = [missing, slept_since(&wanted, last_run, now), failed].into_iter().flatten().min();
        if let (Some(from), Some(&first), Some(&last)) = (from, wanted.first(), wanted.last()) {
            let from = self.retry.map_or(from, |retry| retry.from.min(from)).max(first);
            let wait = self.retry.map_or(WINDOW, |retry| (retry.wait * 2).min(RETRY_MAX));
            let has_failed = self.catch_up(collector, from, last).await?;
            self.retry = has_failed.then_some(Retry { from, at: floor(now) + wait, wait });
        }
        Ok(())
    }

    /// Returns whether a source has failed.
    async fn catch_up(
        &self,
        collector: &Collector<Folder>,
        from: DateTime<Utc>,
        to: DateTime<Utc>,
    ) -> Result<bool, CollectError> {
        let (mut next, mut has_failed) = (Some(from), false);
        while let Some(from) = next {
            let report = collector.catch_up_on_bars(&self.dataset, from..=to, RUN_TIME).await?;
            has_failed |= report.bars_incomplete;
            next = report.next.filter(|next| *next > from);
        }
        Ok(has_failed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::config::location::BUNDLED;
    use crate::explain::trigger::fixture::at;
    use crate::fixture;
    use crate::local::Market;

    fn feed(published: DateTime<Utc>) -> String {
        let date = published.to_rfc2822();
        format!(
            "<rss><channel><item><guid>1</guid><title>Apple</title><pubDate>{date}</pubDate></item></channel></rss>"
        )
    }

    /// With AAPL's first 200 minutes of a day that has no sessions before it, and the folder of its news.
    async fn market(db: &sqlx::PgPool) -> (Market, fixture::Folder, fixture::Folder) {
        let row = |minute| format!("{},AAPL,1,1,1,1,1\n", at(minute).timestamp());
        let rows: String = (0..200).map(row).collect();
        let bars = fixture::Folder::with(&[("a.csv", &format!("t,symbol,o,h,l,c,v\n{rows}"))]);
        let news = fixture::Folder::with(&[]);
        let text = BUNDLED
            .replace("\"input/bars\"", &format!("{:?}", bars.path()))
            .replace("\"input/news\"", &format!("{:?}", news.path()))
            .replace(
                "\"Mon\", \"Tue\", \"Wed\", \"Thu\", \"Fri\"]",
                "\"Wed\"]\nholidays = ['2018-03-21', '2018-03-28']",
            );
        let aws =
            aws_config::SdkConfig::builder().behavior_version(aws_config::BehaviorVersion::latest()).build();
        let market =
            Market::prepare(Config::load(&text).unwrap(), db.clone(), bars.path().join("objects"), &aws)
                .await;
        (market.unwrap(), bars, news)
    }

    #[testkit::test(Market, medium)]
    async fn catch_up_in_which_a_source_failed_is_repeated_ever_later_until_it_works(db: sqlx::PgPool) {
        let (market, bars, _news) = market(&db).await;
        let mut schedule = Schedule::new(&market.config().datasets[0]);
        let (bad, good) =
            ("<html>Too many requests</html>", &*std::fs::read_to_string(bars.path().join("a.csv")).unwrap());
        market.collector.catch_up_on_bars(schedule.dataset, at(0)..=at(140), RUN_TIME).await.unwrap();

        for (minute, file, next) in
            [(190, bad, Some(191)), (191, bad, Some(193)), (192, good, Some(193)), (193, good, None)]
        {
            bars.write("a.csv", file);
            schedule.tick(&market.collector, at(minute)).await.unwrap();
            assert_eq!(
                schedule.bars[0].retry.map(|retry| (retry.from, retry.at)),
                next.map(|next| (at(0), at(next))),
                "{minute}"
            );
        }
    }

    #[testkit::test(Market)]
    async fn minutes_that_it_slept_through_are_collected_with_their_jobs(db: sqlx::PgPool) {
        let (market, _bars, _news) = market(&db).await;
        let mut schedule = Schedule::new(&market.config().datasets[0]);

        for minute in [3, 100] {
            schedule.tick(&market.collector, at(minute)).await.unwrap();
        }

        let jobs = "select count(*) from tailcar_outbox.job where job_type = 'price'";
        assert_eq!(sqlx::query_scalar::<_, i64>(jobs).fetch_one(&db).await.unwrap(), 100);
    }

    #[testkit::test(Market)]
    async fn catch_up_stores_the_news_before_the_prices_that_they_explain(db: sqlx::PgPool) {
        let (market, _bars, news) = market(&db).await;
        news.write("a.xml", &feed(at(20)));

        Schedule::new(&market.config().datasets[0]).tick(&market.collector, at(30)).await.unwrap();

        let first = "select job_type from tailcar_outbox.jobs order by enqueued_at limit 1";
        assert_eq!(sqlx::query_scalar::<_, String>(first).fetch_one(&db).await.unwrap(), "news");
    }

    #[testkit::test(Market)]
    async fn catch_up_records_when_a_feed_fails_and_makes_it_due_when_it_recovers(db: sqlx::PgPool) {
        let (mut market, _bars, news) = market(&db).await;
        market.collector.config.datasets[0].news[0].pace.interval = TimeDelta::hours(1);
        let mut missed = MissedNews::new(&market.config().datasets[0]);
        let (bad, good) = ("<html>Too many requests</html>", &*feed(at(1)));
        let (failing, due) = (Some((true, false)), Some((false, true)));

        for (feed, status) in [(good, None), (bad, failing), (good, due), (bad, failing)] {
            news.write("a.xml", feed);
            missed.add(at(0), floor(Utc::now()), at(0));
            missed.read(&market.collector, TimeLeft::lasting(RUN_TIME)).await.unwrap();

            let stored = sqlx::query_as(
                "select failure is not null, asked_at < now() - interval '1 hour' from source_status",
            );
            assert_eq!(stored.fetch_optional(&db).await.unwrap(), status);
        }
    }

    #[test]
    fn two_sessions_and_the_close_before_them_are_wanted() {
        let dataset = Config::load(BUNDLED).unwrap().datasets.remove(0);
        // Good Friday was 30 March.
        for (now, first, last) in
            [("04-03T14:00", "03-29T19:31", "04-03T13:59"), ("04-03T12:00", "03-28T19:31", "04-02T20:00")]
        {
            let instant = |text: &str| format!("2018-{text}:00Z").parse::<DateTime<Utc>>().unwrap();
            let wanted = wanted(&dataset, instant(now));
            assert_eq!((wanted[0], wanted[wanted.len() - 1]), (instant(first), instant(last)));
        }
    }
}
