//! The migrator fences an outbox on any node, and the fence holds while the cluster changes.

use sqlx::PgPool;
use tailcar::database::migrate::require;
use tailcar::{migrate, migration_sql};
use testkit::number::whole;

use super::cluster::{COORDINATOR, Cluster, NODES};
use super::shop::{self, id_on};
use super::{WRITES, refusal_to_start};
use crate::database::fixtures::{enqueue, execute, refusal, texts};

/// Creates a user for each of [`WRITES`]' roles, as a superuser, as the manual says.
async fn create_users(cluster: &Cluster) {
    let db = &cluster.superuser[COORDINATOR];
    for role in
        texts(db, "select tailcar_outbox.tailcar_role(unnest('{writer, consumer, collector}'::text[]))").await
    {
        let user = role.rsplit('_').next().unwrap();
        execute(db, &format!("create role {user} login in role {role}; grant insert on orders to {role}"))
            .await;
    }
}

/// Whether `write` on the node `outbox`, together with an order on the node `row`, is committed in two phases.
async fn has_two_phases(cluster: &Cluster, outbox: usize, row: usize, (user, write): (&str, &str)) -> bool {
    let prepared =
        async || whole(&cluster.superuser[outbox], "select count(*) from pg_dist_transaction").await;
    let (id, before) = (id_on(cluster, row).await, prepared().await);
    execute(&cluster.login(outbox, user), &format!("insert into orders values ({id}); {write}")).await;
    prepared().await > before
}

async fn assert_fenced(cluster: &Cluster, outbox: usize, row: usize) {
    require(&cluster.login(outbox, "consumer")).await.unwrap();
    execute(&cluster.owner[outbox], "delete from tailcar_outbox.job").await;
    for write in WRITES {
        assert!(has_two_phases(cluster, outbox, row, write).await, "on node {outbox}: {write:?}");
    }
    assert!(!has_two_phases(cluster, outbox, row, ("writer", "select")).await);
}

async fn every_node_is_fenced_by(migrator: impl AsyncFn(&PgPool)) {
    let cluster = Cluster::start().await;
    shop::create_tables(&cluster).await;
    for node in NODES.into_iter().chain(NODES) {
        migrator(&cluster.owner[node]).await;
    }
    create_users(&cluster).await;
    for (outbox, row) in [(COORDINATOR, 1), (1, 2), (2, 1)] {
        assert_fenced(&cluster, outbox, row).await;
    }
}

#[tokio::test]
#[ignore = "needs Citus"]
async fn printed_sql_fences_every_write_on_every_node_and_leaves_later_statements_to_citus() {
    let migration = format!(
        "{} do $$ begin assert current_setting('citus.enable_ddl_propagation')::boolean; end $$",
        migration_sql()
    );
    every_node_is_fenced_by(async |db| execute(db, &migration).await).await;
}

#[tokio::test]
#[ignore = "needs Citus"]
async fn migrator_fences_every_node() {
    every_node_is_fenced_by(async |db| drop(migrate(db).await.unwrap())).await;
}

#[tokio::test]
#[ignore = "needs Citus"]
async fn outbox_from_before_the_cluster_is_fenced_and_stays_so_while_nodes_come_and_go() {
    let cluster = Cluster::unconnected().await;
    let (coordinator, admin) = (&cluster.owner[COORDINATOR], &cluster.superuser[COORDINATOR]);
    migrate(coordinator).await.unwrap();
    require(coordinator).await.unwrap();

    cluster.add(COORDINATOR).await;
    cluster.add(1).await;
    assert!(refusal_to_start(coordinator).await.contains("without its fence"));
    assert!(format!("{:?}", migrate(&cluster.owner[1]).await.unwrap_err()).contains("the coordinator first"));
    migrate(coordinator).await.unwrap();
    migrate(&cluster.owner[1]).await.unwrap();
    shop::create_tables(&cluster).await;
    create_users(&cluster).await;
    assert_fenced(&cluster, COORDINATOR, 1).await;

    cluster.add(2).await;
    migrate(&cluster.owner[2]).await.unwrap();
    assert_fenced(&cluster, 2, 1).await;

    execute(admin, &format!("select citus_drain_node({}, 'block_writes')", cluster.address(1))).await;
    assert_fenced(&cluster, 1, 2).await;
    execute(admin, &format!("select citus_remove_node({})", cluster.address(1))).await;
    assert_fenced(&cluster, COORDINATOR, 2).await;

    cluster.crash(COORDINATOR).await;
    enqueue(&cluster.owner[2]).await.unwrap();
}

#[tokio::test]
#[ignore = "needs Citus"]
async fn citus_cannot_take_over_the_jobs_and_other_tables_are_refused_until_they_are_plain_again() {
    let cluster = Cluster::start().await;
    let db = &cluster.owner[COORDINATOR];
    migrate(db).await.unwrap();

    execute(db, "create table plans (name text primary key); select create_reference_table('plans')").await;
    let foreign_keys =
        "create table invoices (plan text references plans, job_id text references tailcar_outbox.job)";
    assert!(refusal(db, foreign_keys).await.contains("tailcar_fence"));

    execute(db, "select citus_add_local_table_to_metadata('tailcar_outbox.lane')").await;
    for refusal in [refusal_to_start(db).await, format!("{:?}", migrate(db).await.unwrap_err())] {
        assert!(
            refusal.contains("tailcar_outbox.lane") && refusal.contains("undistribute_table"),
            "{refusal}"
        );
    }
    execute(db, "select undistribute_table('tailcar_outbox.lane', cascade_via_foreign_keys => true)").await;
    migrate(db).await.unwrap();
    require(db).await.unwrap();
}

#[tokio::test]
#[ignore = "needs Citus"]
async fn worker_with_what_a_refused_distribution_left_names_a_remedy_that_works() {
    let cluster = Cluster::start().await;
    let (coordinator, worker) = (&cluster.owner[COORDINATOR], &cluster.owner[1]);
    migrate(coordinator).await.unwrap();
    for table in ["job", "outbox"] {
        refusal(coordinator, &format!("select create_reference_table('tailcar_outbox.{table}')")).await;
    }

    let refused = format!("{:?}", migrate(worker).await.unwrap_err());

    let remedy = "drop sequence tailcar_outbox.tailcar_order_seq";
    assert!(refused.contains(remedy), "{refused}");
    execute(worker, &format!("begin; set local citus.enable_ddl_propagation = off; {remedy}; commit")).await;
    migrate(worker).await.unwrap();
    require(worker).await.unwrap();
    enqueue(worker).await.unwrap();
}

#[tokio::test]
#[ignore = "needs Citus"]
async fn worker_with_the_functions_that_an_old_migrator_left_names_a_remedy_that_works() {
    let remedy = r"
        do $$ declare copied regprocedure; begin
            set local citus.enable_ddl_propagation = off;
            for copied in select oid from pg_proc where proname like 'tailcar\_%' and proname <> 'tailcar_force_two_phase' loop
                execute format('drop function %s', copied);
            end loop;
        end $$";
    let cluster = Cluster::start().await;
    let (coordinator, worker) = (&cluster.owner[COORDINATOR], &cluster.owner[1]);
    migrate(coordinator).await.unwrap();
    execute(coordinator, "create function tailcar_outbox.tailcar_finish_event() returns int return 1").await;

    let refused = format!("{:?}", migrate(worker).await.unwrap_err());

    assert!(refused.contains("drop each function"), "{refused}");
    execute(worker, remedy).await;
    migrate(worker).await.unwrap();
    require(worker).await.unwrap();
}
