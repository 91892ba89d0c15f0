//! A writer's permissions suffice to keep schedules, and a reconciler's to enqueue their ticks.

use sqlx::postgres::PgPoolOptions;

use crate::schedules::fixtures::*;

/// A pool whose sessions have only the permissions of `role`.
fn acting_as(db: &PgPool, role: &str) -> PgPool {
    PgPoolOptions::new().connect_lazy_with((*db.connect_options()).clone().options([("role", role)]))
}

async fn keeps_a_schedule(writer: &PgPool, host: &PgPool) {
    let cron = hourly();
    set(writer, "acme", &cron, 1).await;
    run(host, NEXT_TICK).await;
    assert!(get(writer, "acme").await.next_tick.is_some());
    assert_eq!(set(writer, "acme", &cron, 2).await, ScheduleChange::Changed);
    assert!(remove(writer, "acme").await);
}

async fn is_denied(db: &PgPool, statement: &'static str) -> bool {
    sqlx::query(statement).execute(db).await.is_err_and(|error| tailcar::job::error::is_denied(&error))
}

#[testkit::test(OwnSchema)]
async fn writer_keeps_schedules_and_reconciler_enqueues_their_ticks_but_neither_does_the_others_part(
    db: PgPool,
) {
    tailcar::migrate(&db).await.unwrap();
    declare(&db).await;
    let prefix = tailcar::database::roles::prefix(&db).await.unwrap();
    let [writer, reconciler] =
        ["writer", "reconciler"].map(|role| acting_as(&db, &format!("{prefix}{role}")));

    keeps_a_schedule(&writer, &reconciler).await;

    assert_eq!(jobs(&db).await, ["1 cancelled"]);
    assert!(is_denied(&reconciler, "select tailcar_outbox.tailcar_remove_schedule('report', 'acme')").await);
    assert!(is_denied(&writer, "select tailcar_outbox.tailcar_advance_schedules('[]')").await);
    assert!(is_denied(&writer, "select from tailcar_outbox.tailcar_schedule_detail").await);
}

#[testkit::test(Empty, medium)]
async fn users_who_got_permissions_on_tables_before_the_upgrade_can_use_schedules_after_it(db: PgPool) {
    testkit::releases::restore_schema(&db, "57924a00-market").await;
    let names = ["writer", "host", "reader"].map(|name| format!("{name}_{}", uuid::Uuid::new_v4().simple()));
    let [writer, host, reader] = &names;
    let schema =
        tailcar::database::migrate::find_outbox(&mut db.acquire().await.unwrap()).await.unwrap().unwrap();
    let grants = format!(
        "create role {writer}; create role {host}; create role {reader};
         grant insert on {schema}.job to {writer};
         grant update on {schema}.tailcar_schedule to {host};
         grant select on {schema}.job to {reader}"
    );
    execute(&db, &grants).await;

    tailcar::migrate(&db).await.unwrap();

    declare(&db).await;
    execute(&db, &format!("grant usage on schema tailcar_outbox to {}", names.join(", "))).await;
    let pools = names.each_ref().map(|role| acting_as(&db, role));
    keeps_a_schedule(&pools[0], &pools[1]).await;
    assert!(
        is_denied(&pools[2], "select tailcar_outbox.tailcar_set_schedule('report', 'acme', '* * * * *')")
            .await
    );
    for pool in pools {
        pool.close().await;
    }
    execute(&db, &format!("drop owned by {0}; drop role {0}", names.join(", "))).await;
}
