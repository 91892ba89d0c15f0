//! What each role may not do. That a role may run its own statements is tested by the fault scenarios, in
//! which the real functions log in with these roles.

use sqlx::postgres::PgPoolOptions;
use sqlx::{PgPool, Row};
use tailcar::database::roles::{COMPONENTS, create_logins, prefix};
use tailcar::repair::reconciler::{Pace, Position, requeue};

/// Tables of the protocol, and the roles that may read them.
const READERS: [(&str, &[&str]); 7] = [
    ("job", &["collector", "consumer", "reconciler", "monitor", "operator", "api"]),
    ("outbox", &["collector", "consumer", "dead_letter", "reconciler", "monitor", "operator", "api"]),
    ("job_success", &["consumer", "reconciler", "monitor", "operator", "api"]),
    ("job_death", &["collector", "consumer", "monitor", "operator", "api"]),
    ("integration_event", &["relay", "reconciler", "janitor", "monitor", "operator", "api"]),
    ("lane", &["relay", "consumer", "dead_letter", "monitor", "operator", "api"]),
    ("quarantined_message", &["dead_letter", "janitor", "monitor", "operator", "api"]),
];

async fn logged_in(db: &PgPool, component: &str) -> PgPool {
    let options = testkit::pools::login(db, component).await;
    PgPoolOptions::new().max_connections(1).connect_with(options).await.unwrap()
}

/// Whether PostgreSQL refuses the statement for lack of rights.
async fn is_refused(db: &PgPool, statement: &'static str) -> bool {
    let error = sqlx::query(statement).execute(db).await.expect_err(statement);
    error.as_database_error().unwrap().code().as_deref() == Some("42501")
}

#[testkit::test(OwnSchema)]
async fn role_reads_exactly_the_tables_it_needs(db: PgPool) {
    tailcar::migrate(&db).await.unwrap();
    let prefix = prefix(&db).await.unwrap();
    for (table, readers) in READERS {
        for role in COMPONENTS {
            let may: bool = sqlx::query_scalar("select has_any_column_privilege($1, $2, 'select')")
                .bind(format!("{prefix}{role}"))
                .bind(table)
                .fetch_one(&db)
                .await
                .unwrap();
            assert_eq!(may, readers.contains(&role), "{role} on {table}");
        }
    }
}

#[testkit::test(OwnSchema)]
async fn reconciler_may_look_for_lost_messages(db: PgPool) {
    let reconciler = logged_in(&db, "reconciler").await;

    requeue(&reconciler, &Pace::default(), &Position::default()).await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn relay_can_not_touch_a_job(db: PgPool) {
    let relay = logged_in(&db, "relay").await;
    for statement in [
        "select from job",
        "select from jobs",
        "update job set payload = '{}'",
        "update outbox set status = 'RETRY'",
        "insert into job_success default values",
        "delete from job",
        "insert into job default values",
        "delete from outbox",
        "delete from integration_event",
        "update integration_event set body = ''",
        "update integration_event set dead_reason = 'X'",
    ] {
        assert!(is_refused(&relay, statement).await, "{statement}");
    }
}

#[testkit::test(OwnSchema, medium)]
async fn sweeper_cannot_touch_events_and_jobs_nor_a_reconciler_the_state_of_a_job(db: PgPool) {
    let sweeper = logged_in(&db, "sweeper").await;
    let reconciler = logged_in(&db, "reconciler").await;

    for statement in
        ["select from integration_event", "select from outbox", "delete from outbox", "select from job"]
    {
        assert!(is_refused(&sweeper, statement).await, "{statement}");
    }
    for statement in [
        "update outbox set status = 'RETRY'",
        "update outbox set attempt_count = 0",
        "delete from outbox",
        "insert into job_death default values",
        "delete from job",
    ] {
        assert!(is_refused(&reconciler, statement).await, "{statement}");
    }
}

#[testkit::test(OwnSchema, medium)]
async fn monitor_writes_nothing_anywhere(db: PgPool) {
    let monitor = logged_in(&db, "monitor").await;
    let writable: Vec<String> = sqlx::query(
        "select relname::text as name from pg_class
          where relnamespace = 'tailcar_outbox'::regnamespace and relkind = 'r'
            and (has_table_privilege(current_user, oid, 'insert, delete, truncate')
                 or has_any_column_privilege(current_user, oid, 'update'))",
    )
    .fetch_all(&monitor)
    .await
    .unwrap()
    .iter()
    .map(|row| row.get("name"))
    .collect();
    assert!(writable.is_empty(), "{writable:?}");
}

#[testkit::test(OwnSchema, medium)]
async fn login_has_its_limits_of_its_own(db: PgPool) {
    let relay = logged_in(&db, "relay").await;
    for (setting, limit) in [("statement_timeout", "30s"), ("lock_timeout", "5s")] {
        // Not the settings of the test's pool: those of the user.
        let set: Option<String> = sqlx::query_scalar(
            "select split_part(setting, '=', 2) from pg_db_role_setting, unnest(setconfig) as setting
              where setrole = (select oid from pg_roles where rolname = current_user)
                and setting like $1 || '=%'",
        )
        .bind(setting)
        .fetch_optional(&relay)
        .await
        .unwrap();
        assert_eq!(set.as_deref(), Some(limit), "{setting}");
    }
}

/// On RDS nobody is a superuser. The master may create roles and databases, and owns what it creates.
#[testkit::test(Empty, medium)]
async fn master_that_is_no_superuser_migrates_and_makes_the_logins(db: PgPool) {
    let master = format!("master_{}", uuid::Uuid::new_v4().simple());
    for statement in [
        format!("create role {master} login createrole createdb"),
        format!("create schema tailcar_outbox authorization {master}"),
    ] {
        sqlx::raw_sql(sqlx::AssertSqlSafe(statement)).execute(&db).await.unwrap();
    }
    let options = (*db.connect_options()).clone().username(&master);
    let pool = PgPoolOptions::new().max_connections(2).connect_with(options).await.unwrap();

    let applied = tailcar::migrate(&pool).await.unwrap().applied;
    create_logins(&pool).await.unwrap();
    tailcar::database::migrate::require(&pool).await.unwrap();

    let relay = logged_in(&db, "relay").await;
    assert!(applied.iter().any(|migration| migration == "0001 base"), "{applied:?}");
    assert!(is_refused(&relay, "select from tailcar_outbox.job").await);
    sqlx::query("select from tailcar_outbox.tailcar_messages").execute(&relay).await.unwrap();
    tailcar::database::migrate::require(&relay).await.unwrap();
    relay.close().await;
    pool.close().await;
    for statement in [format!("drop owned by {master}"), format!("drop role {master}")] {
        sqlx::raw_sql(sqlx::AssertSqlSafe(statement)).execute(&db).await.unwrap();
    }
}

#[testkit::test(Empty, medium)]
async fn schema_that_is_too_old_is_refused_by_name(db: PgPool) {
    let refusal = tailcar::database::migrate::require(&db).await.unwrap_err().to_string();
    assert!(refusal.contains("no outbox in the schema tailcar_outbox; run the migrator"), "{refusal}");

    tailcar::migrate(&db).await.unwrap();
    tailcar::database::migrate::require(&db).await.unwrap();

    sqlx::query("delete from tailcar_outbox._sqlx_migrations where version = 114")
        .execute(&db)
        .await
        .unwrap();
    let refusal = tailcar::database::migrate::require(&db).await.unwrap_err().to_string();
    assert!(refusal.contains("requires migration 0114 stored schedules"), "{refusal}");
}

#[testkit::test(Empty, medium)]
async fn migration_takes_the_right_to_create_in_the_schema_from_everybody(db: PgPool) {
    sqlx::raw_sql("create schema tailcar_outbox; grant create on schema tailcar_outbox to public")
        .execute(&db)
        .await
        .unwrap();

    tailcar::migrate(&db).await.unwrap();

    let open = "select has_schema_privilege('public', 'tailcar_outbox', 'create')";
    assert!(!sqlx::query_scalar::<_, bool>(open).fetch_one(&db).await.unwrap());
}

#[testkit::test(OwnSchema)]
async fn reconciler_enqueues_periodic_jobs_but_cannot_cancel(db: PgPool) {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Tick;
    impl tailcar::Payload for Tick {
        const TYPE: tailcar::JobType = tailcar::JobType::new("tick");
    }
    let reconciler = logged_in(&db, "reconciler").await;
    let mut periodic = tailcar::periodic::PeriodicJobs::default();
    periodic.add("* * * * *".parse().unwrap(), |_| Tick);

    periodic.enqueue(&reconciler, chrono::TimeDelta::minutes(2)).await.unwrap();

    assert_eq!(testkit::number::whole(&db, "select count(*) from job").await, 2);
    assert!(is_refused(&reconciler, "select tailcar_outbox.tailcar_cancel_job('tick', 'any')").await);
}

#[testkit::test(OwnSchema)]
async fn no_function_that_everybody_may_execute_runs_as_its_owner(db: PgPool) {
    let open = "select oid::regprocedure::text from pg_proc
                 where pronamespace = 'tailcar_outbox'::regnamespace and prosecdef and has_function_privilege('public', oid, 'execute')";
    for has_roles in [false, true] {
        if has_roles {
            tailcar::migrate(&db).await.unwrap();
        }
        let open: Vec<String> = sqlx::query_scalar(open).fetch_all(&db).await.unwrap();
        assert_eq!(open, [""; 0], "with roles: {has_roles}");
    }
}

#[testkit::test(OwnSchema, medium)]
async fn half_an_id_names_its_job_in_each_function_of_a_writer(db: PgPool) {
    const PART: &str = r#"'[{"job_type": "page", "payload": {}}]'"#;
    let enqueue =
        format!("select left(job_id, 32) from tailcar_enqueue_parent('report', '{{}}', 'key', {PART})");
    let half: String = sqlx::query_scalar(sqlx::AssertSqlSafe(enqueue)).fetch_one(&db).await.unwrap();

    for (call, expected) in [
        ("tailcar_job_state($1)".to_owned(), "waiting"),
        ("state from tailcar_job_status($1)".to_owned(), "waiting"),
        ("outcome from tailcar_reschedule_job($1, now())".to_owned(), "RESCHEDULED"),
        (format!("outcome from tailcar_add_parts($1, {PART})"), "CREATED"),
    ] {
        let select = sqlx::query_scalar(sqlx::AssertSqlSafe(format!("select {call}"))).bind(&half);
        let found: Option<String> = select.fetch_one(&db).await.unwrap();
        assert_eq!(found.as_deref(), Some(expected), "{call}");
    }
}

#[testkit::test(OwnSchema)]
async fn writer_cancels_by_half_an_id_and_by_nothing_shorter(db: PgPool) {
    let id = testkit::jobs::queued_job(&db).await;
    tailcar::migrate(&db).await.unwrap();
    let role = [("role", format!("{}writer", prefix(&db).await.unwrap()))];
    let writer = PgPoolOptions::new().connect_lazy_with((*db.connect_options()).clone().options(role));

    for (digits, expected) in [(31, "UNKNOWN"), (32, "CANCELLED"), (64, "FINISHED")] {
        let cancel = sqlx::query_scalar("select outcome from tailcar_outbox.tailcar_cancel_job($1)");
        let outcome: String = cancel.bind(&id.as_str()[..digits]).fetch_one(&writer).await.unwrap();
        assert_eq!(outcome, expected, "{digits}");
    }
}
