//! A model chooses the cause: what it is shown, how often it is asked, and what stands without its answer.

use std::assert_matches;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use chrono::Utc;
use intraday::config::Config;
use intraday::config::location::BUNDLED;
use intraday::explain::relevance::Period;
use intraday::model::Model;
use serde_json::{Value, json};
use sqlx::PgPool;
use testkit::model::{Reaction, ScriptedModel};

use crate::notify::{found_after, sent};
use crate::pages::get;
use crate::pipeline::{DESTINATIONS, Pipeline, at};

const OWN: &str = "Apple raises its guidance";
const SECTOR: &str = "Tariffs on phones are lifted, to the relief of tech stocks";

pub fn choosing(mut pipeline: Pipeline, model: &ScriptedModel, entries: &str) -> Pipeline {
    let others = BUNDLED.split_once("[model]").unwrap().0;
    let text = format!("{others}[model]\nid = 'large'\nchooses_causes = true\nreads_news = false\n{entries}");
    let settings = Config::load(&text).unwrap().model.unwrap();
    pipeline.model = Some(Model::new(&settings, &model.aws(), pipeline.db.clone(), Duration::from_mins(1)));
    pipeline.config.model = Some(settings);
    pipeline
}

/// A model whose answer follows from the headlines that it is shown.
pub fn judge(choose: fn(&[String]) -> usize) -> Arc<OnceLock<ScriptedModel>> {
    let model = Arc::new(OnceLock::<ScriptedModel>::new());
    let own = Arc::clone(&model);
    model.get_or_init(|| {
        ScriptedModel::new(move |number| {
            let titles = &shown(own.wait())[number];
            let chosen = choose(titles);
            picks(chosen, chosen.checked_sub(1).map_or("", |index| &titles[index]))
        })
    });
    model
}

fn picks(number: usize, first_words: &str) -> Reaction {
    Reaction::Says(json!({"first_words": first_words, "cause": number}).to_string())
}

/// The headlines of each question.
fn shown(model: &ScriptedModel) -> Vec<Vec<String>> {
    let titles = |request: &Value| {
        let lines = request["messages"][0]["content"][0]["text"].as_str().unwrap().lines();
        let numbered = lines.filter(|line| line.starts_with(|c: char| c.is_ascii_digit()));
        numbered.map(|line| line.splitn(3, ' ').last().unwrap().to_owned()).collect()
    };
    crate::model::requests(model).iter().map(titles).collect()
}

/// The causes, and the model if one has decided.
pub async fn causes(pipeline: &Pipeline) -> Vec<Value> {
    let causes = "select coalesce(piece -> 'title', piece -> 'model') from explanation, jsonb_array_elements(evidence) as piece
                   where piece ->> 'role' = 'CAUSE' or piece ->> 'kind' = 'CHOICE'";
    pipeline.rows(causes).await
}

/// A new move, and a headline that the rules take for its cause.
async fn moved(db: &PgPool, model: &ScriptedModel, entries: &str) -> Pipeline {
    let mut pipeline = choosing(Pipeline::new(db.clone()), model, entries);
    pipeline.publish("own", OWN, at(20)).await;
    found_after(&mut pipeline, 1).await;
    pipeline
}

#[testkit::test(Market)]
async fn one_call_chooses_among_the_headlines_of_company_sector_and_market(db: PgPool) {
    let model = ScriptedModel::new(|_| picks(2, SECTOR));
    let pipeline = moved(&db, &model, "").await;
    pipeline.publish("sector", SECTOR, at(21)).await;
    pipeline.publish("copy", &format!("{SECTOR} - Wire"), at(22)).await;
    pipeline.publish_tagged("tagged", "Apple Looks Ahead", at(23), &["APLE"]).await;
    pipeline.publish("other", "Tesla recalls a pineapple", at(24)).await;

    pipeline.settle().await;

    assert_eq!(shown(&model), [[OWN, SECTOR, "Apple Looks Ahead"]]);
    assert_eq!(causes(&pipeline).await, [SECTOR, "large"]);
    assert!(get(&pipeline, "/").await.1.contains("chosen by <span title=\"large\">the model"));
    assert_matches!(&sent(&pipeline).await[..], [_, cause] if cause.to_string().contains(SECTOR));
}

#[testkit::test(Market)]
async fn none_overrules_only_the_causes_that_the_model_has_seen(db: PgPool) {
    let model = ScriptedModel::new(|_| picks(0, ""));
    let pipeline = moved(&db, &model, "calls_per_move = 1").await;
    let report = "Apple jumps after an upgrade";
    pipeline.settle().await;

    for (title, expected) in [(SECTOR, &["large"][..]), (report, &[report, OWN])] {
        pipeline.publish(title, title, at(25)).await;
        pipeline.settle().await;
        assert_eq!(causes(&pipeline).await, expected);
    }
    assert_eq!(model.asked().len(), 1);
}

#[testkit::test(Market)]
async fn trigger_that_was_withdrawn_during_its_round_is_asked_about_when_it_is_back(db: PgPool) {
    let model = ScriptedModel::new(|_| picks(1, OWN));
    let pipeline = moved(&db, &model, "calls_per_move = 1").await;
    pipeline.deliver_all("news").await;
    pipeline.deliver_all("explain").await;

    for close in ["100", "102"] {
        pipeline.collect(30, &[("AAPL", close)]).await;
        pipeline.settle().await;
    }

    assert_eq!(causes(&pipeline).await, [OWN, "large"]);
}

#[testkit::test(Market)]
async fn rules_cause_of_a_live_move_is_told_after_the_first_call_that_fails(db: PgPool) {
    let model = ScriptedModel::new(|_| Reaction::Fails(500));
    let mut pipeline = moved(&db, &model, "").await;
    // So the session's news are not in yet.
    pipeline.config.datasets[0].news[0].pace.interval = Utc::now() - at(0);
    pipeline.deliver_all("news").await;

    for _ in 0..3 {
        pipeline.deliver_all("explain").await;
    }

    assert!(sent(&pipeline).await[1].to_string().contains(OWN));
    assert_eq!(model.asked().len(), 1);
}

#[testkit::test(Market)]
async fn number_that_does_not_fit_its_words_leaves_the_rules_cause(db: PgPool) {
    for (number, words) in [(2, OWN), (2, ""), (0, OWN)] {
        let model = ScriptedModel::new(move |_| picks(number, words));
        let pipeline = moved(&db, &model, "").await;
        pipeline.publish("sector", SECTOR, at(21)).await;

        pipeline.settle().await;

        assert_eq!((causes(&pipeline).await, model.asked().len()), (vec![json!(OWN)], 1));
        pipeline.clear().await;
    }
}

#[testkit::test(Market)]
async fn words_must_tell_apart_the_headlines_that_differ_in_their_first_six(db: PgPool) {
    const TALK: &str = "Apple raises its voice at a fair in May";
    for (words, expected) in [("Apple raises its", &[OWN][..]), ("Apple raises its voice", &[TALK, "large"])]
    {
        let model = ScriptedModel::new(move |_| picks(2, words));
        let pipeline = moved(&db, &model, "").await;
        pipeline.publish("talk", TALK, at(21)).await;
        pipeline.publish("again", "Apple raises its voice at a show", at(22)).await;

        pipeline.settle().await;

        assert_eq!(causes(&pipeline).await, expected);
        pipeline.clear().await;
    }
}

#[testkit::test(Market)]
async fn question_and_notice_of_a_rebound_have_the_change_since_the_close(db: PgPool) {
    let model = ScriptedModel::new(|_| picks(0, ""));
    Pipeline::new(db.clone()).collect(389 - 24 * 60, &[("AAPL", "136")]).await;
    let pipeline = moved(&db, &model, "").await;

    pipeline.settle().await;

    assert!(model.asked()[0].contains(r#"since_previous_close\":\"-25 %"#));
    assert_eq!(
        sent(&pipeline).await,
        ["AAPL rose 2 % within 30 minutes, to 102 at 10:00 EDT (-25 % since the previous close). \
          Newest headline with an event: \"Apple raises its guidance\" https://wire.example/own"]
    );
}

#[testkit::test(Market)]
async fn digest_of_a_question_is_the_one_that_earlier_releases_stored(db: PgPool) {
    let pipeline = moved(&db, &ScriptedModel::new(|_| picks(1, OWN)), "").await;

    pipeline.settle().await;

    let released = json!({
        "move": {"of": {"symbol": "AAPL", "names": ["Apple", "Apple Inc"]}, "what": "rose 2 % within 30 minutes",
                 "time": "Wed 2018-04-04 10:00", "market_meanwhile": null},
        "headlines": [{"number": 1, "time": "Wed 2018-04-04 09:50", "title": OWN}],
    });
    let stored = pipeline.rows("select choice #> '{answer, question}' from price_trigger").await;
    assert_eq!(stored, [tailcar::job::identity::sha256_hex(released.to_string().as_bytes())]);
}

mod long {
    use super::*;

    /// Reads a headline, lets a minute pass, and runs the jobs that are due within five more.
    async fn read_and_wait(pipeline: &Pipeline, title: &str, minute: i64) {
        let soon = "update tailcar_outbox.outbox set enqueued_at = now(), next_attempt_at = now()
                     where enqueued_at < now() + interval '5 min'";
        pipeline.publish(title, title, at(minute)).await;
        pipeline.deliver("news", &pipeline.waiting("news").await).await;
        pipeline.pass_time().await;
        for _ in 0..3 {
            sqlx::query(soon).execute(&pipeline.db).await.unwrap();
            pipeline.deliver("explain", &pipeline.waiting("explain").await).await;
        }
    }

    #[testkit::test(Market)]
    async fn cause_in_the_afternoon_is_told_within_minutes_after_a_day_of_chatter(db: PgPool) {
        const CAUSE: &str = "A tailwind for Apple from Delhi";
        let model =
            judge(|titles| titles.iter().position(|title| title == CAUSE).map_or(0, |index| index + 1));
        let mut pipeline = choosing(Pipeline::new(db), model.wait(), "");
        // So the session's news are not in yet.
        pipeline.config.datasets[0].news[0].pace.interval = Utc::now() - at(0);
        found_after(&mut pipeline, 1).await;

        for (chatter, minutes) in
            [("Five stocks to watch", 40..44), ("Is $AAPL a buy", 44..48), ("Is $AAPL a buy", 220..221)]
        {
            for minute in minutes {
                read_and_wait(&pipeline, &format!("{chatter}, part {minute}"), minute).await;
            }
        }
        read_and_wait(&pipeline, CAUSE, 320).await;

        let sent = sent(&pipeline).await;
        assert!(sent.iter().any(|notice| notice.to_string().contains(CAUSE)), "{sent:?}");
        assert_eq!(model.wait().asked().len(), 5, "the sixth call is for after the close");
    }

    #[testkit::test(Market)]
    async fn last_call_before_the_close_waits_for_the_last_quarter(db: PgPool) {
        let pipeline = choosing(Pipeline::new(db), judge(|_| 0).wait(), "");
        let now = (Utc::now() - at(0)).num_minutes();
        pipeline.collect(now - 30, &[("AAPL", "100")]).await;
        pipeline.collect(now, &[("AAPL", "102")]).await;
        pipeline.deliver_all("price").await;
        let four_calls = r#"update price_trigger set choice = '{"ended": 4, "calls": 4}'"#;
        sqlx::query(four_calls).execute(&pipeline.db).await.unwrap();
        let span = Period::around(&pipeline.config.datasets[0], at(now)).published.end - at(now);
        pipeline.publish("chatter", "Is $AAPL a buy", at(now) + span / 2).await;

        for destination in ["news", "explain"] {
            pipeline.deliver_all(destination).await;
        }

        let due =
            sqlx::query_scalar("select min(enqueued_at) from tailcar_outbox.jobs where job_type = 'choose'");
        assert_eq!(due.fetch_one(&pipeline.db).await.ok(), Some(at(now) + span * 3 / 4));
    }

    #[testkit::test(Market)]
    async fn catch_up_that_pauses_each_minute_does_not_use_up_the_calls(db: PgPool) {
        let model = judge(|_| 1);
        let mut pipeline = choosing(Pipeline::new(db), model.wait(), "calls_per_move = 3");
        found_after(&mut pipeline, 1).await;

        for minute in (0..6).rev() {
            read_and_wait(&pipeline, &format!("{SECTOR}, part {minute}"), minute).await;
        }
        pipeline.settle().await;

        assert_eq!(shown(model.wait()).iter().map(Vec::len).collect::<Vec<_>>(), [1, 6]);
    }

    #[testkit::test(Market)]
    async fn unusable_answer_outage_or_used_up_budget_leaves_the_rules_result(db: PgPool) {
        let prose: fn(usize) -> Reaction = |_| Reaction::Says("Apple was bought.".to_owned());
        for (script, entries, requests) in [
            (prose, "", 1),
            (|_| picks(2, OWN), "", 1),
            (|_| picks(0, "The headline must itself name a reason"), "", 1),
            (|_| Reaction::Fails(500), "calls_per_move = 1", 8),
            (|_| picks(0, ""), "texts_per_day = 0", 0),
        ] {
            let model = ScriptedModel::new(script);
            let pipeline = moved(&db, &model, entries).await;

            pipeline.settle().await;

            assert_eq!((causes(&pipeline).await, model.asked().len()), (vec![json!(OWN)], requests));
            assert!(get(&pipeline, "/").await.1.contains("chosen by the rules"));
            assert!(sent(&pipeline).await[1].to_string().contains(OWN));
            pipeline.clear().await;
        }
    }

    #[testkit::test(Market)]
    async fn news_of_the_sector_is_asked_about_ever_later_and_then_after_the_close(db: PgPool) {
        let model = judge(<[String]>::len);
        let pipeline = choosing(Pipeline::new(db), model.wait(), "calls_per_move = 7");
        let now = (Utc::now() - at(0)).num_minutes();
        pipeline.collect(now - 30, &[("AAPL", "100")]).await;
        pipeline.collect(now, &[("AAPL", "102")]).await;
        // A period lasts for at least half an hour after its move.
        let wait = "select to_jsonb(least(round(extract(epoch from enqueued_at - now()) / 60), 30)::int)
                      from tailcar_outbox.jobs where finished_at is null";
        let pass = "update tailcar_outbox.outbox set enqueued_at = now(), next_attempt_at = now()";

        for (number, minutes) in (0..).zip([0, 10, 20, 30]) {
            let title = format!("{SECTOR}, part {number}");
            pipeline.publish(&title, &title, at(now - 9 + number)).await;
            for destination in DESTINATIONS {
                pipeline.deliver_all(destination).await;
            }
            assert_eq!(pipeline.rows(wait).await, [minutes]);
            assert_eq!(
                causes(&pipeline).await.is_empty(),
                number == 0,
                "the earlier choice stands meanwhile"
            );

            sqlx::query(pass).execute(&pipeline.db).await.unwrap();
            pipeline.settle().await;
            assert_eq!(causes(&pipeline).await, [&title, "large"]);
        }
    }

    #[testkit::test(Market)]
    async fn chatter_about_the_company_crowds_out_neither_the_sector_nor_the_rules_cause(db: PgPool) {
        let model = ScriptedModel::new(|_| picks(0, ""));
        let mut pipeline = choosing(Pipeline::new(db), &model, "");
        let chatter = (0..125).map(|number| (format!("Is $AAPL a buy, part {number}?"), 30));
        for (title, minute) in chatter.chain([(OWN.to_owned(), -600), (SECTOR.to_owned(), -500)]) {
            pipeline.publish(&title, &title, at(minute)).await;
        }
        pipeline.settle().await;
        found_after(&mut pipeline, 1).await;

        pipeline.settle().await;

        let shown = shown(&model).concat();
        assert_eq!((shown.len(), &*shown[0], &*shown[1]), (120, OWN, SECTOR));
    }

    #[testkit::test(Market)]
    async fn reading_leaves_half_of_the_days_budget_to_the_last_calls(db: PgPool) {
        let model = ScriptedModel::new(|_| picks(1, OWN));
        let mut pipeline = moved(&db, &model, "texts_per_day = 2").await;
        let settings = pipeline.config.model.as_mut().unwrap();
        settings.reads_news = true;
        pipeline.model = Some(Model::new(settings, &model.aws(), db, Duration::from_mins(1)));
        pipeline.publish("other", "Tesla recalls a car", at(24)).await;

        pipeline.settle().await;

        assert_eq!(causes(&pipeline).await, [OWN, "large"]);
    }
}
