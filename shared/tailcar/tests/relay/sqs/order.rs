//! A FIFO queue gets the events of each key in order, whatever happens to the relays. `ORDER_EVENTS` is how many each key
//! has (20).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use aws_sdk_sqs::Client;
use aws_sdk_sqs::types::{DeleteMessageBatchRequestEntry, QueueAttributeName};
use futures::future::{join, join_all};
use sqlx::PgPool;
use tailcar::Backoff;
use tailcar::relay::sender::{BatchEntry, Refused, SendError, SendReply, Sender};
use tailcar::relay::sqs::SqsSender;
use tailcar::relay::{Relay, Settings};
use tokio::sync::Notify;

use super::emulator;

const KEYS: i32 = 100;
const QUEUE: &str = "order.fifo";

/// Calls of all relays, so that each has other faults.
static CALLS: AtomicUsize = AtomicUsize::new(0);

struct Unreliable {
    db: PgPool,
    sqs: SqsSender,
    death: Notify,
}

impl Sender for Unreliable {
    async fn send(&self, queue_url: &str, entries: &[BatchEntry]) -> Result<SendReply, SendError> {
        match CALLS.fetch_add(1, Ordering::Relaxed) % 150 {
            // The relay dies before or after the messages arrive.
            fate @ (20 | 90) => {
                if fate == 90 {
                    self.sqs.send(queue_url, entries).await?;
                }
                self.death.notify_one();
                std::future::pending().await
            }
            // Another relay takes the lane, and this one goes on.
            40 | 110 => {
                end_lease(&self.db).await;
                self.sqs.send(queue_url, entries).await
            }
            60 => {
                self.sqs.send(queue_url, entries).await?;
                Err(SendError::unanswered("connection reset"))
            }
            fate if fate % 10 == 5 && entries.len() > 1 => {
                let mut reply = self.sqs.send(queue_url, &entries[1..]).await?;
                let (id, code, message) = (entries[0].id.clone(), "InternalError".to_owned(), String::new());
                reply.refused.push(Refused { id, code, message, sender_fault: false });
                Ok(reply)
            }
            _ => self.sqs.send(queue_url, entries).await,
        }
    }

    async fn message_bytes_max(&self, queue_url: &str) -> Result<usize, SendError> {
        self.sqs.message_bytes_max(queue_url).await
    }
}

async fn end_lease(db: &PgPool) {
    let end = "update lane set lease_until = now() where lease_token is not null";
    sqlx::query(end).execute(db).await.unwrap();
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn each_key_arrives_whole_and_in_order_while_relays_fail_die_and_overlap(db: PgPool) {
        let aws = emulator().await;
        let sqs = tailcar::lambda::aws::sqs(&aws);
        let name = format!("{}.fifo", uuid::Uuid::new_v4());
        let queue = sqs.create_queue().queue_name(name).attributes(QueueAttributeName::FifoQueue, "true");
        let queue_url = queue.send().await.unwrap().queue_url.unwrap();
        let events = std::env::var("ORDER_EVENTS").map_or(20, |number| number.parse().unwrap());
        let publish = "select tailcar_publish($1, number::text, null, key::text)
                         from generate_series(1, $2) as number, generate_series(1, $3) as key order by number, key";
        sqlx::query(publish).bind(QUEUE).bind(events).bind(KEYS).execute(&db).await.unwrap();

        let settings = Settings {
            linger: Duration::from_secs(1),
            backoff: Backoff { base: Duration::from_millis(1), cap: Duration::from_millis(20) },
            ..Settings::new([(QUEUE.to_owned(), queue_url.clone())].into())
        };
        let run = async |_| {
            let sender = Unreliable {
                db: db.clone(),
                sqs: SqsSender::new(&aws, settings.send_timeout),
                death: Notify::new(),
            };
            let relay = Relay::new(db.clone(), sender, settings.clone());
            tokio::select! {
                report = relay.run(Duration::from_mins(1)) => drop(report.unwrap()),
                () = relay.sender().death.notified() => end_lease(&db).await,
            }
        };
        let new = "select count(*) from integration_event where status = 'NEW'";
        let is_over = AtomicBool::new(false);
        let relays = async {
            while sqlx::query_scalar::<_, i64>(new).fetch_one(&db).await.unwrap() > 0 {
                join_all((0..3).map(run)).await;
            }
            is_over.store(true, Ordering::Relaxed);
        };
        let ((), arrived) = join(relays, receive_all(&sqs, &queue_url, &is_over)).await;

        assert_eq!(arrived.len(), usize::try_from(KEYS).unwrap());
        for (key, numbers) in arrived {
            assert_eq!(numbers, (1..=events).collect::<Vec<_>>(), "key {key}");
        }
    }
}

/// The bodies by key, in the order in which they arrive until the relays are over.
async fn receive_all(sqs: &Client, queue_url: &str, is_over: &AtomicBool) -> BTreeMap<String, Vec<i32>> {
    let mut arrived = BTreeMap::<_, Vec<_>>::new();
    loop {
        let is_last = is_over.load(Ordering::Relaxed);
        let call = sqs.receive_message().queue_url(queue_url).max_number_of_messages(10).wait_time_seconds(1);
        let group = aws_sdk_sqs::types::MessageSystemAttributeName::MessageGroupId;
        let messages = call
            .message_system_attribute_names(group.clone())
            .send()
            .await
            .unwrap()
            .messages
            .unwrap_or_default();
        if messages.is_empty() && is_last {
            return arrived;
        } else if messages.is_empty() {
            continue;
        }
        let mut delete = sqs.delete_message_batch().queue_url(queue_url);
        for (place, message) in messages.into_iter().enumerate() {
            let entry = DeleteMessageBatchRequestEntry::builder().id(place.to_string());
            delete = delete.entries(entry.receipt_handle(message.receipt_handle.unwrap()).build().unwrap());
            let key = message.attributes.unwrap().remove(&group).unwrap();
            arrived.entry(key).or_default().push(message.body.unwrap().parse().unwrap());
        }
        delete.send().await.unwrap();
    }
}
