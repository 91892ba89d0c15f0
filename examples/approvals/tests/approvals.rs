//! Runs whole orders with the testing kit. Each step first crashes once, after its call.

#![allow(clippy::unwrap_used, reason = "a fixture that fails is a failed test")]

use approvals::provider::Action::{AskManager, Charge, Reserve, Ship};
use approvals::provider::Provider;
use approvals::{APPROVAL, Order, Outcome, fulfil, pipeline, undo};
use sqlx::PgPool;
use tailcar::{Handler, Job, JobId, JobStatus, Signalled, Undo, external};
use tailcar_testkit::{HandlerKit, declare};

/// Returns an order that waits for its approval.
async fn asked(db: PgPool, address: &str) -> (HandlerKit<impl Handler + use<>>, JobId, &'static Provider) {
    let provider: &'static Provider = Box::leak(Box::default());
    testkit::pools::empty(&db).await;
    declare(&db, &pipeline(provider)).await;
    let kit = HandlerKit::beside(db, external(async |job: Job<Order>| fulfil(provider, job).await))
        .with(external(async |job: Job<Undo<Order>>| undo(provider, job).await));
    let job = kit.add(Order { id: 17, address: address.to_owned() }).await;
    assert_eq!(kit.run_with_crashes(&job).await, JobStatus::Sleeping);
    (kit, job, provider)
}

#[sqlx::test(migrations = false)]
async fn order_that_is_approved_after_a_reminder_is_charged_and_shipped_once(db: PgPool) {
    let (kit, job, provider) = asked(db, "1 Main Street").await;
    kit.time_out(&job).await;
    kit.run_with_crashes(&job).await;

    assert_eq!(kit.signal(&job, APPROVAL, &true).await, Signalled::Sent);
    kit.run_with_crashes(&job).await;

    assert_eq!(kit.result(&job).await, Some(Outcome::Shipped));
    assert_eq!(provider.effects().await, [Reserve, AskManager, AskManager, Charge, Ship]);
}

#[sqlx::test(migrations = false)]
async fn manager_is_asked_on_three_days_and_an_answer_after_that_is_too_late(db: PgPool) {
    let (kit, job, provider) = asked(db, "1 Main Street").await;

    for _ in 0..3 {
        kit.time_out(&job).await;
        kit.run_with_crashes(&job).await;
    }

    assert_eq!(kit.result(&job).await, Some(Outcome::Unanswered));
    assert_eq!(kit.signal(&job, APPROVAL, &true).await, Signalled::TooLate);
    assert_eq!(provider.effects().await, [AskManager; 3]);
}

#[sqlx::test(migrations = false)]
async fn order_that_cannot_be_shipped_is_refunded_and_released(db: PgPool) {
    let (kit, job, provider) = asked(db, "").await;

    assert_eq!(kit.signal(&job, APPROVAL, &true).await, Signalled::Sent);
    kit.run_with_crashes(&job).await;

    kit.assert_dead(&job, "NO_ADDRESS").await;
    assert_eq!(provider.effects().await, [AskManager]);
}
