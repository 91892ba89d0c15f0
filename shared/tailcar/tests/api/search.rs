//! Searches that go on through a long history.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use serde_json::{Value, json};
use sqlx::PgPool;
use testkit::outbox::{fill, vacuum};

use super::{JOB_TABLES, SUCCEED, act, dead, execute, get, read, rows_read};

/// The ids in each step of a search.
async fn steps(db: &PgPool, query: &str) -> Vec<Vec<String>> {
    let (mut steps, mut before) = (Vec::new(), String::new());
    loop {
        let list = read(db, &format!("/v1/pipeline/jobs?{query}&before={before}")).await;
        steps.push(
            list["jobs"]
                .as_array()
                .unwrap()
                .iter()
                .map(|job| job["job_id"].as_str().unwrap().to_owned())
                .collect(),
        );
        let Some(time) = list["searched_back_to"].as_str() else {
            assert_eq!((&list["more"], &list["partial"]), (&json!(false), &json!(false)), "{query}");
            return steps;
        };
        assert!(time != before && steps.len() < 100, "{query} does not advance");
        time.clone_into(&mut before);
    }
}

async fn ids(db: &PgPool, condition: &str) -> BTreeSet<String> {
    let query = sqlx::AssertSqlSafe(format!("select job_id from tailcar_job_detail where {condition}"));
    sqlx::query_scalar(query).fetch_all(db).await.unwrap().into_iter().collect()
}

#[testkit::test(OwnSchema)]
async fn id_matches_from_eight_characters(db: PgPool) {
    let id = dead(&db, "away").await;
    for (length, is_found) in [(4, false), (7, false), (8, true)] {
        for field in ["search", "contains"] {
            let list = read(&db, &format!("/v1/pipeline/jobs?{field}={}", &id.as_str()[..length])).await;
            assert_eq!(list["jobs"][0]["job_id"] == id.as_str(), is_found, "{field} with {length}");
        }
    }
}

#[testkit::test(OwnSchema)]
async fn address_with_a_random_id_or_half_of_a_long_one_shows_that_job(db: PgPool) {
    let long = dead(&db, "away").await.to_string();
    let enqueue = sqlx::query_scalar("select job_id from tailcar_enqueue_job('mail')");
    let random: String = enqueue.fetch_one(&db).await.unwrap();

    for (asked, shown) in [(&random[..], &random), (&long[..32], &long)] {
        let (status, page) = get(&db, &format!("/pipeline/jobs/{asked}")).await;
        assert_eq!((status, page.contains(shown)), (StatusCode::OK, true), "{asked}");
    }
    assert_eq!(get(&db, &format!("/pipeline/jobs/{}", "0".repeat(32))).await.0, StatusCode::NOT_FOUND);
}

#[testkit::test(OwnSchema, medium)]
async fn list_that_is_cut_by_its_limit_goes_on_without_skipping_a_job(db: PgPool) {
    fill(&db, "news", "history", 90, "{}").await.unwrap();
    let history = &format!(
        "update outbox set attempt_count = 1, last_error = 'for ada';
         select tailcar_record_death(outbox, case when sequence % 10 = 0 then 'CANCELLED' else 'BAD' end, null)
           from outbox where sequence % 5 = 0;
         {SUCCEED};
         with numbered as (
             select job_id as id, row_number() over (order by job_id) as n from job
         ), succeeded as (
             update job_success set finished_at = now() - n / 3 * interval '1 hour' from numbered where job_id = id
         )
         update job_death
            set finished_at = now() - n / 3 * interval '1 hour',
                dismissed_at = case when dead_reason = 'CANCELLED' then now() - n * interval '1 min' end
           from numbered
          where job_id = id"
    );
    execute(&db, history).await;

    for (query, condition) in [
        ("contains=ada&limit=10", "true"),
        ("state=succeeded&limit=4", "status = 'SUCCEEDED'"),
        ("state=cancelled&limit=2", "dead_reason = 'CANCELLED'"),
        ("state=dead&limit=2", "dead_reason = 'BAD'"),
    ] {
        assert_eq!(
            BTreeSet::from_iter(steps(&db, query).await.concat()),
            ids(&db, condition).await,
            "{query}"
        );
    }
    // The next step would begin with the finished jobs, and so skip dead ones that this list had no room for.
    assert_eq!(read(&db, "/v1/pipeline/jobs?contains=ada&limit=2").await["searched_back_to"], Value::Null);
}

#[testkit::test(OwnSchema)]
async fn list_before_a_time_offers_actions_only_on_its_own_jobs(db: PgPool) {
    let (old, new) = (dead(&db, "away").await, dead(&db, "away").await);
    execute(&db, &format!("update job_death set finished_at = '2020-01-01Z' where job_id = '{old}'")).await;

    let (_, page) = get(&db, "/pipeline/jobs?state=dead&before=2020-01-02").await;

    assert!(
        page.contains("The listed jobs:") && page.contains(old.as_str()) && !page.contains(new.as_str()),
        "{page}"
    );
    for query in [
        "after=0",
        "after=%00&contains=a",
        "after=0&contains=a&before=2020-01-02",
        "before=yesterday",
        "before=-9999-1-1",
        "before=2020-01-02&state=queued",
        "before=2020-01-02&search=a",
    ] {
        assert_eq!(
            get(&db, &format!("/v1/pipeline/jobs?{query}")).await.0,
            StatusCode::BAD_REQUEST,
            "{query}"
        );
    }
}

#[testkit::test(OwnSchema)]
async fn dead_reason_matches_in_lower_case_too(db: PgPool) {
    let id = dead(&db, "away").await;

    let (_, preview) = act(&db, &json!({ "action": "dismiss", "filter": { "reason": "refused" } })).await;

    assert_eq!(preview["result"]["dismissed"], json!([id]));
}

#[testkit::test(OwnSchema, medium)]
async fn search_by_id_finds_a_text_in_payloads_of_any_size_and_reads_few_large_ones_at_a_time(db: PgPool) {
    let jobs = "select tailcar_enqueue_job('mail', jsonb_build_object('a', repeat('x', bytes), 'to', who))
                  from (select 'Ada', unnest('{0, 3000, 200000, 1000000}'::int[])
                        union all
                        select 'Bob', generate_series(1000000, 1000018)) as each (who, bytes)";
    execute(&db, jobs).await;

    for (limit, steps_min) in [(50, 2), (1, 4)] {
        let (mut found, mut steps, mut next) = (Vec::new(), 0, Some("0".to_owned()));
        while let Some(after) = next {
            let list =
                read(&db, &format!("/v1/pipeline/jobs?contains=ada&limit={limit}&after={after}")).await;
            found.extend(
                list["jobs"].as_array().unwrap().iter().map(|job| job["job_id"].as_str().unwrap().to_owned()),
            );
            next = list["searched_up_to"].as_str().map(str::to_owned);
            steps += 1;
        }
        assert_eq!(found, Vec::from_iter(ids(&db, "payload ->> 'to' = 'Ada'").await));
        assert!(steps >= steps_min, "{steps}");
    }
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn search_reaches_every_job_in_bounded_steps_even_if_more_than_one_step_s_jobs_share_a_time(
        db: PgPool,
    ) {
        fill(&db, "news", "history", 43_000, "{}").await.unwrap();
        execute(&db, SUCCEED).await;
        let history = "update job_success
                          set finished_at = '2026-03-02Z'::timestamptz - greatest(n - 21000, 0) * interval '1 s',
                              job_type = case when n % 500 = 0 then 'report' else 'news' end,
                              last_error = case when n % 500 = 0 then 'for ada' end
                         from (select job_id as id, row_number() over () as n from job) as numbered where job_id = id;
                       update job set job_type = 'report' where job_id in (select job_id from job_success where job_type = 'report')";
        execute(&db, history).await;
        let dead = dead(&db, "for ada").await;
        let oldest = "update job_death set finished_at = '2020-01-01Z', job_type = 'report';
                      update job set job_type = 'report' where job_id = (select job_id from job_death)";
        execute(&db, oldest).await;
        vacuum(&db, &JOB_TABLES).await;

        for query in ["contains=ada&limit=100", "job_type=report&limit=100"] {
            let steps = steps(&db, query).await;
            assert_eq!(BTreeSet::from_iter(steps.concat()), ids(&db, "job_type = 'report'").await, "{query}");
            let with_dead: Vec<_> = steps.iter().map(|step| step.contains(&dead.to_string())).collect();
            assert_eq!(with_dead, [true, false, false, true], "{query}");
        }
        let mut page = String::new();
        let rows = rows_read(&db, async |db| {
            page = get(db, "/pipeline/jobs?contains=bob&before=2026-03-02").await.1;
        })
        .await;
        // Each job that is searched has a request and a state.
        assert!(rows < 2 * 20_250, "{rows}");
        for words in
            ["so far.", "2026-03-01 18:26:40 UTC", "?contains=bob&amp;before=2026-03-01T18%3A26%3A40Z"]
        {
            assert!(page.contains(words), "{words}: {page}");
        }
    }
}
