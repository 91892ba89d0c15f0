//! SQL checks a schedule and Rust evaluates it, so the evaluator has to read whatever SQL accepts.

use std::assert_matches;

use fastrand::Rng;
use tailcar::periodic::Schedule;
use tailcar::zone::Zone;

use super::fixtures::*;

const CASES: usize = 6_000;

/// A part of a list in field number `field`: mostly a valid one, or one at the edge of being valid.
fn part(random: &mut Rng, field: usize) -> String {
    let (lowest, highest) = [(0, 59), (0, 23), (1, 31), (1, 12), (0, 7)][field];
    let mut value = || match (random.u8(..20), field) {
        (0, _) => random
            .choice(["", "L", "?", "1W", "5#2", "+1", "007", "60", "99999", "JAN", "SUN", "ſun", "٣"])
            .unwrap()
            .to_owned(),
        (1..8, 2) => random.u8(29..=32).to_string(),
        (1..8, 3) => random.choice(["FEB", "feb", "Apr", "JUL", "DEC", "2"]).unwrap().to_owned(),
        (1..8, 4) => random.choice(["SUN", "sun", "Mon", "WED", "SAT"]).unwrap().to_owned(),
        _ => random.u8(lowest..=highest).to_string(),
    };
    let (first, last) = (value(), value());
    let step = random.u8(0..=highest + 2);
    match random.u8(..20) {
        0 => format!("{first}/{step}"),
        1..4 => format!("{first}-{last}"),
        4..6 => format!("{first}-{last}/{step}"),
        6..8 => format!("*/{step}"),
        8..12 => "*".to_owned(),
        _ => first,
    }
}

fn expression(random: &mut Rng) -> String {
    let field = |field| {
        let parts = random.choice([0, 0, 1, 1, 1, 2]).unwrap();
        let list: Vec<_> = (0..parts).map(|_| part(random, field)).collect();
        if parts == 0 { "*".to_owned() } else { list.join(",") }
    };
    (0..5).map(field).collect::<Vec<_>>().join(" ")
}

async fn errors(db: &PgPool, expressions: &[String]) -> Vec<Option<String>> {
    sqlx::query_scalar("select tailcar_cron_error(unnest($1))").bind(expressions).fetch_all(db).await.unwrap()
}

#[testkit::test(OwnSchema)]
async fn evaluator_reads_each_expression_that_sql_accepts_and_finds_its_next_tick(db: PgPool) {
    let seed = std::env::var("SEED").map_or(136, |seed| seed.parse().unwrap());
    let mut random = Rng::with_seed(seed);
    let expressions: Vec<_> = (0..CASES).map(|_| expression(&mut random)).collect();

    let errors = errors(&db, &expressions).await;

    let accepted: Vec<_> = expressions.iter().zip(&errors).filter(|(_, error)| error.is_none()).collect();
    assert!((CASES / 5..CASES * 4 / 5).contains(&accepted.len()), "{} were accepted", accepted.len());
    let zones: Vec<_> = Zone::all().collect();
    for (cron, _) in accepted {
        let zone = random.choice(&zones).unwrap().name();
        let next = Schedule::in_zone(cron, zone).map(|schedule| schedule.next_after(Utc::now()));
        assert_matches!(next, Ok(Some(_)), "{cron} in {zone} with SEED={seed}: {next:?}");
    }
}

#[testkit::test(OwnSchema)]
async fn sql_and_the_evaluator_know_the_same_time_zones(db: PgPool) {
    let known: Vec<_> = Zone::all().map(Zone::name).collect();

    assert_eq!(texts(&db, "select unnest(tailcar_zones())").await, known);
}

#[testkit::test(OwnSchema)]
async fn usual_expressions_are_accepted_and_a_bad_one_is_rejected_with_the_part_that_is_wrong(db: PgPool) {
    let long = format!("{}0 * * * *", "0,".repeat(250));
    let cases = [
        ("0 9 * * MON", ""),
        ("*/15 8-18/2 1,15 jan-JUN sat-sun", ""),
        ("00 09 29 2 *", ""),
        ("0 0 31 2 7", ""),
        ("0 0 31 2-4 *", ""),
        ("0 0 31 2-6/2 *", "no date matches this schedule, since none of its months has 31 days"),
        ("0 0 30,31 FEB *", "no date matches"),
        ("0 24 * * *", "invalid hour \"24\": use numbers from 0 to 23, lists"),
        ("0 9 * * Monday", "invalid day of the week \"Monday\": use numbers from 0 to 7, names such as MON,"),
        ("0 9 L * *", "invalid day of the month"),
        ("0 23-6 * * *", "invalid hour \"23-6\": a range must begin with its lower value"),
        ("*/90 * * * *", "invalid minute \"*/90\": a step must be from 1 to 60"),
        ("*/0 * * * *", "invalid minute \"*/0\": a step must"),
        ("5/10 * * * *", "invalid minute \"5/10\": a step needs a range, such as 5-59/10"),
        ("0 0 *,5 * MON", "invalid day of the month \"*,5\": * cannot be part of a list"),
        ("0 0 9 * * *", "expected five fields: minute, hour, day of the month, month, day of the week"),
        ("CRON_TZ=UTC 0 9 * * *", "expected five fields"),
        ("@daily", "expected five fields"),
        ("", "expected five fields"),
        (&long, "a cron expression cannot be longer than 500 characters"),
    ];

    let errors = errors(&db, &cases.map(|(cron, _)| cron.to_owned())).await;

    for ((cron, expected), error) in cases.into_iter().zip(errors) {
        assert!(
            error
                .as_ref()
                .map_or(expected.is_empty(), |error| !expected.is_empty() && error.starts_with(expected)),
            "{cron}: {error:?}"
        );
    }
}
