//! Tells the workers in this process that a job has been enqueued here, and may be committed in a moment.
//!
//! They then poll within milliseconds. A hint only saves time: without it, they find the job at their next regular poll.

use std::sync::LazyLock;

use tokio::sync::broadcast::{Receiver, Sender};

static DESTINATIONS: LazyLock<Sender<String>> = LazyLock::new(|| Sender::new(64));

pub(crate) fn give(destination: &str) {
    if DESTINATIONS.receiver_count() > 0 {
        drop(DESTINATIONS.send(destination.to_owned()));
    }
}

pub(crate) fn subscribe() -> Receiver<String> {
    DESTINATIONS.subscribe()
}
