//! The jobs with which `make smoke` tries a deployed stack.

use serde_json::json;
use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use tailcar::JobId;
use tailcar::job::JobStatus;
use tailcar::repair::operator;
use testkit::inbox::body;
use testkit::jobs::{DESTINATION, state_of};

use crate::consumer::script::Bench;

mod needs_session {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn connection_limit_is_the_tightest_one_and_counts_only_other_applications(db: PgPool) {
        let options = testkit::pools::login(&db, "operator").await;
        let operator_db = tailcar::database::pool::lazy(options.application_name("tailcar"), 1);
        let size = json!({ "action": "size_smoke", "shares_login": false });
        let of_server = operator::answer(&operator_db, &size).await.unwrap();
        let limit =
            "do $$ begin execute format('alter database %I connection limit 9', current_database()); end $$";
        sqlx::raw_sql(limit).execute(&db).await.unwrap();

        let of_database = operator::answer(&operator_db, &size).await.unwrap();

        let here = "select count(*) from pg_stat_activity where datname = current_database() and usename = current_user";
        assert_eq!(
            of_database,
            json!({ "allowed": 9, "used_by_others": testkit::number::whole(&db, here).await })
        );
        assert!(of_server["allowed"].as_i64() > Some(9), "{of_server}");
    }

    #[testkit::test(OwnSchema, medium)]
    async fn smoke_jobs_succeed_without_the_handler_and_are_removed_without_a_trace(db: PgPool) {
        let options = testkit::pools::login(&db, "operator").await;
        let operator_db = PgPoolOptions::new().max_connections(1).connect_with(options).await.unwrap();
        let start = json!({ "action": "start_smoke", "run": "a", "destinations": [DESTINATION, "other"],
                            "late": "other", "late_seconds": 60 });

        let started = operator::answer(&operator_db, &start).await.unwrap();
        let job_ids: Vec<JobId> = serde_json::from_value(started["job_ids"].clone()).unwrap();
        let bench = Bench::new(&db, &[]).await;
        let messages: Vec<_> = job_ids.iter().map(|id| (id.as_str(), body(id, 0))).collect();
        let kept = bench.consume(&messages).await;

        assert_eq!(
            (bench.prepared().len(), kept.len()),
            (0, 5),
            "only those of the other destination are kept"
        );
        for id in &job_ids {
            let expected =
                if kept.contains(&id.to_string()) { JobStatus::Retry } else { JobStatus::Succeeded };
            assert_eq!(state_of(&db, id).await, expected);
        }

        let end = json!({ "action": "end_smoke", "run": "a", "job_ids": job_ids });
        let unfinished = operator::answer(&operator_db, &end).await.unwrap();
        assert_eq!(unfinished["left"], 5, "the jobs that are late");
        sqlx::raw_sql("select tailcar_record_death(outbox, 'DLQ', null) from outbox")
            .execute(&db)
            .await
            .unwrap();
        assert_eq!(operator::answer(&operator_db, &end).await.unwrap()["left"], 0);
        let rows = "select (select count(*) from artifact) + (select count(*) from tailcar_messages)";
        assert_eq!(testkit::number::whole(&db, rows).await, 0);
    }
}
