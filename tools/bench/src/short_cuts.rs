//! Each of Tailcar's short cuts in SQL, beside the general function that could do its work.

use std::sync::Arc;

use sqlx::types::Uuid;

use crate::entrant::{Entrant, SIDE_BY_SIDE, side_by_side};
use crate::plan::BATCH;
use crate::queues::tailcar::Tailcar;
use crate::work::fill;

/// Each pair has the short cut first. These get a payload and a key.
pub const ENQUEUE: [&str; 2] = [
    "select tailcar_outbox.tailcar_write_job(tailcar_outbox.tailcar_id_of_key('small', $2), 'small', 'small', $1::jsonb, 8, null, $2,
                                             null, null, null, null, null)",
    "select tailcar_outbox.tailcar_write_jobs(array[tailcar_outbox.tailcar_id_of_key('small', $2)], '{small}', '{small}',
                                              array[$1::jsonb], '{8}', null, array[$2], null, null, null, null, null)",
];
/// These get the ids of a batch.
pub const CLAIM: [&str; 2] = [
    "select * from tailcar_outbox.tailcar_claim_new_jobs('small', $1, '1 hour')",
    "select answer.* from unnest($1::text[]) as id, tailcar_outbox.tailcar_claim_job('small', id, 0, '1 hour', false) as answer",
];
/// These get an id and a token.
pub const COMPLETE: [&str; 2] = [
    "select tailcar_outbox.tailcar_complete_or_fail($1, $2, 1)",
    "select tailcar_outbox.tailcar_complete(array[$1], array[$2], '{1}')",
];

const IDS: &str = "select job_id from tailcar_outbox.outbox";
const CLAIMS: &str = "select job_id, claimed_by from tailcar_outbox.outbox";
const COMPLETE_CLAIMED: &str =
    "select tailcar_outbox.tailcar_complete(array_agg(job_id), array_agg(claimed_by), null)
                                  from tailcar_outbox.outbox where status = 'CLAIMED'";

pub async fn claim(entrant: &Entrant<Tailcar>, sql: &'static str) {
    let ids = Arc::new(queued(entrant).await);
    let consumers = side_by_side(|consumer| {
        let (db, ids) = (entrant.db.clone(), ids.clone());
        async move {
            let mut connection = db.acquire().await.unwrap();
            for batch in ids.chunks(BATCH).skip(consumer).step_by(SIDE_BY_SIDE) {
                sqlx::query(sql).bind(batch).execute(&mut *connection).await.unwrap();
            }
        }
    });
    entrant.meter.measure(entrant.jobs, consumers).await;
    sqlx::query(COMPLETE_CLAIMED).execute(&entrant.db).await.unwrap();
}

pub async fn complete(entrant: &Entrant<Tailcar>, sql: &'static str) {
    sqlx::query(CLAIM[0]).bind(queued(entrant).await).execute(&entrant.db).await.unwrap();
    let claims: Arc<[(String, Uuid)]> = sqlx::query_as(CLAIMS).fetch_all(&entrant.db).await.unwrap().into();
    let consumers = side_by_side(|consumer| {
        let (db, claims) = (entrant.db.clone(), claims.clone());
        async move {
            let mut connection = db.acquire().await.unwrap();
            for (id, token) in claims.iter().skip(consumer).step_by(SIDE_BY_SIDE) {
                sqlx::query(sql).bind(id).bind(token).execute(&mut *connection).await.unwrap();
            }
        }
    });
    entrant.meter.measure(entrant.jobs, consumers).await;
}

async fn queued(entrant: &Entrant<Tailcar>) -> Vec<String> {
    fill(entrant).await;
    sqlx::query_scalar(IDS).fetch_all(&entrant.db).await.unwrap()
}
