//! Reports trouble with the messages of other services: a queue that cannot be received, and a backlog that has moved from such a
//! queue into the outbox. The checks for late jobs see neither.

use chrono::TimeDelta;

use super::{Evidence, Finding, Kind, LATE};
use crate::api::destination::Destination;
use crate::api::format::{distance, duration};
use crate::monitor::failing::FailingQueue;

/// Reports a received message that has waited for too long. Other jobs may wait for a limit as long as they like.
pub fn backlog(each: &Destination) -> Option<Finding> {
    let (name, seconds) = (&each.destination, each.received_wait_seconds);
    (TimeDelta::seconds(seconds.cast_signed()) >= LATE).then(|| {
        let summary = format!("{name} is behind: a received message has waited {}", duration(seconds));
        let advice = "It is held back by a limit, or by earlier messages in its group. The console's Groups page lists the groups \
                      with the longest backlogs. Spread the sender's messages over more groups, or speed up the handler.";
        Finding::new(Kind::Behind, summary, advice).in_destination(name).linking("/pipeline/groups")
    })
}

pub fn findings(evidence: &Evidence) -> Vec<Finding> {
    const FAILING: &str = "Its messages are waiting in SQS. If the error is from SQS, check the queue's URL and the sqs:ReceiveMessage \
                           and sqs:DeleteMessage permissions. If it is from the database, fix the problem it reports. This clears \
                           within a minute of the next stored message.";
    const UNPOLLED: &str = "Its messages are waiting in SQS, which deletes them after four days by default. Start a worker that runs \
                            the destination of its jobs, with the queue's URL in --receive-from or .receive_from(…).";
    let finding = |FailingQueue { queue, error, polled_at }: &FailingQueue| {
        let (summary, advice) = match error {
            Some(error) => (format!("Cannot receive from queue {queue}: {error}"), FAILING),
            None => (
                format!("No worker has polled queue {queue} for {}", distance(*polled_at, evidence.now)),
                UNPOLLED,
            ),
        };
        Finding::new(Kind::CannotReceive, summary, advice)
    };
    evidence.failing_queues.iter().map(finding).collect()
}
