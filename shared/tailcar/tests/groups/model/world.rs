//! Writers, relays, a worker, a queue, consumers and an operator, each of which takes a step when it is drawn.

use std::time::Duration;

use chrono::Utc;
use fastrand::Rng;
use sqlx::{PgPool, Postgres, Transaction};
use tailcar::attempt::answer::Answer;
use tailcar::attempt::claim::{Claim, JobRef, claim_suspect};
use tailcar::attempt::finish;
use tailcar::job::Message;
use tailcar::relay::admission;
use tailcar::relay::outbox::{self, EventKey};
use tailcar::repair::dead_letter::decide::decide;
use tailcar::repair::operator::lane::{self, LaneOrder};
use tailcar::repair::operator::{dismiss::dismiss, redrive::redrive, run_now::run_now};
use tailcar::repair::{janitor, reconciler};
use tailcar::{Backoff, DeadReason, JobId, Payload};
use testkit::consumer::claim_new_first;
use testkit::give_back;

use super::judge::{Judge, Rules, Turns};
use crate::groups::outbox::{HOUR, Index, Outbox, SYNC, Sync, order};

/// So that an hour which passes ends it.
const WAIT: Duration = Duration::from_mins(50);

pub struct World {
    outbox: Outbox,
    random: Rng,
    pub judge: Judge,
    jobs: Vec<JobId>,
    writers: Vec<Transaction<'static, Postgres>>,
    /// An admission that has not committed, with its step.
    slow_relay: Option<(Transaction<'static, Postgres>, usize)>,
    unmarked: Vec<EventKey>,
    queue: Vec<JobRef>,
    claims: Vec<Claim>,
    _snapshot: Option<Transaction<'static, Postgres>>,
}

fn rules(random: &mut Rng, kind: u64) -> Rules {
    let turns = [Turns::InOrder, Turns::Latest, Turns::Concurrency(2), Turns::Free]
        [usize::try_from(kind % 4).unwrap()];
    let mut rate = |jobs| (random.u8(..3) == 0).then_some(jobs);
    Rules { turns, group_rate: rate(2), destination_rate: rate(4) }
}

fn take<T>(random: &mut Rng, from: &mut Vec<T>) -> Option<T> {
    (!from.is_empty()).then(|| from.swap_remove(random.usize(..from.len())))
}

impl World {
    pub async fn new(db: &PgPool, seed: u64) -> Self {
        let mut random = Rng::with_seed(seed);
        let rules = rules(&mut random, seed);
        sqlx::raw_sql("truncate job, lane, tailcar_limit, tailcar_admission cascade")
            .execute(db)
            .await
            .unwrap();
        let outbox = Outbox::new(db.clone(), &rules.limits(), &[]).await;
        let is_watched = seed / 4 % 2 == 1;
        if is_watched {
            outbox.watch().await;
        }
        // Half of the cases run beside a backup, with bookmarks of all ages.
        let has_snapshot = seed / 8 % 2 == 1;
        outbox.take_bookmarks_if(if has_snapshot { "wasted % 3 = 0" } else { "false" }).await;
        let snapshot = if has_snapshot { Some(outbox.hold_snapshot().await) } else { None };
        outbox.admit().await;
        let (jobs, writers, unmarked, queue, claims) = Default::default();
        Self {
            outbox,
            random,
            judge: Judge::new(rules, is_watched),
            jobs,
            writers,
            slow_relay: None,
            unmarked,
            queue,
            claims,
            _snapshot: snapshot,
        }
    }

    pub async fn step(&mut self) {
        let drawn = self.random.u8(..100);
        // These may have to wait for its locks.
        if drawn >= 62 {
            self.end_slow_relay().await;
        }
        self.judge.step += 1;
        match drawn {
            0..12 => self.enqueue().await,
            12..16 => self.commit().await,
            16..30 => self.relay(usize::MAX).await,
            30..34 if self.slow_relay.is_none() => {
                let mut tx = self.outbox.db.begin().await.unwrap();
                admission::admit(&mut *tx, SYNC).await.unwrap();
                self.slow_relay = Some((tx, self.judge.step));
            }
            30..36 => self.relay(2).await,
            36..62 => self.deliver().await,
            62..80 => self.end_claim().await,
            80..84 => self.mark().await,
            84..90 => self.pass_an_hour().await,
            90..92 => self.repair().await,
            92..99 => self.steer().await,
            _ => self.change_rules().await,
        }
        self.observe().await;
    }

    /// Everybody works, and nothing fails. Returns whether all jobs have ended.
    pub async fn calm_round(&mut self) -> bool {
        self.end_slow_relay().await;
        self.judge.step += 1;
        while let Some(writer) = self.writers.pop() {
            writer.commit().await.unwrap();
        }
        self.pass_an_hour().await;
        self.outbox.execute("select tailcar_cancel_job(job_id) from jobs where status = 'DEAD'").await;
        self.reconcile().await;
        self.observe().await;
        self.judge.step += 1;
        self.relay(usize::MAX).await;
        self.mark().await;
        while !self.queue.is_empty() {
            self.deliver().await;
            self.observe().await;
        }
        let claims = std::mem::take(&mut self.claims);
        drop(finish::complete(&self.outbox.db, &claims.iter().collect::<Vec<_>>()).await.unwrap());
        self.observe().await;
        self.judge.unfinished().is_empty()
    }

    async fn observe(&mut self) {
        self.judge.observe(&self.outbox.db, self.judge.step).await;
    }

    async fn enqueue(&mut self) {
        let key = self.jobs.len().to_string();
        let mut job = if self.random.u8(..4) == 0 { Index {}.key(key) } else { Sync {}.key(key) };
        if let Some(group) = self.random.choice([Some("a"), Some("a"), Some("a"), Some("b"), None]).unwrap() {
            job = job.group(group);
        }
        if self.random.u8(..6) == 0 {
            job = job.run_at(Utc::now() + WAIT);
        }
        let mut tx = self.outbox.db.begin().await.unwrap();
        let id = job.enqueue(&mut tx).await.unwrap().id;
        self.judge.enqueued(id.as_str());
        self.jobs.push(id);
        if self.writers.len() < 3 && self.random.u8(..3) == 0 {
            self.writers.push(tx);
        } else {
            tx.commit().await.unwrap();
        }
    }

    async fn commit(&mut self) {
        if let Some(writer) = take(&mut self.random, &mut self.writers) {
            writer.commit().await.unwrap();
        }
    }

    /// It commits, or is killed.
    async fn end_slow_relay(&mut self) {
        let Some((tx, step)) = self.slow_relay.take() else { return };
        if self.random.u8(..4) == 0 { tx.rollback().await } else { tx.commit().await }.unwrap();
        self.judge.observe(&self.outbox.db, step).await;
    }

    /// Whether events may be sent, and whether they have to be held back.
    async fn admit(&mut self) -> (bool, bool) {
        let admission = admission::admit(&self.outbox.db, SYNC).await.unwrap();
        self.observe().await;
        let is_paused = self.outbox.text("select paused_until > now() from lane").await == "true";
        if self.slow_relay.is_none() && admission.wait != Some(Duration::ZERO) && !is_paused {
            self.judge.check_waiting();
        }
        (admission.may_send, admission.has_rate)
    }

    async fn relay(&mut self, most: usize) {
        let (true, has_rate) = self.admit().await else { return };
        let events = self.outbox.due_events().await.into_iter().map(|event| (event.key, event.body.unwrap()));
        self.send(events.take(most).collect(), has_rate).await;
    }

    async fn send(&mut self, mut events: Vec<(EventKey, String)>, has_rate: bool) {
        if has_rate {
            let ids: Vec<_> = events.iter().map(|(key, _)| key.event_id.as_str()).collect();
            let held = admission::hold_back(&self.outbox.db, &ids).await.unwrap();
            events.retain(|(key, _)| !held.contains(&key.event_id));
        }
        // Until they are marked, each relay sends them again.
        for (key, body) in events {
            let message = Message::parse(&body).unwrap();
            self.queue
                .push(JobRef { job_id: message.job_id, redrive_generation: message.redrive_generation });
            self.unmarked.push(key);
        }
        self.queue.drain(..self.queue.len().saturating_sub(12));
    }

    async fn mark(&mut self) {
        outbox::mark_published(&self.outbox.db, &std::mem::take(&mut self.unmarked)).await.unwrap();
    }

    /// Any message arrives, and may arrive again much later.
    async fn deliver(&mut self) {
        let Some(message) = take(&mut self.random, &mut self.queue) else { return };
        let db = &self.outbox.db;
        let mut answered =
            claim_new_first(db, SYNC, std::slice::from_ref(&message), WAIT).await.unwrap().remove(0);
        if answered.answer == Answer::Suspect {
            answered = claim_suspect(db, SYNC, &message, WAIT).await.unwrap();
        }
        if let Some(job) = answered.job {
            self.judge.started(message.job_id.as_str());
            self.claims.push(job.claim);
        }
        if self.random.u8(..4) == 0 {
            self.queue.push(message);
        }
    }

    async fn end_claim(&mut self) {
        let Some(claim) = take(&mut self.random, &mut self.claims) else { return };
        let db = &self.outbox.db;
        match self.random.u8(..12) {
            0 => _ = give_back::retry(db, &claim, Duration::ZERO, "down").await.unwrap(),
            1 => _ = give_back::retry(db, &claim, WAIT, "down").await.unwrap(),
            2 => _ = give_back::bury(db, &claim, &DeadReason::Handler("NO"), "no").await.unwrap(),
            3 => {
                if give_back::pause_group(db, &claim, WAIT, "429").await.unwrap() != give_back::ClaimEnd::Lost
                {
                    self.judge.paused(claim.job_id().as_str());
                }
            }
            4 => println!("the consumer of {} is killed", claim.job_id()),
            _ => drop(finish::complete(db, &[&claim]).await.unwrap()),
        }
    }

    async fn pass_an_hour(&mut self) {
        self.outbox.elapse(60).await;
        self.judge.hour += 1;
    }

    async fn reconcile(&self) {
        let pace = reconciler::Pace { safe_delay: WAIT, longest_delay: WAIT, ..reconciler::Pace::default() };
        reconciler::requeue(&self.outbox.db, &pace, &reconciler::Position::default()).await.unwrap();
    }

    async fn repair(&mut self) {
        self.reconcile().await;
        janitor::remove_jobs(&self.outbox.db, 5 * HOUR, 10, &mut None).await.unwrap();
        let returned = Vec::from_iter(take(&mut self.random, &mut self.queue));
        decide(&self.outbox.db, SYNC, &returned, Backoff { base: WAIT, cap: WAIT }).await.unwrap();
    }

    async fn steer(&mut self) {
        let Some(id) = self.random.choice(self.judge.unfinished()).map(|row| row.job_id.clone()) else {
            return;
        };
        let (db, order) = (&self.outbox.db, order(id.clone().try_into().unwrap()));
        let of_lane =
            LaneOrder { destination: SYNC.to_owned(), who: order.who.clone(), why: order.why.clone() };
        let cancel = format!("select tailcar_cancel_job('{id}')");
        match self.random.u8(..10) {
            0 => drop(redrive(db, &order, None).await.unwrap()),
            1 => drop(dismiss(db, &order).await.unwrap()),
            2 => {
                run_now(db, &order).await.unwrap();
                self.judge.pausing.remove(&id);
            }
            3 => self.outbox.execute(&cancel).await,
            4 => {
                self.outbox.execute(&cancel).await;
                self.observe().await;
                redrive(&self.outbox.db, &order, None).await.unwrap();
            }
            5 => {
                let minutes = self.random.choice([0, 50]).unwrap();
                self.outbox
                    .execute(&format!(
                        "select tailcar_reschedule_job('{id}', now() + interval '{minutes} min')"
                    ))
                    .await;
            }
            6 => self.outbox.execute(&format!("delete from job where job_id = '{id}'")).await,
            7 => {
                let lose = "update outbox set send_at = null, sent_at = now() where not is_parked";
                self.outbox.execute(&format!("{lose} and job_id = '{id}'")).await;
            }
            8 => drop(lane::pause(db, &of_lane, Some(WAIT)).await.unwrap()),
            _ => drop(lane::resume(db, &of_lane).await.unwrap()),
        }
    }

    /// They hold from the relay's next look.
    async fn change_rules(&mut self) {
        let kind = self.random.u64(..);
        let rules = rules(&mut self.random, kind);
        self.outbox.limit(&rules.limits()).await;
        self.judge.change(rules);
        self.admit().await;
    }
}
