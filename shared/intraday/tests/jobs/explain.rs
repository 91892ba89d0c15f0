//! Explain jobs: the verdict follows from news and market, and the text cites the evidence.

use std::sync::Arc;

use serde_json::{Value, json};
use sqlx::PgPool;

use crate::pages::get;
use crate::pipeline::{Pipeline, at};
use crate::probe::{Pause, Probe};

const EXPLANATION: &str = "select to_jsonb(explanation) from explanation where symbol = 'AAPL'";
const FLAT: [(&str, &str); 3] = [("AMD", "100"), ("INTC", "100"), ("TSLA", "100")];

/// AAPL rises within half an hour; `others` are the closes of the other symbols.
async fn trigger(pipeline: &Pipeline, others: [(&'static str, &str); 3]) {
    let flat = others.map(|(symbol, _)| (symbol, "100"));
    pipeline.collect(0, &[&[("AAPL", "100")], &flat[..]].concat()).await;
    pipeline.collect(30, &[&[("AAPL", "102")], &others[..]].concat()).await;
    pipeline.deliver_all("price").await;
}

#[testkit::test(Market)]
async fn news_about_the_symbol_is_cited(db: PgPool) {
    let pipeline = Pipeline::new(db);
    pipeline.publish("old", "Apple unveils a phone", at(-18 * 60)).await;
    pipeline.publish("other", "Tesla recalls a car", at(20)).await;
    pipeline.publish("late", "Apple launches a car", at(391)).await;
    pipeline.publish("cause", "Apple raises its guidance", at(25)).await;
    pipeline.deliver_all("news").await;
    trigger(&pipeline, FLAT).await;

    pipeline.deliver_all("explain").await;

    let explanation = &pipeline.rows(EXPLANATION).await[0];
    assert_eq!(explanation["verdict"], "NEWS");
    assert_eq!(
        explanation["body"],
        "AAPL rose 2 % within 30 minutes: from 100 at 09:30 EDT to 102 at 10:00 EDT on 2018-04-04 [1].\n\
         News about AAPL may explain it:\n\
         [2] guidance event: \"Apple raises its guidance\" (wire, 2018-04-04 09:55 EDT, https://wire.example/cause)\n\
         The market's part is +0 %, its own +2 %. 0 of 3 other symbols rose by at least 0.5 % [3]."
    );
    let cited = explanation["evidence"].as_array().unwrap();
    assert_eq!(cited.len(), 3);
    assert_eq!(cited[0]["crossing"]["close"], "102");
    assert_eq!(cited[1]["title"], "Apple raises its guidance");
}

#[testkit::test(Market)]
async fn edited_item_is_cited_by_its_newest_text(db: PgPool) {
    let pipeline = Pipeline::new(db);
    pipeline.publish("cause", "Apple raises its guidance", at(25)).await;
    pipeline.publish("cause", "Intel raises its guidance (corrected)", at(25)).await;
    pipeline.deliver_all("news").await;
    trigger(&pipeline, FLAT).await;

    pipeline.deliver_all("explain").await;

    assert_eq!(pipeline.rows(EXPLANATION).await[0]["verdict"], "NO_CAUSE_FOUND");
}

#[testkit::test(Market)]
async fn move_of_most_others_is_the_market(db: PgPool) {
    let pipeline = Pipeline::new(db);
    trigger(&pipeline, [("AMD", "101.6"), ("INTC", "101.5"), ("TSLA", "99.5")]).await;

    pipeline.deliver_all("explain").await;

    let explanation = &pipeline.rows(EXPLANATION).await[0];
    assert_eq!(explanation["verdict"], "MARKET_MOVE");
    let market = &explanation["evidence"][1];
    assert_eq!(market["observed"], 3);
    assert_eq!(market["moving"][0], json!({"symbol": "AMD", "move": "0.016"}));
}

/// The role of each item that AAPL's explanation cites.
async fn roles(pipeline: &Pipeline) -> Vec<Value> {
    pipeline
        .rows("select jsonb_path_query(evidence, '$[*].role') from explanation where symbol = 'AAPL'")
        .await
}

#[testkit::test(Market)]
async fn late_news_revises_the_explanation_by_its_strength_sign_and_age(db: PgPool) {
    let pipeline = Pipeline::new(db);
    pipeline.collect(330, &[("AAPL", "100")]).await;
    pipeline.collect(360, &[("AAPL", "102")]).await;
    pipeline.settle().await;
    for (title, minute, role) in [
        ("Apple is upgraded to buy", 320, "CAUSE"),
        ("Apple is downgraded to sell", 320, "CONTRARY"),
        ("Apple was upgraded in the morning", 10, "MENTION"),
        ("Apple jumps after an upgrade", 390, "CAUSE"),
        ("$AAPL features that you may not know", 350, "MENTION"),
        ("Apple reports quarterly results", 350, "MENTION"),
    ] {
        pipeline.publish("edited", title, at(minute)).await;
        pipeline.settle().await;
        assert_eq!(roles(&pipeline).await, [role], "{title}");
        assert_eq!(pipeline.rows(EXPLANATION).await[0]["verdict"] == "NEWS", role == "CAUSE", "{title}");
    }

    pipeline.publish("details", "Apple misses profit estimates", at(351)).await;
    pipeline.settle().await;
    assert_eq!(roles(&pipeline).await, ["CONTRARY", "MENTION"]);
}

#[testkit::test(Market)]
async fn report_hours_later_revises_the_explanation_of_a_symbol_and_of_the_market(db: PgPool) {
    let mut pipeline = Pipeline::new(db);
    pipeline.config.datasets[0].triggers.group_market_moves = true;
    pipeline.collect(0, &[&[("AAPL", "100"), ("MSFT", "100")], &FLAT[..]].concat()).await;
    pipeline
        .collect(30, &[("AAPL", "103.5"), ("MSFT", "102"), ("AMD", "102"), ("INTC", "102"), ("TSLA", "102")])
        .await;
    pipeline.settle().await;
    let causes = "select jsonb_build_array(symbol, verdict, evidence -> 1 -> 'basis') from explanation order by symbol";
    assert_eq!(
        pipeline.rows(causes).await,
        [json!(["*", "MARKET_MOVE", null]), json!(["AAPL", "MARKET_MOVE", null])]
    );

    pipeline.publish("own", "Apple soars on a pact with Ostermark", at(385)).await;
    pipeline.publish("all", "Stocks rally as the port strike ends", at(385)).await;
    pipeline.settle().await;

    assert_eq!(
        pipeline.rows(causes).await,
        [json!(["*", "MARKET_MOVE", "REPORT"]), json!(["AAPL", "NEWS", "REPORT"])]
    );
}

#[testkit::test(Market)]
async fn news_of_the_evening_before_is_not_crowded_out_by_chatter(db: PgPool) {
    let pipeline = Pipeline::new(db);
    pipeline.publish("cause", "Apple earnings beat estimates", at(-1_040)).await;
    for minute in 20..30 {
        let title = format!("Stocks to watch: $AAPL and {minute} others");
        pipeline.publish(&minute.to_string(), &title, at(minute)).await;
    }
    trigger(&pipeline, FLAT).await;
    pipeline.settle().await;

    assert_eq!(roles(&pipeline).await, [&["CAUSE"][..], &["MENTION"; 7]].concat());
}

#[testkit::test(Market)]
async fn news_that_commits_while_its_trigger_is_found_and_explained_is_not_missed(db: PgPool) {
    let (pipeline, pause) = (Pipeline::new(db), Arc::new(Pause::default()));
    pipeline.publish("cause", "Apple raises its guidance", at(25)).await;
    let slow = pipeline.probed(Probe::Pause(Arc::clone(&pause)));

    tokio::join!(slow.deliver_all("news"), async {
        pause.reached.notified().await;
        trigger(&pipeline, FLAT).await;
        let mut explain = Box::pin(pipeline.deliver_all("explain"));
        tokio::select! {
            () = &mut explain => panic!("it did not wait for the news"),
            () = pipeline.until_somebody_waits_for_a_lock() => pause.resume.notify_one(),
        }
        explain.await;
    });

    assert_eq!(roles(&pipeline).await, ["CAUSE"]);
}

#[testkit::test(Market)]
async fn running_explain_job_locks_no_window(db: PgPool) {
    let (pipeline, pause) = (Pipeline::new(db), Arc::new(Pause::default()));
    trigger(&pipeline, FLAT).await;
    let slow = pipeline.probed(Probe::Pause(Arc::clone(&pause)));

    tokio::join!(slow.deliver_all("explain"), async {
        pause.reached.notified().await;
        let free = pipeline
            .rows("select to_jsonb(generation) from tailcar_outbox.collection_window for update skip locked")
            .await;
        assert_eq!(free.len(), 2);
        pause.resume.notify_one();
    });
}

#[testkit::test(Market)]
async fn trigger_of_an_earlier_release_gets_the_same_explanation(db: PgPool) {
    let pipeline = Pipeline::new(db);
    let mut found = Vec::new();
    for change in ["", "update price_trigger set context = null, context_revision = null"] {
        pipeline.clear().await;
        trigger(&pipeline, [("AMD", "101.6"), ("INTC", "101.5"), ("TSLA", "99.5")]).await;
        sqlx::raw_sql(change).execute(&pipeline.db).await.unwrap();
        pipeline.settle().await;
        found.push(pipeline.rows(EXPLANATION).await[0]["evidence"].take());
    }
    assert_eq!(found[0][1]["observed"], 3, "the evidence has the other symbols");
    assert_eq!(found[0], found[1]);
}

#[testkit::test(Market)]
async fn finding_that_a_model_quoted_has_the_tone_of_its_companys_clause(db: PgPool) {
    let pipeline = Pipeline::new(db);
    pipeline.publish("1", "Apple cuts its forecast, again, while Intel raises its outlook", at(25)).await;
    pipeline.settle().await;
    sqlx::query("update news_finding set matched = 'cuts its forecast, again'")
        .execute(&pipeline.db)
        .await
        .unwrap();
    trigger(&pipeline, FLAT).await;
    pipeline.settle().await;

    assert_eq!(roles(&pipeline).await, ["CONTRARY"]);
}

#[testkit::test(Market)]
async fn item_that_is_tagged_only_with_other_companies_is_no_cause(db: PgPool) {
    let pipeline = Pipeline::new(db);
    trigger(&pipeline, FLAT).await;
    for (title, tags, role) in [
        ("Apple raises its guidance", &["APLE"][..], "MENTION"),
        ("Apple jumps after an upgrade", &["APLE", "AMD"], "MENTION"),
        ("Apple soars after an upgrade", &["APLE", "NASDAQ:AAPL"], "CAUSE"),
    ] {
        pipeline.publish_tagged("edited", title, at(25), tags).await;
        pipeline.settle().await;
        assert_eq!(roles(&pipeline).await, [role], "{title}");
    }
}

#[testkit::test(Market)]
async fn benchmark_stands_for_the_market_whatever_the_list_does(db: PgPool) {
    let mut pipeline = Pipeline::new(db);
    pipeline.config.datasets[0].triggers.group_market_moves = true;
    pipeline.config.datasets[0].benchmark = Some("MSFT".to_owned());
    let list = |close| ["AAPL", "AMD", "INTC", "TSLA"].map(|symbol| (symbol, close));
    let verdicts = "select to_jsonb(concat_ws(' ', symbol, verdict, move::real)) from explanation
                      natural join price_trigger where symbol in ('*', 'AAPL', 'MSFT')";
    pipeline.collect(0, &[&list("100")[..], &[("MSFT", "100")]].concat()).await;

    for (benchmark, verdict, card) in [
        (&[][..], "AAPL NO_CAUSE_FOUND 0.02", "MSFT has no prices"),
        (&[("MSFT", "100.1")], "AAPL NO_CAUSE_FOUND 0.02", "Market: MSFT"),
        (&[("MSFT", "101.5")], "* MARKET_MOVE 0.015", "Market (MSFT)"),
    ] {
        pipeline.collect(30, &[&list("102"), benchmark].concat()).await;
        pipeline.settle().await;
        assert_eq!(pipeline.rows(verdicts).await, [verdict]);
        assert!(get(&pipeline, "/").await.1.contains(card), "{card}");
    }
}

#[testkit::test(Market)]
async fn card_without_a_cause_has_three_other_headlines(db: PgPool) {
    let pipeline = Pipeline::new(db);
    for item in ["1", "2", "3", "4"] {
        pipeline.publish(item, &format!("Is $AAPL a buy, part {item}?"), at(20)).await;
    }
    trigger(&pipeline, FLAT).await;
    pipeline.settle().await;

    let (_, page) = get(&pipeline, "/").await;

    let folded = page.split_once("<details><summary><small>Other headlines").unwrap().1;
    assert_eq!(["a buy, part", " · wire.example · wire"].map(|text| folded.matches(text).count()), [3, 3]);
}

#[testkit::test(Market)]
async fn filing_in_a_companys_own_feed_is_a_cause(db: PgPool) {
    let title = "8-K - Current report: Bankruptcy or Receivership";
    let pipeline = Pipeline::new(db);
    pipeline.publish_tagged("filing", title, at(20), &["AAPL"]).await;
    pipeline.collect(0, &[("AAPL", "100")]).await;
    pipeline.collect(30, &[("AAPL", "98")]).await;

    pipeline.settle().await;

    assert_eq!(crate::choice::causes(&pipeline).await, [title]);
}

#[testkit::test(Market)]
async fn headline_of_unknown_time_is_no_cause_and_is_shown_without_a_time(db: PgPool) {
    let pipeline = Pipeline::new(db.clone());
    pipeline.publish("1", "Apple falls after it cuts its guidance", at(20)).await;
    sqlx::query("update news_revision set has_time = false").execute(&db).await.unwrap();
    for (minute, close) in [(0, "100"), (30, "98")] {
        pipeline.collect(minute, &[("AAPL", close)]).await;
    }

    pipeline.settle().await;

    assert_eq!(pipeline.rows("select to_jsonb(verdict) from explanation").await, ["NO_CAUSE_FOUND"]);
    let body = pipeline.rows("select to_jsonb(body) from explanation").await[0].to_string();
    assert!(body.contains("(wire, time unknown, "), "{body}");
    assert!(crate::pages::get(&pipeline, "/").await.1.contains("time unknown"));
}
