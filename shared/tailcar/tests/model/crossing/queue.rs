//! A queue that keeps each message until it is deleted or lost, and delivers them in any order and any number of times.

use std::collections::BTreeSet;

use fastrand::Rng;
use tailcar::attempt::claim::JobRef;

use super::judge::Jobs;

#[derive(Clone, Debug)]
pub struct Message {
    /// It tells the copies of one message apart.
    pub receipt: usize,
    pub job: JobRef,
    is_hidden: bool,
}

#[derive(Default)]
pub struct Queue {
    messages: Vec<Message>,
    sent: usize,
    /// Each job that has lost a message, with its `send_round` at that time.
    lost: BTreeSet<(String, i32)>,
}

impl Queue {
    pub fn send(&mut self, job: JobRef) {
        self.sent += 1;
        self.messages.push(Message { receipt: self.sent, job, is_hidden: false });
    }

    /// Delivers a visible message, which is then hidden until time passes.
    pub fn receive(&mut self, random: &mut Rng) -> Option<Message> {
        let visible: Vec<_> = self.messages.iter_mut().filter(|message| !message.is_hidden).collect();
        let message = random.choice(visible)?;
        message.is_hidden = true;
        Some(message.clone())
    }

    /// Returns any message, even one that a consumer is working on.
    pub fn any(&self, random: &mut Rng) -> Option<Message> {
        random.choice(&self.messages).cloned()
    }

    pub fn show_all(&mut self) {
        self.messages.iter_mut().for_each(|message| message.is_hidden = false);
    }

    pub fn delete(&mut self, receipt: usize) {
        self.messages.retain(|message| message.receipt != receipt);
    }

    /// Loses all messages of a job.
    pub fn lose(&mut self, id: &str, jobs: &Jobs) {
        self.messages.retain(|message| message.job.job_id.as_str() != id);
        self.lost.extend(jobs.get(id).map(|job| (id.to_owned(), job.send_round)));
    }

    /// The reconciler would repair a wrong deletion too, but only much later. So only a loss may leave a job without its message.
    pub fn assert_no_needed_message_was_deleted(&self, jobs: &Jobs) {
        for job in jobs.values().filter(|job| job.is_sent && !job.is_finished()) {
            let is_its = |message: &Message| {
                message.job.job_id.as_str() == job.id && message.job.redrive_generation == job.generation
            };
            let is_lost = self.lost.contains(&(job.id.clone(), job.send_round));
            assert!(
                is_lost || self.messages.iter().any(is_its),
                "{job} waits for a message that was deleted"
            );
        }
    }
}
