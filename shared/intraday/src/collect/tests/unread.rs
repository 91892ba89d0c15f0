//! A source of news that fails is not taken for a day without news.

use sqlx::PgPool;

use super::bench::{CollectorBench, csv};

const TRIGGERS: &str = "/v1/triggers?dataset=us8&from=2018-04-04T13:30:00Z&to=2018-04-04T13:31:00Z";

fn feed(date: &str) -> String {
    format!("<rss><channel><item><title>{date}</title><pubDate>{date}</pubDate></item></channel></rss>")
}

#[testkit::test(Market)]
async fn explanation_names_a_source_that_was_not_read_for_its_time_and_is_not_complete(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "1"));
    let explained = "insert into trading_session values ('us8', '2018-04-04');
        insert into price_trigger (dataset, symbol, rule, direction, window_start, session_date, reference_window,
                                   reference_close, close, move, cause_window_start, cause_window_generation)
        values ('us8', 'AAPL', 'PREVIOUS_CLOSE', 'DOWN', '2018-04-04 13:30Z', '2018-04-04', '2018-04-03 20:00Z', 2, 1, -0.5, now(), 1);
        insert into explanation
        select dataset, symbol, rule, direction, window_start, 1, 'NO_CAUSE_FOUND', 'It fell.', '[]' from price_trigger";
    sqlx::raw_sql(explained).execute(&db).await.unwrap();

    // The last failure begins after a headline of the evening, so the session had been read.
    for (minute, news, is_read) in [
        ("13:31:05", "<html>Unavailable</html>".to_owned(), false),
        ("13:32:05", feed("2018-04-04T13:00:00Z"), true),
        ("13:33:05", "<html>Unavailable</html>".to_owned(), false),
        ("23:31:05", feed("2018-04-04T23:00:00Z"), true),
        ("23:32:05", "<html>Unavailable</html>".to_owned(), true),
    ] {
        bench.news.write("a.xml", &news);
        bench.at(minute).await;
        sqlx::raw_sql("delete from tailcar_outbox.outbox; delete from bar_coverage")
            .execute(&db)
            .await
            .unwrap();

        let answer = bench.get(TRIGGERS).await;
        let text = answer["data"][0]["explanation"].as_str().unwrap();
        assert_eq!(
            (answer["complete"].as_bool(), text.contains("was not read")),
            (Some(is_read), !is_read),
            "{minute} {answer}"
        );
    }
}
