//! Notices: which are enqueued, and in which order they are sent.

use std::sync::{Arc, Mutex};

use axum::{Json, Router, routing::post};
use intraday::config::location::BUNDLED;
use intraday::config::{Config, Key};
use serde_json::{Value, json};
use sqlx::PgPool;
use testkit::http::Server;

use crate::pipeline::{Pipeline, at};

/// AAPL rises at 10:00, and that is found so many `minutes` later. It is not explained yet.
pub async fn found_after(pipeline: &mut Pipeline, minutes: i64) {
    pipeline.config.notifications.has_terminal = true;
    pipeline.collect(0, &[("AAPL", "100")]).await;
    pipeline.collect(30, &[("AAPL", "102")]).await;
    pipeline.deliver_all("price").await;
    let found = sqlx::query("update price_trigger set created_at = $1").bind(at(30 + minutes));
    found.execute(&pipeline.db).await.unwrap();
}

/// The lines that were sent.
pub async fn sent(pipeline: &Pipeline) -> Vec<Value> {
    let lines =
        "select to_jsonb(concat_ws(' ', payload #>> '{message, text}', payload #>> '{message, link}'))
                   from tailcar_outbox.jobs where job_type = 'notify' and status = 'SUCCEEDED' order by finished_at";
    pipeline.rows(lines).await
}

/// Two causes, a corrected size and a withdrawal.
async fn eventful_day(pipeline: &Pipeline) {
    pipeline.settle().await;
    for (item, title) in [("cause", "Apple raises its guidance"), ("more", "Apple jumps after an upgrade")] {
        pipeline.publish(item, title, at(25)).await;
        pipeline.settle().await;
    }
    for close in ["103", "100"] {
        pipeline.collect(30, &[("AAPL", close)]).await;
        pipeline.settle().await;
    }
}

#[testkit::test(Market)]
async fn move_its_first_cause_and_its_withdrawal_are_told_once_as_in_the_manual(db: PgPool) {
    let mut pipeline = Pipeline::new(db);
    found_after(&mut pipeline, 16).await;

    eventful_day(&pipeline).await;

    let manual = include_str!("../../../../docs/market.md").split_once("## Notifications").unwrap().1;
    assert_eq!(
        sent(&pipeline).await,
        manual.split("```").nth(1).unwrap().lines().skip(1).collect::<Vec<_>>()
    );
}

#[testkit::test(Market)]
async fn nothing_is_told_of_a_move_that_was_found_late(db: PgPool) {
    let mut pipeline = Pipeline::new(db);
    found_after(&mut pipeline, 17).await;

    eventful_day(&pipeline).await;

    assert_eq!(sent(&pipeline).await.len(), 0);
}

#[testkit::test(Market)]
async fn move_that_a_correction_shifts_or_brings_back_is_told_again(db: PgPool) {
    let mut pipeline = Pipeline::new(db);
    found_after(&mut pipeline, 1).await;

    for (minute, close) in [(31, "102"), (30, "100"), (30, "102")] {
        pipeline.collect(minute, &[("AAPL", close)]).await;
        pipeline.settle().await;
    }

    let told = "select jsonb_build_array(notice_count, notified) from price_trigger order by window_start";
    assert_eq!(pipeline.rows(told).await, [json!([3, "MOVE"]), json!([2, "WITHDRAWAL"])]);
}

#[testkit::test(Market)]
async fn notice_waits_for_the_previous_one_of_its_own_channel(db: PgPool) {
    let mut pipeline = Pipeline::new(db);
    pipeline.config.notifications.webhook = Key::named("env:NO_SUCH_WEBHOOK");
    found_after(&mut pipeline, 1).await;
    pipeline.deliver_all("explain").await;
    pipeline.collect(30, &[("AAPL", "100")]).await;
    pipeline.deliver_all("price").await;

    pipeline.deliver_all("explain").await;

    let states =
        "select to_jsonb(concat_ws(' ', payload ->> 'channel', payload ->> 'number', status, attempt_count))
                    from tailcar_outbox.jobs where job_type = 'notify' order by 1";
    assert_eq!(
        pipeline.rows(states).await,
        ["TERMINAL 1 SUCCEEDED 1", "TERMINAL 2 SUCCEEDED 1", "WEBHOOK 1 RETRY 1", "WEBHOOK 2 RETRY 0"]
    );
    let page = crate::pages::get(&pipeline, "/").await.1;
    assert!(page.contains("Notices may be missing") && page.contains("the webhook has no URL"), "{page}");
}

#[testkit::test(Market)]
async fn move_that_shows_only_while_a_correction_is_stored_is_not_told(db: PgPool) {
    let mut pipeline = Pipeline::new(db);
    found_after(&mut pipeline, 1).await;

    for (minute, close) in [(31, "102"), (30, "100"), (31, "100")] {
        pipeline.collect(minute, &[("AAPL", close)]).await;
        pipeline.deliver_all("price").await;
        pipeline.deliver_all("explain").await;
    }
    pipeline.settle().await;

    assert_eq!(sent(&pipeline).await.len(), 2, "the move at 10:00, and its withdrawal");
}

#[testkit::test(Market)]
async fn refused_notices_arrive_once_after_a_redrive_in_their_order_but_behind_later_ones(db: PgPool) {
    assert!(
        std::env::var_os("AWS_ENDPOINT_URL").is_some(),
        "run it with `make test`, which starts an emulator"
    );
    let received = Arc::<Mutex<Vec<String>>>::default();
    let chat = Arc::clone(&received);
    let receive = async move |Json(body): Json<Value>| chat.lock().unwrap().push(body["text"].to_string());
    let server = Server::start(Router::new().route("/right", post(receive))).await;
    let secrets = aws_sdk_secretsmanager::Client::new(&tailcar::lambda::aws::load().await);
    let name = format!("tailcar/webhook-{}", uuid::Uuid::new_v4());
    secrets
        .create_secret()
        .name(&name)
        .secret_string(format!("{}/wrong", server.url()))
        .send()
        .await
        .unwrap();
    let mut pipeline = Pipeline::new(db);
    pipeline.config.notifications.webhook = Key::named(&format!("secret:{name}"));
    found_after(&mut pipeline, 1).await;
    pipeline.config.notifications.has_terminal = false;
    let run_jobs = async || {
        for destination in ["news", "price", "explain", "explain"] {
            pipeline.deliver(destination, &pipeline.waiting(destination).await).await;
        }
    };
    run_jobs().await;
    pipeline.publish("cause", "Apple raises its guidance", at(25)).await;
    run_jobs().await;
    assert!(pipeline.jobs("explain").await.contains(&("WEBHOOK_REFUSED".to_owned(), 2)));

    let right = format!("{}/right", server.url());
    secrets.put_secret_value().secret_id(&name).secret_string(right).send().await.unwrap();
    pipeline.collect(30, &[("AAPL", "100")]).await;
    run_jobs().await;
    assert!(pipeline.act_on_dead("redrive").await.contains("may arrive after later ones"));
    let second = "select to_jsonb(tailcar_outbox.tailcar_message(1, job_type, job_id, redrive_generation))
                    from tailcar_outbox.tailcar_job_detail where payload ->> 'number' = '2'";
    let second: Vec<String> = serde_json::from_value(pipeline.rows(second).await.into()).unwrap();
    pipeline.deliver("explain", &second).await;
    pipeline.settle().await;

    let received = received.lock().unwrap().clone();
    assert_eq!(received.len(), 3, "{received:?}");
    for (text, words) in received.iter().zip(["is withdrawn", "rose 2 %", "Possible cause"]) {
        assert!(text.contains(words), "{received:?}");
    }
    assert!(!crate::pages::get(&pipeline, "/").await.1.contains("Notices may be missing"));
}

#[test]
fn url_in_the_configuration_is_refused_and_not_quoted() {
    for place in ["https://e.org/t0ken", "env:https://e.org/t0ken", "e.org/t0ken"] {
        let error =
            Config::load(&format!("{BUNDLED}[notifications]\nwebhook = '{place}'")).unwrap_err().to_string();
        assert!(error.contains("the URL is a secret") && !error.contains("t0ken"), "{error}");
    }
}
