//! Writers, relays and a consumer take steps in a seeded order, with the real statements of the duty.
//!
//! Writers die and commit late, relays die and outlive their leases, and wake-ups come late and twice. No schedule comes to
//! the rescue: an unsent event with neither a relay nor a wake-up on its way is stranded.

use std::sync::LazyLock;
use std::time::Duration;

use fastrand::Rng;
use sqlx::{AssertSqlSafe, PgPool, PgTransaction};
use tailcar::relay::OnDemand;
use tailcar::relay::duty::{Duty, Step};

use crate::relay::fixtures::{NEWS, execute, number, on_demand};

static DESTINATIONS: LazyLock<Vec<String>> = LazyLock::new(|| vec![NEWS.to_owned()]);
const CASES: u64 = 200;
/// An hour on the database's clock, so that real time counts for nothing.
const SECOND: Duration = Duration::from_hours(1);
const ENQUEUE: &str = "select tailcar_enqueue_job('news')";
const SEND: &str = "update outbox set send_at = null, sent_at = now() where sent_at is null";
const IN_FLIGHT: &str = "(select job_id from outbox where sent_at is not null order by sequence limit 1)";

/// A rule that is left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    WakesAfterCommit,
    IgnoresOpenWriters,
    AsksForWritersLast,
    IgnoresJobsInFlight,
    HasNoGrace,
    ComparesNoCount,
    DefersToItsOwnDeadRelay,
}

#[derive(Default)]
struct Writer {
    tx: Option<PgTransaction<'static>>,
    owes_wake_up: bool,
}

/// The messages of an invocation; none if it is scheduled. One that dies is repeated.
type Invocation = Vec<String>;

struct World<'a> {
    db: &'a PgPool,
    settings: &'a OnDemand,
    flaw: Option<Flaw>,
    dice: Rng,
    writers: [Writer; 2],
    seconds_since_wake_up: u32,
    waiting: Vec<Invocation>,
    relays: [Option<(Invocation, Duty<'a>, Step)>; 2],
    in_flight: u64,
    transactions_left: u32,
    trace: Vec<String>,
}

impl<'a> World<'a> {
    async fn new(db: &'a PgPool, settings: &'a OnDemand, flaw: Option<Flaw>, seed: u64) -> Self {
        execute(db, "with jobs as (delete from job) delete from tailcar_wake_up").await;
        Self {
            db,
            settings,
            flaw,
            dice: Rng::with_seed(seed),
            writers: Default::default(),
            seconds_since_wake_up: 60,
            waiting: vec![Invocation::new()],
            relays: Default::default(),
            in_flight: 0,
            transactions_left: 3,
            trace: Vec::new(),
        }
    }

    /// Returns the steps up to a stranded event, if there is one.
    async fn run(mut self) -> Option<Vec<String>> {
        // Each case has its own slow and fast actors.
        let actors: Vec<_> = (0..6).flat_map(|actor| vec![actor; 1 << self.dice.u32(0..4)]).collect();
        let mut is_stranded = false;
        while !is_stranded && (self.is_attended() || self.has_work_left()) {
            assert!(self.trace.len() < 10_000, "the relay never leaves: {:?}", &self.trace[..200]);
            let actor = *self.dice.choice(&actors).unwrap();
            for _ in 0..self.dice.u32(1..4) {
                match actor {
                    0 | 1 => self.write(actor).await,
                    2 | 3 => self.relay(actor - 2).await,
                    4 => self.consume().await,
                    _ => self.let_time_pass().await,
                }
            }
            is_stranded = !self.is_attended()
                && number(self.db, "select count(*) from outbox where sent_at is null").await > 0;
        }
        for tx in self.writers.into_iter().filter_map(|writer| writer.tx) {
            tx.rollback().await.unwrap();
        }
        is_stranded.then_some(self.trace)
    }

    fn is_attended(&self) -> bool {
        !self.waiting.is_empty()
            || self.relays.iter().any(Option::is_some)
            || self.writers.iter().any(|writer| writer.owes_wake_up)
    }

    fn has_work_left(&self) -> bool {
        self.transactions_left > 0
            || self.in_flight > 0
            || self.writers.iter().any(|writer| writer.tx.is_some())
    }

    async fn write(&mut self, number: usize) {
        let writer = &mut self.writers[number];
        let may_wake = writer.tx.is_none() || self.flaw != Some(Flaw::WakesAfterCommit);
        let did = if self.dice.u32(0..10) == 0 {
            if let Some(tx) = std::mem::take(writer).tx {
                tx.rollback().await.unwrap();
            }
            "dies"
        } else if may_wake && std::mem::take(&mut writer.owes_wake_up) {
            self.wake()
        } else if let Some(tx) = writer.tx.take() {
            tx.commit().await.unwrap();
            "commits"
        } else if self.transactions_left > 0 && self.dice.u32(0..4) == 0 {
            let mut tx = self.db.begin().await.unwrap();
            sqlx::query(ENQUEUE).execute(&mut *tx).await.unwrap();
            *writer = Writer { tx: Some(tx), owes_wake_up: true };
            self.transactions_left -= 1;
            "enqueues"
        } else {
            return;
        };
        self.trace.push(format!("writer {number} {did}"));
    }

    fn wake(&mut self) -> &'static str {
        if self.seconds_since_wake_up <= 2 {
            return "relies on the last wake-up";
        }
        self.seconds_since_wake_up = 0;
        let copies = 1 + usize::from(self.dice.u32(0..5) == 0);
        self.waiting.extend(vec![vec![format!("message {}", self.trace.len())]; copies]);
        "sends a wake-up"
    }

    async fn relay(&mut self, number: usize) {
        self.dice.shuffle(&mut self.waiting);
        let running = self.relays[number].take().or_else(|| {
            let messages = self.waiting.pop()?;
            Some((messages.clone(), Duty::new(self.settings, &DESTINATIONS, messages), Step::Arrive))
        });
        let Some((mut messages, duty, step)) = running else { return };
        if self.dice.u32(0..20) == 0 {
            self.trace.push(format!("relay {messages:?} dies"));
            if self.flaw == Some(Flaw::DefersToItsOwnDeadRelay) {
                messages = messages.iter().map(|id| format!("{id} again")).collect();
            }
            return self.waiting.push(messages);
        }
        if step == Step::Stay {
            self.in_flight += sqlx::query(SEND).execute(self.db).await.unwrap().rows_affected();
        }
        let next = self.advance(&duty, step).await;
        self.trace.push(format!("relay {messages:?}: {step:?} leads to {next:?}"));
        self.relays[number] = (next != Step::Exit).then_some((messages, duty, next));
    }

    async fn advance(&self, duty: &Duty<'_>, mut step: Step) -> Step {
        use Step::{AskForWork, AskForWriters, Leave};
        if let (Some(Flaw::ComparesNoCount), Leave { received }) = (self.flaw, &mut step) {
            *received = number(self.db, "select received from tailcar_wake_up").await;
        }
        match (
            self.flaw,
            duty.advance(&mut self.db.acquire().await.unwrap(), step, 10 * SECOND).await.unwrap(),
        ) {
            (Some(Flaw::IgnoresOpenWriters | Flaw::AsksForWritersLast), AskForWriters { received }) => {
                AskForWork { received }
            }
            (Some(Flaw::AsksForWritersLast), Leave { received }) => AskForWriters { received },
            (Some(Flaw::AsksForWritersLast), AskForWork { received }) => Leave { received },
            (_, next) => next,
        }
    }

    async fn consume(&mut self) {
        if self.in_flight > 0 {
            let succeed = format!("delete from job where job_id = {IN_FLIGHT}");
            let (end, sql) = match self.dice.u32(0..6) {
                0 => {
                    ("fails", format!("select tailcar_resend(array[{IN_FLIGHT}], array[now() + '1 minute'])"))
                }
                1 => ("enqueues another", format!("with done as ({succeed}) {ENQUEUE}")),
                _ => ("succeeds", succeed),
            };
            sqlx::query(AssertSqlSafe(sql)).execute(self.db).await.unwrap();
            self.in_flight -= 1;
            self.trace.push(format!("a job {end}"));
        }
    }

    async fn let_time_pass(&mut self) {
        let pass =
            "update tailcar_wake_up set lease_until = lease_until - $1, awake_until = awake_until - $1";
        sqlx::query(pass).bind(SECOND).execute(self.db).await.unwrap();
        self.seconds_since_wake_up += 1;
        self.trace.push("a second passes".to_owned());
    }
}

async fn first_stranded(db: &PgPool, flaw: Option<Flaw>) -> Option<(u64, Vec<String>)> {
    let mut settings = on_demand();
    settings.grace = SECOND.mul_f64(settings.grace.as_secs_f64());
    match flaw {
        Some(Flaw::HasNoGrace) => settings.grace = Duration::ZERO,
        Some(Flaw::IgnoresJobsInFlight) => settings.for_workers.clone_from(&DESTINATIONS),
        _ => {}
    }
    for seed in 0..CASES {
        if let Some(trace) = World::new(db, &settings, flaw, seed).await.run().await {
            return Some((seed, trace));
        }
    }
    None
}

#[testkit::test(OwnSchema)]
async fn no_event_is_stranded_and_the_relay_leaves_in_the_end(db: PgPool) {
    assert_eq!(first_stranded(&db, None).await, None);
}

#[testkit::test(OwnSchema)]
async fn without_any_one_of_the_rules_an_event_is_stranded(db: PgPool) {
    for flaw in [
        Flaw::WakesAfterCommit,
        Flaw::IgnoresOpenWriters,
        Flaw::AsksForWritersLast,
        Flaw::IgnoresJobsInFlight,
        Flaw::HasNoGrace,
        Flaw::ComparesNoCount,
        Flaw::DefersToItsOwnDeadRelay,
    ] {
        assert!(first_stranded(&db, Some(flaw)).await.is_some(), "{flaw:?}");
    }
}
