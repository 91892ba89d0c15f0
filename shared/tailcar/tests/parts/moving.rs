//! Moving jobs from a wrong destination to that of their type.

use tailcar::JobType;
use tailcar::database::Declarations;
use tailcar::database::job_types::Declaration;
use tailcar::repair::operator::move_jobs::{Moving, move_jobs};
use tailcar::repair::operator::order::{Filter, Order, Selection};

use super::fixtures::*;
use crate::groups::outbox::declared;

impl Outbox {
    async fn declare_type(&self, rules: &[Limit]) {
        let job_types = vec![Declaration::new(&JobType::new("sync"), Vec::new())];
        Declarations { job_types, limits: declared(rules).into() }.apply_once(&self.db).await.unwrap();
    }

    async fn misplace(&self, key: &str) -> String {
        let group = part(key)["group"].as_str().map_or("null".to_owned(), |group| format!("'{group}'"));
        self.text(&format!("select outcome from tailcar_enqueue_in_group({group}, 'sync', key => '{key}', destination => 'snyc')")).await
    }

    async fn move_job(&self, key: &str) -> Moving {
        move_jobs(&self.db, &self.order(key).await).await.unwrap().outcomes.remove(0).1
    }
}

#[testkit::test(OwnSchema)]
async fn moved_parent_is_released_although_a_part_that_ran_during_the_move_has_an_old_snapshot(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let parts = json!([part("1"), with(part("2"), "destination", "snyc")]);
    outbox
        .execute(&format!(
            "select tailcar_enqueue_parent('sync', key => '0', parts => '{parts}', destination => 'snyc')"
        ))
        .await;
    outbox.declare_type(&[]).await;
    let claim = outbox.start("1").await;
    let mut handler =
        outbox.db.begin_with("begin isolation level repeatable read; select from job").await.unwrap();

    for key in ["0", "2"] {
        assert_eq!(outbox.move_job(key).await, Moving::Moved("sync".to_owned()));
    }

    assert_eq!(outbox.drain().await, ["2"]);
    try_step(&mut *handler, &claim, json!({"result": 1})).await.unwrap();
    handler.commit().await.unwrap();
    outbox.elapse(1).await;
    assert_eq!(outbox.text("select tailcar_due_destinations('{sync}', null)").await, "{sync}");
    assert_eq!(outbox.drain().await, ["0"]);
    assert_eq!(outbox.status("0").await, "succeeded 2/2 2 0 0");
    outbox.assert_consistent().await;
}

#[testkit::test(OwnSchema)]
async fn moved_job_keeps_its_key_and_its_place_in_order_and_its_old_message_is_dropped(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    for key in ["a2", "a1"] {
        outbox.misplace(key).await;
    }
    outbox.declare_type(&[Limit::in_order()]).await;
    outbox.add(&["a3"]).await;
    let filter = Filter { destination: Some("snyc".to_owned()), ..Filter::default() };
    let order = Order { selection: Selection::Filter { filter, limit: 1 }, ..outbox.order("a1").await };

    for key in ["a2", "a1"] {
        assert_eq!(move_jobs(&outbox.db, &order).await.unwrap().outcomes[0].0, outbox.id(key).await.as_str());
    }

    let old_message =
        format!("select answer from tailcar_claim_job('snyc', {}, 0, '1 hour', true)", id("a1"));
    assert_eq!([outbox.text(&old_message).await, outbox.misplace("a1").await], ["superseded", "KNOWN"]);
    assert_eq!(outbox.drain().await, ["a2", "a1", "a3"]);
    outbox.execute("select tailcar_admit('snyc')").await;
    outbox.assert_tidy().await;
}

#[testkit::test(OwnSchema)]
async fn job_that_cannot_be_moved_is_left_alone_with_the_reason(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    for key in ["2", "3", "4"] {
        outbox.misplace(key).await;
    }
    assert_eq!(outbox.move_job("2").await, Moving::UnknownType);
    outbox.declare_type(&[]).await;
    outbox.execute(&format!("select tailcar_claim_job('snyc', {}, 0, '1 hour', true)", id("2"))).await;
    outbox.cancel("3").await;

    let preview = move_jobs(&outbox.db, &Order { dry_run: true, ..outbox.order("4").await }).await.unwrap();

    assert_eq!(preview.outcomes[0].1, Moving::Moved("sync".to_owned()));
    assert_eq!(
        [outbox.move_job("1").await, outbox.move_job("2").await, outbox.move_job("3").await],
        [
            Moving::InPlace,
            Moving::NotWaiting(tailcar::JobState::Running),
            Moving::NotWaiting(tailcar::JobState::Cancelled)
        ]
    );
    assert_eq!(outbox.text("select count(*) from job where destination = 'snyc'").await, "3");
}
