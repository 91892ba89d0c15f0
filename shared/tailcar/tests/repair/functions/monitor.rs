//! The monitor reports jobs that no destination's own alarm covers.

use std::collections::BTreeMap;

use serde_json::Value;
use sqlx::PgPool;
use tailcar::monitor::Gauges;

use super::{execute, job, move_to};

async fn jobs_of_unknown_destinations(db: &PgPool) -> Value {
    let gauges = Gauges::read(db, vec!["news".to_owned()], BTreeMap::new()).await.unwrap();
    let lines = gauges.lines().into_iter().map(|line| line.render("test"));
    let mut found = lines.filter(|line| line.get("UnknownDestinationJobs").is_some());
    found.next().unwrap()["UnknownDestinationJobs"].take()
}

#[testkit::test(OwnSchema)]
async fn waiting_and_dead_jobs_of_a_destination_that_nobody_configured_are_counted(db: PgPool) {
    job(&db, "known").await;
    assert_eq!(jobs_of_unknown_destinations(&db).await, 0);

    move_to(&db, "elsewhere", &job(&db, "waiting").await).await;
    let dead = job(&db, "dead").await;
    move_to(&db, "elsewhere", &dead).await;
    let dies = "select tailcar_record_death(outbox, 'DLQ', null) from outbox where job_id = $1";
    execute(&db, dies, &dead).await;

    assert_eq!(jobs_of_unknown_destinations(&db).await, 2);
}

#[testkit::test(OwnSchema)]
async fn each_dead_job_counts_for_the_alarm_of_one_destination_and_every_alarm_gets_a_number(db: PgPool) {
    let dead = "select tailcar_enqueue_job(name) from unnest('{news, misspelt, removed}'::text[]) as name;
                select tailcar_record_death(outbox, 'DLQ', null) from outbox";
    sqlx::raw_sql(dead).execute(&db).await.unwrap();

    let gauges =
        Gauges::read(&db, vec!["news".to_owned(), "price".to_owned()], BTreeMap::new()).await.unwrap();

    let lines = gauges.lines().into_iter().map(|line| line.render("test"));
    let own = lines.filter(|line| line["_aws"]["CloudWatchMetrics"][0]["Dimensions"][0][1] == "Destination");
    let counts: Vec<_> = own.map(|line| format!("{} {}", line["Destination"], line["DeadJobs"])).collect();
    assert_eq!(counts, [r#""news" 1"#, r#""price" 0"#, r#""(other)" 2"#]);
}
