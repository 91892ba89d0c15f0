//! Generated days, each with healthy oddities and with no fault, one or two. The verdict has to hold on all of them.
//!
//! Each [`Story`] happens to a type of its own, so the test knows what it has caused and which types are innocent. Jobs change
//! through the functions that consumers call, and time passes by moving timestamps. Healthy jobs start and finish while the
//! verdict is read.

mod outbox;
mod stories;

use serde_json::Value;
use sqlx::PgPool;

use self::outbox::{Day, Host};
use self::stories::{FAULTS, ODDITIES, Story, Told};
use super::read;

fn text(problem: &Value) -> String {
    format!("{} | {}", problem["summary"].as_str().unwrap(), problem["advice"].as_str().unwrap())
}

async fn check_day(db: &PgPool, seed: u64) {
    let mut random = fastrand::Rng::with_seed(seed);
    let host = if random.bool() { Host::Workers } else { Host::Stack };
    // The first fault goes round, so that a few days have them all.
    let first = FAULTS[usize::try_from(seed).unwrap() % FAULTS.len()];
    let faults = [first, *random.choice(&FAULTS).unwrap()];
    let faults = &faults[..*random.choice(&[0, 1, 1, 2, 2]).unwrap()];
    let mut stories: Vec<Story> =
        random.choose_multiple(ODDITIES, 3).into_iter().chain(faults.iter().copied()).collect();
    random.shuffle(&mut stories);

    let mut day = Day::begin(db, host, random).await;
    let mut told = Vec::new();
    for (number, story) in stories.iter().enumerate() {
        told.push(story.tell(&mut day, number).await);
    }
    let problems = day.beside_traffic(read(db, "/v1/pipeline")).await["problems"].take();
    let problems = problems.as_array().unwrap();
    let context =
        format!("day {seed}, {host:?}, {stories:?}: {:#?}", problems.iter().map(text).collect::<Vec<_>>());

    for each in &told {
        assert_verdict_on(each, problems, &context);
    }
    for problem in problems {
        let here: Vec<_> = told.iter().filter(|each| problem["destination"] == *each.destination).collect();
        assert!(here.iter().any(|each| each.is_fault()), "a problem has no cause on {context}");
        assert_harmless(&text(problem), &here, &context);
    }
    for job_id in day.some_unfinished_jobs().await {
        let reason = read(db, &format!("/v1/pipeline/jobs/{job_id}")).await["reason"].take();
        assert!(text(&reason).starts_with("It "), "{reason} on {context}");
    }
    day.end().await;
}

fn assert_verdict_on(told: &Told, problems: &[Value], context: &str) {
    let mut texts = problems.iter().filter(|problem| problem["destination"] == *told.destination).map(text);
    if told.is_fault() {
        let names_cause = |text: String| told.names.iter().all(|words| text.contains(words));
        assert!(texts.any(names_cause), "no problem has {:?} on {context}", told.names);
    } else {
        assert!(!texts.any(|text| text.contains(&told.job_type)), "{} is blamed on {context}", told.job_type);
    }
}

/// `here` are the stories in the problem's destination.
fn assert_harmless(text: &str, here: &[&Told], context: &str) {
    let has = |story: Story| here.iter().any(|each| each.story == story);
    let is_ordered = here[0].destination == "ordered";
    let asks_for_capacity =
        ["add workers", "concurrency", "Concurrency"].iter().any(|words| text.contains(words));
    assert!(!asks_for_capacity || has(Story::WaitsBehindCampaign), "no slot is lacking on {context}");
    assert!(!text.contains("pause the destination"), "a pause would stop good jobs on {context}");
    assert!(!(is_ordered && text.contains("raise the limit")), "that gives up the order on {context}");
    let lets_others_pass = is_ordered && text.contains("blocks the group");
    assert!(
        !lets_others_pass || text.contains("would break the group's ordering"),
        "the order is not mentioned on {context}"
    );
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn verdict_names_each_fault_of_a_day_blames_no_innocent_type_and_advises_no_harm(db: PgPool) {
        let days = std::env::var("DAYS").map_or(28, |days| days.parse().unwrap());
        for seed in 0..days {
            check_day(&db, seed).await;
        }
    }
}
