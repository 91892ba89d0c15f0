//! The integration events that workers send to a world's FIFO queue.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::Result;
use crate::world::World;

/// The workers' name for the queue.
pub const QUEUE: &str = "announcements.fifo";
/// The variable with the queue's URL, which makes a worker send to it.
pub const SEND_TO: &str = "SUBJECT_SEND_TO";
const KEYS: i64 = 3;

/// Publishes `count` events. Each body has its ordering key and a number that rises with each event.
pub async fn publish(world: &World, count: i64) -> Result<()> {
    let publish = "select tailcar_publish($1, concat(n % $3, ' ', n), ordering_key => (n % $3)::text)
                     from (select count(*) from integration_event where destination = $1) as earlier,
                          generate_series(count + 1, count + $2) as n";
    sqlx::query(publish).bind(QUEUE).bind(count).bind(KEYS).execute(&world.db).await?;
    Ok(())
}

pub async fn until_sent(world: &World, patience: Duration) -> Result<()> {
    let unsent = "select count(*) from integration_event where status <> 'PUBLISHED'";
    let deadline = Instant::now() + patience;
    while !matches!(world.count(unsent).await, Ok(0)) {
        if Instant::now() > deadline {
            return Err("events stay unsent".into());
        }
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Empties the queue, and returns the figures that must be zero. Repeats are allowed.
pub async fn verdict(world: &World) -> Result<[(&'static str, i64); 3]> {
    let queue = world.events.as_ref().ok_or("the world has no event queue")?;
    let (mut seen, mut newest, mut overtaken) = (BTreeSet::new(), BTreeMap::new(), 0);
    while queue.depth().await? > 0 {
        for message in queue.receive().await? {
            let (key, number) =
                message.body().and_then(|body| body.split_once(' ')).ok_or("not an announcement")?;
            let number: i64 = number.parse()?;
            if seen.insert(number) {
                overtaken += i64::from(newest.insert(key.to_owned(), number) > Some(number));
            }
            queue.delete(message.receipt_handle().unwrap_or_default()).await?;
        }
    }
    let published = world.count("select count(*) from integration_event").await?;
    Ok([
        ("events_lost", published - i64::try_from(seen.len())?),
        ("events_overtaken", overtaken),
        ("workers_taken_for_a_stack", world.count("select count(relayed_at) from lane").await?),
    ])
}
