//! What a job knows about itself.

use chrono::{DateTime, TimeDelta, Utc};
use sqlx::PgConnection;
use tailcar::periodic::{PeriodicJobs, Schedule};
use tailcar::transaction;

use super::*;

in_each_host!(
    job_knows_its_key_and_its_group,
    periodic_job_knows_its_tick_after_an_outage_and_after_a_redrive
);

#[derive(Serialize, Deserialize)]
struct Report {
    of: DateTime<Utc>,
}

impl Payload for Report {
    const TYPE: JobType = JobType::new("report");
}

async fn job_knows_its_key_and_its_group(db: PgPool, host: Host) {
    execute(&db, "create table seen (text text)").await;
    enqueue(&db, Call {}).await;
    enqueue(&db, Call {}.key("cron:é").group("acme")).await;
    let note = transaction(async |tx: &mut PgConnection, job: Job<Call>| {
        let seen = format!("{:?} {:?} {:?}", job.key(), job.group(), job.tick());
        sqlx::query("insert into seen values ($1)").bind(seen).execute(tx).await.map(drop)
    });

    host.during(&db, note, until_true(&db, ALL_DONE)).await;

    let seen = text(&db, "select string_agg(text, ', ' order by text) from seen").await;
    assert_eq!(seen, r#"None None None, Some("cron:é") Some("acme") None"#);
}

async fn periodic_job_knows_its_tick_after_an_outage_and_after_a_redrive(db: PgPool, host: Host) {
    let mut periodic = PeriodicJobs::default();
    for schedule in ["* * * * *", "CRON_TZ=Asia/Kolkata * * * * *"] {
        periodic.add(schedule.parse::<Schedule>().unwrap(), |tick| Report { of: tick.to_utc() });
    }
    let outage = "insert into tailcar_schedule
                  values ('report', now() - interval '3 min', array['CRON_TZ=UTC * * * * *', 'CRON_TZ=Asia/Kolkata * * * * *'])";
    execute(&db, outage).await;
    periodic.enqueue(&db, TimeDelta::zero()).await.unwrap();
    let ids: Vec<String> = sqlx::query_scalar("select job_id from job").fetch_all(&db).await.unwrap();
    assert!(ids.len() >= 6, "{ids:?}");
    let compare = tailcar::external(async |job: Job<Report>| {
        Err(Failure::permanent(
            if job.tick() == Some(job.payload.of) { "RIGHT" } else { "WRONG" },
            "compared",
        ))
    });
    let verdict = async || {
        until_true(&db, "select bool_and(status = 'DEAD') from jobs").await;
        text(&db, "select distinct dead_reason from jobs").await
    };

    host.during(&db, compare, async {
        assert_eq!(verdict().await, "RIGHT");
        for id in ids {
            Box::pin(testkit::jobs::redrive(&db, &id.try_into().unwrap())).await;
        }
        assert_eq!(verdict().await, "RIGHT");
    })
    .await;
}
