//! Schedules that are not due cost a host next to nothing.

use testkit::network::Network;
use testkit::outbox::{buffers_in, vacuum};

use crate::schedules::fixtures::*;

/// The round trips of a host's run, and the buffers that its statement touches.
async fn idle_cost(db: &PgPool, schedules: i32) -> (usize, i64) {
    let fill = "insert into tailcar_stored_schedule (job_type, key, version, cron, zone, zone_rules, payload, changed_at,
                                                     enqueued_until, next_tick, due_at)
                select 'report', n, 1, '0 9 * * *', 'Asia/Tokyo', '2999a', '{}', now(), now() - spread, tick, tick
                  from generate_series(1, $1) as n, make_interval(secs => n) as spread, timestamptz_pl_interval(now(), spread + '1 hour') as tick
                    on conflict do nothing";
    sqlx::query(fill).bind(schedules).execute(db).await.unwrap();
    vacuum(db, &["tailcar_stored_schedule"]).await;

    let network = Network::before(&db.connect_options()).await;
    let host =
        sqlx::postgres::PgPoolOptions::new().max_connections(1).connect_lazy_with(network.options.clone());
    let mut round_trips = 0;
    // The first run also connects and prepares its statement.
    for _ in 0..2 {
        run(&host, TimeDelta::minutes(2)).await;
        // The pool tests a connection in the background when it gets it back.
        while host.num_idle() == 0 {
            tokio::task::yield_now().await;
        }
        round_trips = network.round_trips();
    }
    let (mut session, mut buffers) = (db.acquire().await.unwrap(), 0);
    for _ in 0..2 {
        let read = async |db: &mut PgConnection| {
            sqlx::query("select from tailcar_due_schedules('2 min', '1 hour', 500, '2999a')")
                .execute(db)
                .await
                .unwrap()
        };
        buffers = buffers_in(&mut session, &["tailcar_stored_schedule"], read).await.unwrap().1;
    }
    (round_trips, buffers)
}

#[testkit::test(OwnSchema)]
async fn hundred_thousand_schedules_that_are_not_due_cost_an_idle_host_the_statements_of_ten_and_only_deeper_indexes(
    db: PgPool,
) {
    let (few, many) = (idle_cost(&db, 10).await, idle_cost(&db, 100_000).await);

    assert_eq!(many.0, few.0, "round trips");
    // It descends three indexes and reads no row. Only their height grows, from one page to three at most.
    assert!(few.1 == 3 && many.1 <= 9, "{} and {} buffers", few.1, many.1);
}
