//! Several workers send to one event queue, and one of them is configured wrongly.

use std::future::pending;

use futures::FutureExt;
use sqlx::PgPool;
use tailcar::relay::sender::{BatchEntry, SendError, SendReply, Sender};
use tailcar::relay::{Relay, Settings};
use testkit::Queues;
use tokio::sync::oneshot;

use crate::relay::events::{ORDERED, bodies, drain, relay, tell};
use crate::relay::fixtures::{BUDGET, execute, number, settings, until, url};
use crate::worker::fixtures::get;

const SENT: &str = "select count(*) from integration_event where status = 'PUBLISHED'";
const NONE_UNSENT: &str = "select (count(*) = 0)::int::bigint from integration_event where status = 'NEW'";

/// Lacks the permission to send.
struct Denied;

impl Sender for Denied {
    async fn send(&self, _: &str, _: &[BatchEntry]) -> Result<SendReply, SendError> {
        Err(SendError { code: Some("AccessDenied".to_owned()), message: "no sqs:SendMessage".to_owned() })
    }

    async fn message_bytes_max(&self, _: &str) -> Result<usize, SendError> {
        Ok(1_000)
    }
}

fn worker<S: Sender>(db: &PgPool, sender: S, url: String) -> Relay<S> {
    let queues = [(ORDERED.to_owned(), url)].into();
    Relay::new(db.clone(), sender, Settings { queues, linger: BUDGET, ..settings(&[]) })
}

async fn status(db: &PgPool) -> String {
    Box::pin(get(&tailcar::api::direct(db.clone()), "/v1/pipeline")).await
}

#[testkit::test(OwnSchema)]
async fn workers_that_disagree_about_a_url_send_nothing_until_one_has_stopped(db: PgPool) {
    execute(&db, "insert into lane (destination) values ('bookings.fifo')").await;
    let (right, wrong) =
        (worker(&db, Queues::default(), url(ORDERED)), worker(&db, Queues::default(), url("other.fifo")));
    let [(stop_right, right_stops), (stop_wrong, wrong_stops)] = [0, 1].map(|_| oneshot::channel::<()>());
    let test = async {
        until(&db, "select count(*) / 2 from lane, tailcar_senders(senders)").await;
        tell(&db, &["a1", "a2"]).await;
        // A worker that has found the events asks for the lease at each poll.
        execute(&db, "create sequence tries").await;
        execute(&db, "create function note() returns trigger language plpgsql as 'begin perform nextval(''tries''); return null; end'").await;
        execute(&db, "create trigger note after update of lease_token on lane execute function note()").await;
        until(&db, "select last_value / 6 from tries").await;

        assert_eq!(number(&db, SENT).await, 0);
        let said = status(&db).await;
        assert!(
            said.contains("web-1: https://sqs/1/bookings.fifo; web-2: https://sqs/1/other.fifo"),
            "{said}"
        );
        drop(stop_wrong);
        until(&db, NONE_UNSENT).await;
        drop(stop_right);
    };

    tokio::join!(
        Box::pin(right.run_in_worker("web-1", str::to_owned, right_stops.map(drop))),
        Box::pin(wrong.run_in_worker("web-2", str::to_owned, wrong_stops.map(drop))),
        Box::pin(test),
    );

    assert_eq!(bodies(&right), ["a1", "a2"]);
    assert!(wrong.sender().taken(&url("other.fifo")).is_empty());
}

#[testkit::test(OwnSchema)]
async fn worker_that_was_killed_with_a_wrong_url_stops_the_others_only_for_a_while(db: PgPool) {
    execute(&db, "insert into lane (destination) values ('bookings.fifo')").await;
    let (right, wrong) =
        (worker(&db, Queues::default(), url(ORDERED)), worker(&db, Queues::default(), url("other.fifo")));
    tokio::select! {
        () = wrong.run_in_worker("web-2", str::to_owned, pending()) => {}
        () = until(&db, "select count(*) from lane, tailcar_senders(senders)") => {}
    }
    tell(&db, &["a1"]).await;

    execute(&db, "update lane set senders = (select jsonb_set(senders, array[id, 'until'], to_jsonb(now())) from tailcar_senders(senders))").await;

    right.run_in_worker("web-1", str::to_owned, until(&db, NONE_UNSENT)).await;
    assert_eq!(bodies(&right), ["a1"]);
}

#[testkit::test(OwnSchema)]
async fn worker_without_permission_is_named_and_delays_neither_a_worker_nor_a_stack(db: PgPool) {
    execute(&db, "insert into lane (destination) values ('bookings.fifo')").await;
    let (denied, allowed, stack) =
        (worker(&db, Denied, url(ORDERED)), worker(&db, Queues::default(), url(ORDERED)), relay(&db));
    let fail_for_an_hour = async |body| {
        tell(&db, &[body]).await;
        let backs_off = until(&db, "select count(*) from lane where retry_at > now() + interval '10 min'");
        denied.run_in_worker("web-2", str::to_owned, backs_off).await;
    };

    fail_for_an_hour("a1").await;
    assert!(status(&db).await.contains("on web-2: "));
    allowed
        .run_in_worker("web-1", str::to_owned, until(&db, "select count(*) from lane where retry_at is null"))
        .await;
    fail_for_an_hour("a2").await;
    drain(&stack).await;

    assert_eq!([bodies(&allowed), bodies(&stack)], [["a1"], ["a2"]]);
}
