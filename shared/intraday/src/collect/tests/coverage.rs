//! Coverage: no bar is lost in silence, whatever a provider does.

use fastrand::Rng;
use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;

use super::bench::*;
use super::provider::{Market, Provider, start, symbol};
use crate::config::Location;
use crate::fixture::Folder;

const SESSION: i32 = 25;
/// Longer than the look-back, so that the oldest gaps leave it.
const TROUBLE_ENDS: i32 = 75;

pub(super) async fn clear(db: &PgPool) {
    let tables =
        "truncate collection_window, bar_coverage, source_status, job, integration_event, artifact cascade";
    sqlx::query(tables).execute(db).await.unwrap();
}

const WITHOUT_GAP: &str = "
    select symbol, extract(epoch from window_start - $1)::int / 60
      from bar_coverage join tailcar_outbox.collection_window on not window_start <@ gaps";

fn disturb(provider: &mut Provider, random: &mut Rng, symbols: usize, now: i32) {
    match random.u8(..24) {
        0..3 => provider.limit = random.bool().then(|| random.usize(1..8)),
        3..6 => drop(provider.refused.insert(symbol(random.usize(..symbols)))),
        6 => drop(provider.refused.pop_first()),
        7..9 => provider.stale_from = provider.stale_from.xor(Some(now)),
        _ => {}
    }
    for _ in 0..4 {
        let revised = (symbol(random.usize(..symbols)), now - random.i32(1..=60));
        provider.closes.entry(revised).and_modify(|close| *close += 1);
    }
}

#[testkit::test(Market, medium)]
async fn under_a_rate_limit_every_symbol_is_stored_up_to_the_last_minute(db: PgPool) {
    let market = Market::new(&db, 80, 12, "");
    market.provider().limit = Some(30);
    for now in 1..=14 {
        market.run(now).await;
    }
    market.assert_all_stored("three runs ask for all").await;
}

#[testkit::test(Market, medium)]
async fn added_bars_use_up_no_correction_and_a_restless_bar_only_its_own(db: PgPool) {
    let market = Market::new(&db, 12, 1, "requests_per_minute = 1");
    for now in 1..=12 {
        market.run(now).await;
        assert_eq!(market.provider().requests, 1);
    }
    market.assert_all_stored("twelve generations").await;

    let market = Market::new(&db, 2, 1, "");
    for change in 1..=11 {
        market.provider().closes.insert((symbol(0), 0), 100 + change);
        assert_eq!(market.run(12 + change).await.windows.different.len(), usize::from(change > 9));
    }
    market.provider().closes.insert((symbol(1), 0), 7);
    market.run(30).await;
    assert_eq!(market.stored().await.into_values().take(2).collect::<Vec<_>>(), [109, 7]);
    market.bench.range("13:30:00", "13:30:00", false).await;
    assert_eq!(market.stored().await[&(symbol(0), 0)], 111, "a replay has no limit");
}

#[testkit::test(Market)]
async fn refused_symbol_is_named_and_costs_its_batch_no_bar_and_no_correction(db: PgPool) {
    let market = Market::new(&db, 9, 30, "symbols_per_request = 100");
    market.provider().refused.insert(symbol(3));
    let report = market.run(1).await;
    assert_eq!(market.stored().await.len(), 8);
    assert!(
        report.bars_incomplete && messages(&report)[0].contains("S0003: returned status 403"),
        "{report:?}"
    );

    market.provider().closes.insert((symbol(4), 0), 7);
    market.run(2).await;
    assert_eq!(market.provider().requests, 2, "it is asked for alone");
    assert_eq!(market.stored().await[&(symbol(4), 0)], 7);
    assert!(market.is_complete(Some("S0004"), 0, 2).await);
    assert!(!market.is_complete(Some("S0003"), 0, 2).await && !market.is_complete(None, 0, 2).await);
}

#[testkit::test(Market)]
async fn outage_does_not_break_batches_up(db: PgPool) {
    let market = Market::new(&db, 200, 5, "symbols_per_request = 100");
    market.provider().refused = (0..200).map(symbol).collect();
    market.run(1).await;
    assert_eq!(market.provider().requests, 2 + 32);
    market.provider().refused.clear();
    market.run(2).await;
    assert_eq!(market.provider().requests, 2);
}

#[testkit::test(Market)]
async fn stale_source_is_named_and_a_backfill_from_another_fills_its_empty_windows(db: PgPool) {
    let mut market = Market::new(&db, 1, 30, "");
    market.provider().stale_from = Some(2);
    assert!(!market.run(15).await.bars_incomplete, "it may only be delayed");
    let report = market.run(30).await;
    assert!(report.bars_incomplete && !market.is_complete(None, 2, 4).await);
    assert_eq!(messages(&report)[0], "provider: is stale: it has had no bars since 2018-04-04T13:31:00Z");

    let good = Folder::with(&[("a.csv", &csv(&["S0000"], &["13:32", "13:33"], "10"))]);
    market.configure(
        1,
        &format!("[[datasets.us8.sources.bars]]\nname = 'good'\nfolder = '{}'", good.path().display()),
    );
    let report = market.bench.range("13:30:00", "13:59:00", true).await;
    assert_eq!((report.bars, report.jobs), (2, 0));
    assert!(market.is_complete(None, 0, 4).await && !market.is_complete(None, 0, 5).await);
}

#[testkit::test(Market)]
async fn budget_that_is_too_small_fires_the_alarm_and_repeating_a_range_completes_it(db: PgPool) {
    let market = Market::new(&db, 3, 20, "requests_per_minute = 1");
    let report = market.run(20).await;
    assert!(
        report.bars_incomplete && messages(&report)[0].ends_with("2 instrument(s): S0001, S0002"),
        "{report:?}"
    );
    assert_eq!(market.bench.range("13:30:00", "13:49:00", false).await.gaps[0].symbols, ["S0002"]);
    assert!(market.bench.range("13:30:00", "13:49:00", false).await.gaps.is_empty());
    market.assert_all_stored("three requests").await;
}

#[testkit::test(Market)]
async fn schedule_returns_to_its_own_postponed_windows_but_not_to_those_of_a_backfill(db: PgPool) {
    let market = Market::new(&db, 1, 10, "");
    market.provider().limit = Some(0);
    assert_eq!(market.bench.range("13:30:00", "13:34:00", true).await.windows.postponed.len(), 5);
    assert_eq!(market.run(68).await.windows.postponed, [start(8), start(9)]);
    market.provider().limit = None;
    assert_eq!(market.run(200).await.windows.opened, [start(8), start(9)]);
    market.run(300).await;
    assert_eq!(market.provider().requests, 0);
}

#[testkit::test(Market)]
async fn minutes_that_a_file_has_dropped_before_they_were_read_stay_gaps(db: PgPool) {
    let mut bench = CollectorBench::new(&db);
    bench.collector.config.datasets[0].instruments.truncate(1);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:50", "13:52"], "10"));
    bench.at("13:53:00").await;
    let gaps = sqlx::query_as("select lower(gaps), upper(gaps) from bar_coverage").fetch_one(&db);
    assert_eq!((start(0), start(20)), gaps.await.unwrap());
}

#[testkit::test(Market)]
async fn changing_the_configuration_hides_no_gap_and_spoils_no_history(db: PgPool) {
    let mut market = Market::new(&db, 2, 5, "");
    market.configure(1, "");
    market.provider().stale_from = Some(3);
    market.run(5).await;
    market.configure(2, "");
    market.bench.collector.config.datasets[0].bars[0].name = "renamed".to_owned();
    market.run(200).await;
    assert!(market.is_complete(None, 0, 3).await && !market.is_complete(None, 0, 5).await);
    assert!(!market.is_complete(Some("S0001"), 0, 3).await, "nobody has asked for it");
    market.bench.range("13:30:00", "13:34:00", true).await;
    assert!(market.is_complete(Some("S0001"), 0, 3).await);
}

#[testkit::test(Market)]
async fn bar_of_a_later_source_stands_while_that_source_is_not_asked(db: PgPool) {
    let better = Folder::with(&[("a.csv", &csv(&["S0000"], &["13:30"], "50"))]);
    let source = format!(
        "[[datasets.us8.sources.bars]]\nname = 'b'\ninterval_minutes = 30\nfolder = '{}'",
        better.path().display()
    );
    let market = Market::new(&db, 2, 1, &source);
    market.run(1).await;
    better.write("a.csv", &csv(&["S0000"], &["13:30"], "51"));
    market.provider().closes.insert((symbol(1), 0), 7);
    for (now, closes) in [(2, [50, 7]), (30, [51, 7])] {
        market.run(now).await;
        assert_eq!(market.stored().await.into_values().collect::<Vec<_>>(), closes);
    }
}

#[testkit::test(Market)]
async fn locked_window_delays_no_other_and_is_corrected_by_the_next_run(db: PgPool) {
    let market = Market::new(&db, 300, 3, "symbols_per_request = 300");
    market.run(1).await;
    market.provider().closes.insert((symbol(0), 0), 7);
    let mut consumer = db.begin().await.unwrap();
    sqlx::query("select from tailcar_outbox.collection_window for share")
        .execute(&mut *consumer)
        .await
        .unwrap();

    let report = market.run(2).await;
    assert_eq!((report.windows.opened, report.windows.postponed), (vec![start(1)], vec![start(0)]));
    assert!(market.bench.collector.artifacts.objects.lock().unwrap()[1].contains("T1331Z"), "newest first");

    consumer.rollback().await.unwrap();
    market.run(3).await;
    market.assert_all_stored("without waiting for its turn").await;
    let rewritten = "select count(*) from price_bar as bar join collection_window as win using (window_start)
                      where generation = 2 and bar.xmin = win.xmin";
    assert_eq!(sqlx::query_scalar::<_, i64>(rewritten).fetch_one(&db).await.unwrap(), 1);
}

#[testkit::test(Market)]
async fn replay_removes_a_bar_only_between_returned_bars_of_its_symbol_and_day(db: PgPool) {
    let bench = CollectorBench::new(&db);
    let all = csv(&["AAPL", "TSLA"], &["13:30", "13:31", "13:32", "13:33"], "10");
    bench.bars.write("a.csv", &all);
    bench.at("13:34:00").await;
    bench.bars.write("a.csv", &all.replace("04-04", "04-03"));
    bench.bars.write("b.csv", &all.replace("04-04", "04-05"));
    assert_eq!(bench.range("13:30:00", "13:33:00", false).await.windows.corrected, []);

    bench.bars.write("c.csv", &csv(&["AAPL"], &["13:30", "13:32"], "10"));
    bench.at("13:35:00").await;
    assert_eq!(bench.counts().await.bars, 8, "the schedule removes none");
    bench.range("13:30:00", "13:33:00", false).await;
    assert_eq!((bench.counts().await.bars, bench.generation("13:31:00").await), (7, 2));
}

#[testkit::test(Market)]
async fn news_by_symbol_take_turns_and_a_failure_is_named_until_the_next_fetch(db: PgPool) {
    let wire = "[[datasets.us8.sources.news]]\nname = 'wire'\nurl = 'NEWS'\n\
                requests_per_minute = 2\ninterval_minutes = 5\nstale_after_minutes = 30";
    let mut market = Market::new(&db, 5, 1, wire);
    for (now, new) in [(1, 2), (2, 0), (5, 2), (10, 1)] {
        let report = market.run(now).await;
        assert_eq!((report.items.new, report.news_incomplete), (new, false), "at {now}");
    }
    for (now, limit, said) in [
        (15, Some(0), "wire: is rate limiting"),
        (16, None, "wire: is rate limiting"),
        (35, None, "wire: is stale"),
    ] {
        market.provider().limit = limit;
        let report = market.run(now).await;
        assert!(
            report.news_incomplete && messages(&report).iter().any(|one| one.starts_with(said)),
            "{report:?}"
        );
    }

    market.configure(5, &wire.replace("stale_after_minutes = 30", "stale_after_minutes = 60"));
    assert!(!market.run(36).await.news_incomplete, "the feed is only quiet");
}

#[testkit::test(Market)]
async fn login_page_instead_of_a_feed_is_a_failure_of_its_source(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.news.write("f.xml", "<!doctype html><html><body>Please sign in</body></html>");
    let report = bench.at("13:31:00").await;
    assert!(
        report.news_incomplete && messages(&report)[0].starts_with("news: has documents that"),
        "{report:?}"
    );
}

/// The rows that were read and written so far. A backend reports its counts when it ends.
async fn rows_touched(db: &PgPool, collector: &PgPool) -> i64 {
    let mut connection = collector.acquire().await.unwrap().detach();
    let pid: i32 = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut connection).await.unwrap();
    sqlx::query("select pg_terminate_backend($1, 60000)").bind(pid).execute(db).await.unwrap();
    let rows = "select sum(seq_tup_read + idx_tup_fetch + n_tup_ins + n_tup_upd + n_tup_del)::bigint
                  from pg_stat_user_tables where relname in ('price_bar', 'bar_coverage')";
    sqlx::query_scalar(rows).fetch_one(db).await.unwrap()
}

#[testkit::test(Market)]
async fn first_bar_of_a_response_takes_no_volume_away(db: PgPool) {
    let market = Market::new(&db, 2, 9, "first_bar_lacks_volume = true");
    market.provider().cuts_first_volume = true;
    market.provider().closes.remove(&(symbol(1), 2));
    market.run(6).await;
    market.tick(9);

    // S0001 has no bar in the minute before this range, and a corrected price in its first.
    market.provider().closes.insert((symbol(1), 3), 101);
    market.bench.range("13:33:00", "13:35:00", false).await;
    market.bench.range("13:36:00", "13:38:00", false).await;

    market.assert_all_stored("the prices").await;
    let without = sqlx::query_as("select window_start, volume_missing from price_bar where volume = 0");
    assert_eq!(vec![(start(0), true); 2], without.fetch_all(&db).await.unwrap(), "no bar precedes the open");
}

mod long {
    use super::*;

    /// `COVERAGE_SEEDS` tries more cases.
    #[testkit::test(Market)]
    async fn every_bar_arrives_with_its_last_values_and_no_gap_is_ever_called_complete(db: PgPool) {
        for seed in 0..std::env::var("COVERAGE_SEEDS").map_or(3, |seeds| seeds.parse().unwrap()) {
            let mut random = Rng::with_seed(seed);
            let (symbols, delay) = (random.usize(3..24), random.choice([0, 0, 7]).unwrap());
            let mut pick = |name, values: &[u32]| format!("{name} = {}\n", random.choice(values).unwrap());
            let entries = [
                pick("symbols_per_request", &[1, 4, 50]),
                pick("requests_per_minute", &[2, 7, 1000]),
                pick("minutes_per_request", &[10, 1000, 1000]),
                pick("interval_minutes", &[1, 1, 2]),
                format!("delay_minutes = {delay}\n"),
                pick("max_bytes", &[40_000, 1_000_000]),
                // One at a time, so that a seed always gives the same run.
                pick("concurrency", &[1]),
            ]
            .concat();
            let (market, case) =
                (Market::new(&db, symbols, SESSION, &entries), format!("seed {seed}\n{entries}"));
            market.provider().closes.retain(|(_, minute), _| *minute == SESSION - 1 || random.u8(..5) > 0);
            // A symbol that is later still counts as not traded: see `silence`.
            market.provider().lags =
                (0..symbols).map(|number| (symbol(number), random.i32(-4..=delay + 5).max(0))).collect();

            for now in 1..TROUBLE_ENDS {
                disturb(&mut market.provider(), &mut random, symbols, now);
                let is_bucket_broken = random.u8(..12) == 0;
                *market.bench.collector.artifacts.broken.lock().unwrap() = is_bucket_broken;
                if random.u8(..10) > 0 {
                    let result = market.bench.ask(market.tick(now)).await;
                    assert!(result.is_ok() || is_bucket_broken, "{case}: {result:?}");
                }
                let (stored, traded) = (market.stored().await, market.provider().closes.clone());
                let missing: Vec<_> =
                    traded.keys().filter(|bar| bar.1 < now && !stored.contains_key(bar)).collect();
                // A bar that has neither a gap nor an unopened window would be hidden from readers.
                let known: Vec<(String, i32)> =
                    sqlx::query_as(WITHOUT_GAP).bind(start(0)).fetch_all(&db).await.unwrap();
                assert_eq!(
                    known.iter().find(|bar| missing.binary_search(bar).is_ok()),
                    None,
                    "{case} at {now}"
                );
                if let Some((symbol, minute)) = random.choice(missing) {
                    let asked = random.bool().then_some(symbol.as_str());
                    assert!(
                        !market.is_complete(asked, *minute, minute + 1).await,
                        "{case} at {now}: {symbol} {minute}"
                    );
                }
            }

            *market.bench.collector.artifacts.broken.lock().unwrap() = false;
            market.provider().refused.clear();
            market.provider().stale_from = None;
            for now in (TROUBLE_ENDS..).step_by(7).take(100) {
                market.run(now).await;
            }
            market.assert_all_stored(&case).await;
            assert!(market.is_complete(None, 0, SESSION).await, "{case}");
            market.run(2_000).await;
            assert_eq!(market.provider().requests, 0, "{case}: nothing is left to ask");
            clear(&db).await;
        }
    }

    #[testkit::test(Market)]
    async fn ten_times_the_symbols_cost_at_most_twelve_times_the_rows_and_bytes(db: PgPool) {
        let own = PgPoolOptions::new().max_connections(1).connect_lazy_with((*db.connect_options()).clone());
        let mut costs = Vec::new();
        for symbols in [40, 400] {
            let market = Market::new(&own, symbols, 105, "symbols_per_request = 10");
            market.run(60).await;
            market.run(100).await;
            // The dearest case: each symbol's last turn was a whole period ago.
            let back = sqlx::query("update bar_coverage set final_until = final_until - $1 * interval '6 s'");
            back.bind(i32::try_from(symbols).unwrap()).execute(&own).await.unwrap();
            let before = rows_touched(&db, &own).await;
            assert_eq!(market.run(101).await.bars, symbols);
            let rows = usize::try_from(rows_touched(&db, &own).await - before).unwrap();
            costs.push((rows, market.provider().bytes));
            clear(&own).await;
        }
        let ((few_rows, few_bytes), (rows, bytes)) = (costs[0], costs[1]);
        assert!(rows <= 12 * few_rows && bytes <= 12 * few_bytes, "{costs:?}");
        assert!(bytes <= 5 * 400 * "1522848600,S0000,1,999,1,100,1\n".len(), "{costs:?}");
        assert!((400..10 * 400).contains(&rows), "{costs:?}");
        own.close().await;
    }
}

#[testkit::test(Market)]
async fn only_a_range_uses_the_address_for_history(db: PgPool) {
    let mut market = Market::new(&db, 1, SESSION, "");
    let source = &mut market.bench.collector.config.datasets[0].bars[0];
    let Location::Http(request) = &mut source.location else { panic!("{source:?}") };
    request.history_url = Some(std::mem::replace(&mut request.url, "no address for {symbol}".to_owned()));

    market.run(SESSION).await;
    assert_eq!(market.provider().requests, 0);
    market.bench.range("13:30:00", "13:54:00", true).await;

    market.assert_all_stored("backfill").await;
}
