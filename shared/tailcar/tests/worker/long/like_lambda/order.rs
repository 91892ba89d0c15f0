//! A group in order among Lambda's consumers. The tests of groups have it among workers.

use sqlx::PgConnection;
use tailcar::transaction;

use super::*;

#[testkit::test(OwnSchema)]
async fn rival_consumers_keep_the_order_of_a_group_although_a_job_fails(db: PgPool) {
    let limit =
        "insert into tailcar_limit (destination, concurrency, in_order, digest, held_until, applied_until)
                 values ('calls', 1, true, '', 'infinity', '-infinity')";
    execute(&db, limit).await;
    execute(&db, "create table seen (id serial, key text)").await;
    for key in ["a", "b", "c", "d", "e"] {
        enqueue(&db, Call {}.key(key).group("acme")).await;
    }
    let consumer = || {
        let note = transaction(async |tx: &mut PgConnection, job: Job<Call>| {
            if job.key() == Some("b") && job.attempt() == 1 {
                return Err(Failure::transient("once"));
            }
            sqlx::query("insert into seen (key) values ($1)").bind(job.key()).execute(tx).await?;
            Ok(())
        });
        Box::pin(Host::Lambda.during(&db, note, until_true(&db, ALL_DONE)))
    };

    tokio::join!(consumer(), consumer());

    assert_eq!(text(&db, "select string_agg(key, '' order by id) from seen").await, "abcde");
}
