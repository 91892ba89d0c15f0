//! The database ends sessions, refuses writes or is unreachable while consumers work.

use serde_json::json;
use sqlx::AssertSqlSafe;
use system_tests::Result;
use system_tests::functions::{Consumers, Functions};
use system_tests::sandbox::Invoked;
use system_tests::servers::Servers;
use system_tests::subject::{self, CONSUMER, DESTINATION};
use system_tests::world::{FUNCTION_TIMEOUT, World};

use crate::Scenario;
use crate::report::Finding;
use crate::scene::{self, outcomes, rest};

pub fn all(servers: &Servers) -> Vec<(&'static str, Scenario<'_>)> {
    vec![
        ("backend killed while idle", Box::pin(backend_killed(servers)) as Scenario),
        ("database read-only for a while", Box::pin(read_only(servers))),
        ("database away", Box::pin(database_away(servers))),
    ]
}

async fn sent(servers: &Servers, behaviours: &[&str]) -> Result<World> {
    scene::sent(servers.world("database").await?, behaviours).await
}

async fn backend_killed(servers: &Servers) -> Result<Finding> {
    let world = sent(servers, &["succeed"]).await?;
    let mut finding = Finding::default();
    let mut functions = Functions::new(&world, Consumers::Subject);
    functions.consume().await?;
    cut_sessions(&world).await?;
    subject::commit(&world.db, &[subject::job("after", 0, "succeed")]).await?;
    functions.relay().await?;
    functions.consume().await?;
    finding.expect("failed_batches", i64::try_from(functions.counts().failed_batches)?, 0);
    outcomes(&world, &mut finding, 2, 0).await?;
    finding.expect("attempts", world.count("select sum(attempt_count)::bigint from jobs").await?, 2);
    rest(functions, &world, &mut finding).await?;
    world.end().await?;
    Ok(finding)
}

/// Ends every session in the world's database except our own.
async fn cut_sessions(world: &World) -> Result<()> {
    sqlx::query(
        "select pg_terminate_backend(pid) from pg_stat_activity \
         where datname = current_database() and application_name = 'tailcar'",
    )
    .execute(&world.db)
    .await?;
    Ok(())
}

async fn set_read_only(world: &World, on: bool) -> Result<()> {
    let database: String = sqlx::query_scalar("select current_database()").fetch_one(&world.db).await?;
    let setting = if on { "on" } else { "off" };
    let command = format!(
        r#"set transaction read write; alter database "{database}" set default_transaction_read_only = {setting}"#
    );
    // The test's own sessions end too: one that was opened meanwhile would stay read-only.
    let mut own = world.db.acquire().await?.detach();
    sqlx::raw_sql(AssertSqlSafe(command)).execute(&mut own).await?;
    let cut = "select pg_terminate_backend(pid, 5000) from pg_stat_activity
                where datname = current_database() and backend_type = 'client backend' and pid <> pg_backend_pid()";
    sqlx::query(cut).execute(&mut own).await?;
    Ok(())
}

async fn read_only(servers: &Servers) -> Result<Finding> {
    let world = sent(servers, &["succeed", "succeed"]).await?;
    let mut finding = Finding::default();
    let mut functions = Functions::new(&world, Consumers::Subject);
    functions.consume_nothing().await?;
    set_read_only(&world, true).await?;
    functions.consume().await?;
    set_read_only(&world, false).await?;
    if functions.counts().failed_batches == 0 {
        finding.violate("the batch did not fail as a whole");
    }
    finding.expect(
        "attempts_while_read_only",
        world.count("select sum(attempt_count)::bigint from jobs").await?,
        0,
    );
    rest(functions, &world, &mut finding).await?;
    outcomes(&world, &mut finding, 2, 0).await?;
    finding.expect("attempts", world.count("select sum(attempt_count)::bigint from jobs").await?, 2);
    world.end().await?;
    Ok(finding)
}

async fn database_away(servers: &Servers) -> Result<Finding> {
    let world = sent(servers, &["succeed", "succeed"]).await?;
    let mut finding = Finding::default();
    let proxy = world.network().await;
    let environment = world.environment(DESTINATION).through(&proxy);
    let mut functions = Functions::new(&world, Consumers::Subject);
    let mut sandbox = world.start(CONSUMER, &environment).await?;
    let warm = sandbox.invoke(json!({ "Records": [] }), FUNCTION_TIMEOUT).await;
    proxy.go_down();
    let failed = functions.mapping(DESTINATION).drain(&mut sandbox).await?;
    if !matches!((&warm, &failed), (Invoked::Answered(_), Some(Invoked::Failed(_)))) {
        finding.violate(format!("the batch neither succeeded nor failed as a whole: {failed:?}"));
    }
    finding.expect(
        "attempts_while_away",
        world.count("select sum(attempt_count)::bigint from jobs").await?,
        0,
    );
    proxy.come_up();
    functions.mapping(DESTINATION).time_passes().await;
    functions.mapping(DESTINATION).drain(&mut sandbox).await?;
    outcomes(&world, &mut finding, 2, 0).await?;
    rest(functions, &world, &mut finding).await?;
    world.end().await?;
    Ok(finding)
}
