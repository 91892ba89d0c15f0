//! Collectors and consumers.

use std::time::Duration;

use sqlx::Connection as _;
use tailcar::attempt::answer::Answer;
use tailcar::attempt::claim::{Answered, Claim, JobRef, claim_suspect};
use tailcar::attempt::finish;
use tailcar::attempt::report::{Kind, Report};
use tailcar::job::window::{self, Correction, NewWindow, Opened, WindowState};
use tailcar::worker::leases;
use tailcar::{DeadReason, Enqueued, WindowRef, enqueue};
use testkit::consumer::claim_new_first;
use testkit::give_back::{self, ClaimEnd};
use testkit::windows::{digest, empty, first_minute};

use super::{CLAIM_LEASE, Held, PAUSE, RETRY_DELAY, Real};
use crate::model::outcome::{Ended, Outcome};
use crate::model::reference::Message;
use crate::model::subject::{DESTINATION, LAST_GENERATION, Slot, hours};

impl Real {
    pub(super) async fn enqueue(&self, slot: Slot) -> Outcome {
        let mut tx = self.db.begin().await.unwrap();
        let enqueued = enqueue(&mut tx, &[slot.new_job()]).await.unwrap();
        tx.commit().await.unwrap();
        Outcome::Enqueued(enqueued[0])
    }

    pub(super) async fn collect(&self) -> Outcome {
        let mut tx = self.db.begin().await.unwrap();
        let opened = window::open(&mut *tx, &empty(first_minute(), &digest('a'))).await.unwrap();
        if opened == Opened::Opened {
            let enqueued = enqueue(&mut tx, &[Slot::Window(1).new_job()]).await.unwrap();
            assert_eq!(enqueued, [Enqueued::Created]);
        }
        tx.commit().await.unwrap();
        Outcome::Opened(opened)
    }

    pub(super) async fn correct(&self, late: bool, generation: i32) -> Outcome {
        if generation == LAST_GENERATION {
            return Outcome::Nothing;
        }
        let seen = if late { generation - 1 } else { generation };
        let mut tx = self.db.begin().await.unwrap();
        let content = digest('b');
        let corrected = window::correct(&mut *tx, &empty(first_minute(), &content), seen).await.unwrap();
        if let Correction::Done { generation } = corrected {
            enqueue(&mut tx, &[Slot::Window(generation).new_job()]).await.unwrap();
        }
        tx.commit().await.unwrap();
        Outcome::Corrected(corrected)
    }

    pub(super) async fn backfill(&self, minute: i64) -> Outcome {
        let start = first_minute() + chrono::TimeDelta::minutes(minute);
        let content = digest('c');
        let window = NewWindow { backfilled: true, ..empty(start, &content) };
        Outcome::Opened(window::open(&self.db, &window).await.unwrap())
    }

    pub(super) async fn claim_batch(&mut self, messages: &[Message]) -> Outcome {
        let asked: Vec<_> = messages.iter().map(|message| asked(*message)).collect();
        let answers = claim_new_first(&self.db, DESTINATION, &asked, hours(CLAIM_LEASE)).await.unwrap();
        self.keep(answers)
    }

    pub(super) async fn claim_suspect(&mut self, messages: &[Message]) -> Outcome {
        let mut answers = Vec::new();
        for message in messages {
            let lease = hours(CLAIM_LEASE);
            answers.push(claim_suspect(&self.db, DESTINATION, &asked(*message), lease).await.unwrap());
        }
        self.keep(answers)
    }

    fn keep(&mut self, answered: Vec<Answered>) -> Outcome {
        let answers: Vec<Answer> = answered.iter().map(|answered| answered.answer).collect();
        self.claims.extend(answered.into_iter().filter_map(|answered| Some(Held::Rust(answered.job?.claim))));
        Outcome::Answers(answers)
    }

    fn claim(&self, number: usize) -> Option<&Claim> {
        if let Held::Rust(claim) = self.held(number)? { Some(claim) } else { None }
    }

    pub(super) fn held(&self, number: usize) -> Option<&Held> {
        self.claims.iter().rev().nth(number.checked_rem(self.claims.len())?)
    }

    pub(super) async fn renew(&self, number: usize) -> Outcome {
        let Some(claim) = self.claim(number) else { return Outcome::Nothing };
        let lease = hours(CLAIM_LEASE);
        let held = leases::renew(&self.db, std::slice::from_ref(claim), lease, lease).await.unwrap();
        Outcome::Renewed(held == [claim.claimed_by()])
    }

    /// Like the engine: checks the window, writes the effect and completes the job in one transaction.
    pub(super) async fn complete(&self, number: usize) -> Outcome {
        let Some(claim) = self.claim(number) else { return Outcome::Nothing };
        let mut connection = self.db.acquire().await.unwrap();
        let mut tx = connection.begin().await.unwrap();
        sqlx::query("insert into effect values ($1)")
            .bind(claim.job_id().as_str())
            .execute(&mut *tx)
            .await
            .unwrap();
        if let Some(window) = Slot::of(claim.job_id().as_str()).new_job().window
            && is_behind(&mut tx, &window).await
        {
            tx.rollback().await.unwrap();
            let buried = give_back::bury(&mut *connection, claim, &DeadReason::Stale, "why").await;
            return ended(buried.unwrap() == ClaimEnd::Dead);
        }
        let completed = finish::complete(&mut *tx, &[claim]).await.unwrap().len();
        match completed {
            1 => tx.commit().await.unwrap(),
            _ => tx.rollback().await.unwrap(),
        }
        ended(completed == 1)
    }

    pub(super) async fn retry(&self, number: usize) -> Outcome {
        let Some(claim) = self.claim(number) else { return Outcome::Nothing };
        Outcome::Ended(given_back(
            give_back::retry(&self.db, claim, hours(RETRY_DELAY), "why").await.unwrap(),
        ))
    }

    pub(super) async fn release(&self, number: usize) -> Outcome {
        let Some(claim) = self.claim(number) else { return Outcome::Nothing };
        Outcome::Released(given_back(
            give_back::release(&self.db, claim, Duration::ZERO, "why").await.unwrap(),
        ))
    }

    pub(super) async fn defer(&self, number: usize) -> Outcome {
        let Some(claim) = self.claim(number) else { return Outcome::Nothing };
        Outcome::Ended(given_back(
            give_back::defer(&self.db, claim, hours(RETRY_DELAY), "why").await.unwrap(),
        ))
    }

    pub(super) async fn skip(&self, number: usize) -> Outcome {
        let Some(claim) = self.claim(number) else { return Outcome::Nothing };
        Outcome::Ended(given_back(give_back::skip(&self.db, claim, hours(RETRY_DELAY), "why").await.unwrap()))
    }

    pub(super) async fn put_back(&self, number: usize) -> Outcome {
        let Some(claim) = self.claim(number) else { return Outcome::Nothing };
        let put_back =
            "select outcome from tailcar_end_attempt($1, $2, 'not_started', 'why', '0', 'PUT_BACK', false)";
        let query =
            sqlx::query_scalar::<_, String>(put_back).bind(claim.job_id().as_str()).bind(claim.claimed_by());
        Outcome::Ended(match &*query.fetch_one(&self.db).await.unwrap() {
            "waiting" => Ended::Waiting,
            "lost" => Ended::Lost,
            other => panic!("{other}"),
        })
    }

    pub(super) async fn pause(&self, number: usize) -> Outcome {
        let Some(claim) = self.claim(number) else { return Outcome::Nothing };
        let busy = Report { wait: Some(hours(PAUSE)), ..Report::new(Kind::Busy, "why") };
        let _ = give_back::fail(&self.db, claim, busy).await.unwrap();
        let pauses = sqlx::query_scalar("select pause_count from lane").fetch_one(&self.db).await.unwrap();
        Outcome::Paused { pauses }
    }

    pub(super) async fn bury(&self, number: usize, reason: &'static str) -> Outcome {
        let Some(claim) = self.claim(number) else { return Outcome::Nothing };
        ended(
            give_back::bury(&self.db, claim, &DeadReason::Handler(reason), "why").await.unwrap()
                == ClaimEnd::Dead,
        )
    }
}

async fn is_behind(tx: &mut sqlx::PgConnection, window: &WindowRef) -> bool {
    window::lock(tx, &[window]).await.unwrap()[window] == WindowState::Newer
}

pub(super) fn asked(message: Message) -> JobRef {
    JobRef { job_id: message.slot.job_id(), redrive_generation: message.generation }
}

fn given_back(retried: ClaimEnd) -> Ended {
    match retried {
        ClaimEnd::Waiting { .. } => Ended::Waiting,
        ClaimEnd::InOutbox => Ended::InOutbox,
        ClaimEnd::Dead => Ended::Dead,
        ClaimEnd::Lost => Ended::Lost,
    }
}

pub(super) fn ended(is_done: bool) -> Outcome {
    Outcome::Ended(if is_done { Ended::Done } else { Ended::Lost })
}
