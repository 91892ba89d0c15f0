//! What the market's pages say about a source that fails.

use sqlx::PgPool;

use crate::pages::get;
use crate::pipeline::{Pipeline, at};

#[testkit::test(Market)]
async fn source_that_fails_is_named_before_anything_is_collected_and_on_the_newest_day(db: PgPool) {
    let pipeline = Pipeline::new(db);
    let dataset = &pipeline.config.datasets[0];
    let statuses = "insert into source_status (dataset, source, asked_at, newest_at, failure, next_batch)
                    select 'us8', source, $3, $3, failure, 0
                      from (values ($1, '<b>429</b>'), ($2, null), ('removed', 'gone')) as status (source, failure)";
    let statuses = sqlx::query(statuses).bind(&dataset.news[0].name).bind(&dataset.bars[0].name).bind(at(1));
    statuses.execute(&pipeline.db).await.unwrap();
    let warns = async |address| {
        let (_, page) = get(&pipeline, address).await;
        assert!(!page.contains("Prices may be missing") && !page.contains("gone"), "{page}");
        page.contains("News may be missing") && page.contains("4 Apr at 09:31: &lt;b&gt;429")
    };

    assert!(warns("/").await);
    for minute in [-1_051, 0] {
        pipeline.collect(minute, &[("AAPL", "100")]).await;
    }
    assert!(warns("/").await && warns("/day/us8/2018-04-04/AAPL").await);
    assert!(!warns("/day/us8/2018-04-03").await);
}

#[testkit::test(Market)]
async fn session_that_has_not_ended_warns_of_the_first_minute_that_a_failing_source_leaves_out(db: PgPool) {
    let pipeline = Pipeline::new(db);
    let open =
        ("2099-04-01T13:30:00Z".parse::<chrono::DateTime<chrono::Utc>>().unwrap() - at(0)).num_minutes();
    pipeline.collect(open, &[("AAPL", "100")]).await;
    let failed =
        sqlx::query("insert into source_status values ('us8', 'bars', $1, $1, 'returned status 503', 0)");
    failed.bind(at(open + 2)).execute(&pipeline.db).await.unwrap();

    let (_, page) = get(&pipeline, "/day/us8/2099-04-01/AAPL").await;

    for words in ["In progress", "Prices may be missing", "Last, at 09:30"] {
        assert!(page.contains(words), "{words}: {page}");
    }
}

#[testkit::test(Market)]
async fn day_that_has_all_its_prices_warns_of_their_source_only_once_the_next_has_begun(db: PgPool) {
    let pipeline = Pipeline::new(db);
    pipeline.collect(0, &[("AAPL", "100")]).await;
    let warns = async |minute| {
        let failed = "insert into source_status values ('us8', $1, $2, $2, 'returned status 404', 0)
                      on conflict (dataset, source) do update set asked_at = $2";
        let failed = sqlx::query(failed).bind(&pipeline.config.datasets[0].bars[0].name).bind(at(minute));
        failed.execute(&pipeline.db).await.unwrap();
        get(&pipeline, "/day/us8/2018-04-04/AAPL").await.1.contains("Prices may be missing")
    };
    assert!(warns(600).await);

    for minute in 1..=390 {
        pipeline.collect(minute, &[("AAPL", "100")]).await;
    }

    assert_eq!([warns(1_440).await, warns(1_441).await], [false, true]);
}

#[testkit::test(Market)]
async fn market_of_a_whole_day_warns_of_a_failing_source_only_if_a_symbol_has_no_prices(db: PgPool) {
    let mut pipeline = Pipeline::new(db);
    for minute in 0..=390 {
        pipeline.backfill(minute, &[("AAPL", "100")]).await;
    }
    let failed =
        sqlx::query("insert into source_status values ('us8', 'bars', $1, $1, 'returned status 404', 0)");
    failed.bind(at(400)).execute(&pipeline.db).await.unwrap();

    for (symbols, warns) in [(2, true), (1, false)] {
        pipeline.config.datasets[0].instruments.truncate(symbols);
        assert_eq!(get(&pipeline, "/").await.1.contains("Prices may be missing"), warns);
    }
}
