//! A pooler that admits no further client costs no attempt, whatever it says.

use std::future::ready;

use sqlx::PgPool;
use tailcar::database::pool;
use testkit::network::Network;

use crate::consumer::calls::{Consumer, MINUTE, jobs};
use crate::consumer::statements::outcomes;

/// Those of Supavisor, pgbouncer and pgcat.
const CODES: [&str; 3] = ["XX000", "08P01", "58000"];

#[testkit::test(OwnSchema)]
async fn batch_waits_until_the_pooler_has_room(db: PgPool) {
    let pooler = Network::before(&db.connect_options()).await;
    for code in CODES {
        let mails = jobs(&db, 2, 1).await;
        let consumer = Consumer::new(&pool::lazy(pooler.options.clone(), 4), |_| ready(Ok(())));
        pooler.turn_away(2, code);

        assert_eq!(consumer.consume(&mails, MINUTE).await.unwrap(), 0, "{code}");

        assert_eq!(outcomes(&db, &mails).await, ["SUCCEEDED 1"; 2], "{code}");
    }
}

#[testkit::test(OwnSchema)]
async fn handler_that_is_turned_away_keeps_its_attempt_unless_it_names_a_wrong_database(db: PgPool) {
    let pooler = Network::before(&db.connect_options()).await;
    let own = &pool::lazy(pooler.options.clone(), 1);
    let consumer = Consumer::new(&db, |_| async { Ok(own.acquire().await.map(drop)?) });
    for code in CODES.into_iter().chain(["3D000"]) {
        let mail = jobs(&db, 1, 2).await;
        pooler.turn_away(1, code);

        consumer.consume(&mail, MINUTE).await.unwrap();

        let outcome = outcomes(&db, &mail).await.remove(0);
        assert_eq!(outcome.ends_with(" 0"), CODES.contains(&code), "{code}: {outcome}");
    }
}
