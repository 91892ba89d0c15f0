//! pgmq: messages are read and then archived, since Tailcar keeps its jobs too. There are no handlers and no attempts.

use std::sync::Arc;
use std::time::Duration;

use pgmq::{Message, PGMQueueExt};
use serde_json::Value;
use sqlx::{Connection, PgConnection, PgPool};

use crate::entrant::{Keeper, Queue, Transaction, Transactional, remove_in_batches, side_by_side};
use crate::job::Small;
use crate::meter::Meter;

pub const SEND: &str = "select pgmq.send('small', $1::jsonb)";
const QUEUE: &str = "small";

pub struct Pgmq(PGMQueueExt);

impl Pgmq {
    /// Reads until the queue is empty. Each batch uses one connection, which saves the pool's pings.
    async fn consume(self: Arc<Self>, batch: usize, transaction: Option<Transaction>) {
        loop {
            let db = &mut *self.0.connection.acquire().await.unwrap();
            let messages = self.0.read_batch_with_cxn(QUEUE, 60, batch as i32, &mut *db).await.unwrap();
            match transaction {
                _ if messages.is_empty() => return,
                None => self.archive(db, &messages).await,
                Some(Transaction::Shared) => self.write_rows(db, &messages).await,
                Some(Transaction::Own) => {
                    for message in messages.chunks(1) {
                        self.write_rows(db, message).await;
                    }
                }
            }
        }
    }

    async fn write_rows(&self, db: &mut PgConnection, messages: &[Message<Small, Value>]) {
        let mut tx = db.begin().await.unwrap();
        for message in messages {
            message.message.write_row(&mut tx).await.unwrap();
        }
        self.archive(&mut tx, messages).await;
        tx.commit().await.unwrap();
    }

    async fn archive(&self, db: &mut PgConnection, messages: &[Message<Small, Value>]) {
        let ids: Vec<_> = messages.iter().map(|message| message.msg_id).collect();
        assert_eq!(self.0.archive_batch_with_cxn(QUEUE, &ids, db).await.unwrap().len(), ids.len());
    }
}

impl Queue for Pgmq {
    const NAME: &'static str = "pgmq";
    const OPEN: &'static str = "select count(*) from pgmq.q_small";

    async fn new(db: PgPool) -> Self {
        let queue = PGMQueueExt::new_with_pool(db).await;
        queue.install_sql_from_embedded().await.unwrap();
        queue.create(QUEUE).await.unwrap();
        Self(queue)
    }

    async fn send(&self, job: Small) {
        self.0.send(QUEUE, &job).await.unwrap();
    }

    async fn send_all(&self, jobs: Vec<Small>) {
        self.0.send_batch(QUEUE, &jobs).await.unwrap();
    }

    async fn finish(self: &Arc<Self>, meter: &Meter, batch: usize, jobs: usize) {
        meter.measure(jobs, side_by_side(|_| self.clone().consume(batch, None))).await;
    }
}

impl Transactional for Pgmq {
    async fn apply(self: &Arc<Self>, meter: &Meter, batch: usize, transaction: Transaction, jobs: usize) {
        meter.measure(jobs, side_by_side(|_| self.clone().consume(batch, Some(transaction)))).await;
    }
}

impl Keeper for Pgmq {
    const TABLE: &'static str = "pgmq.a_small";
    const HISTORY: &'static str = "
        insert into pgmq.a_small (msg_id, read_ct, enqueued_at, archived_at, vt, message)
        select n - $3, 1, at, at, at, payload from past";

    /// It has no retention of its own.
    async fn remove(&self, age: Duration) {
        let oldest = "delete from pgmq.a_small
                       where ctid = any(array(select ctid from pgmq.a_small where archived_at < now() - $1
                                               order by archived_at limit 1000))";
        remove_in_batches(&self.0.connection, oldest, age).await;
    }
}
