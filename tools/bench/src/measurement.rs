//! One kind of work, done by one queue under one condition, round after round.
//!
//! Each has its own database and connections. So a result does not depend on what else is selected, and PostgreSQL does
//! not choose the plan for a batch of one from its experience with batches of a thousand.

use futures::StreamExt;
use futures::future::maybe_done;
use futures::stream::{self, LocalBoxStream};

use crate::entrant::{Entrant, Network, Queue, create_database};
use crate::queues::tailcar::{SCHEDULED, SORTED_HISTORY};
use crate::{history, memory, relay};

#[derive(Clone, Copy, PartialEq)]
pub enum Condition {
    Plain,
    /// Tailcar's tables hold this many finished jobs.
    History(usize),
    /// Tailcar's outbox holds a million jobs that are scheduled for later.
    Scheduled,
    /// Tailcar has 100,000 events for a destination that is down.
    Down,
    /// An older transaction is open, like that of a backup. Meanwhile PostgreSQL removes no old row versions.
    Snapshot,
    Behind(Network),
}

impl Condition {
    fn word(self) -> &'static str {
        match self {
            Self::Plain | Self::Behind(_) => "",
            Self::History(_) => "history",
            Self::Scheduled => "scheduled",
            Self::Down => "down",
            Self::Snapshot => "snapshot",
        }
    }
}

pub struct Measurement {
    name: String,
    condition: Condition,
    rounds: LocalBoxStream<'static, ()>,
}

impl Measurement {
    /// Nothing is created before the first round. Each round calls `work` for `jobs` jobs.
    pub fn new<Q: Queue>(
        what: &str,
        condition: Condition,
        jobs: usize,
        work: impl AsyncFn(&Entrant<Q>) + 'static,
    ) -> Self {
        let name = [what, Q::NAME, condition.word()].join("/").trim_end_matches('/').to_owned();
        let entrant = Box::pin(maybe_done(set_up::<Q>(name.clone(), condition, jobs.max(1))));
        let rounds = stream::unfold((entrant, work), move |(mut entrant, work)| async move {
            entrant.as_mut().await;
            round(entrant.as_mut().output_mut().unwrap(), condition, &work).await;
            Some(((), (entrant, work)))
        });
        Self { name, condition, rounds: rounds.boxed_local() }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Conditions take long to set up, so only a word that names one selects it.
    pub fn matches(&self, word: &str) -> bool {
        self.name.to_lowercase().contains(&word.to_lowercase()) && word.contains(self.condition.word())
    }

    pub async fn round(&mut self) {
        self.rounds.next().await;
    }
}

async fn set_up<Q: Queue>(name: String, condition: Condition, jobs: usize) -> Entrant<Q> {
    // Writing so many jobs takes minutes, so their measurements share one database.
    let database = if matches!(condition, Condition::History(_) | Condition::Scheduled) {
        condition.word()
    } else {
        &name
    };
    let database = database.replace(['/', '-'], "_");
    let is_new = create_database(&database).await;
    let network = if let Condition::Behind(network) = condition { network } else { Network::Near };
    let entrant = Entrant::new(&name, &database, network, jobs).await;
    match condition {
        Condition::History(jobs) if is_new => history::write(&entrant.db, SORTED_HISTORY, jobs).await,
        Condition::Scheduled if is_new => drop(entrant.count(SCHEDULED).await),
        Condition::Down => relay::enqueue(&entrant.db, memory::DOWN, 100_000).await,
        _ => {}
    }
    entrant
}

async fn round<Q: Queue>(entrant: &Entrant<Q>, condition: Condition, work: &impl AsyncFn(&Entrant<Q>)) {
    let mut snapshot = entrant.db.begin_with("begin isolation level repeatable read").await.unwrap();
    if condition == Condition::Snapshot {
        sqlx::query("select count(*) from pg_class").execute(&mut *snapshot).await.unwrap();
    }
    work(entrant).await;
    entrant.all_are_done().await;
    snapshot.rollback().await.unwrap();
}
