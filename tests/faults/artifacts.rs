//! The sweeper and the janitor, with writers that die, freeze or commit late.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde_json::{Value, json};
use system_tests::environment::Environment;
use system_tests::market::Market;
use system_tests::sandbox::Invoked;
use system_tests::servers::Servers;
use system_tests::world::{World, timeout_of};
use system_tests::{Result, subject};

use crate::points::Passed;
use crate::report::Finding;
use crate::{Extent, Scenario};

pub fn all<'a>(servers: &'a Servers, extent: Extent, passed: &Passed) -> Vec<(&'static str, Scenario<'a>)> {
    let passed = || std::rc::Rc::clone(passed);
    vec![
        ("artifacts: writers die between PUT and COMMIT", Box::pin(orphans(servers, extent.n)) as Scenario),
        ("artifacts: a writer commits after the sweep", Box::pin(late_writer(servers))),
        ("artifacts: a restored database is audited", Box::pin(restored(servers))),
        ("artifacts: the sweeper dies at every point", Box::pin(sweeper_dies(servers, passed()))),
        ("retention: the janitor dies at every point", Box::pin(janitor_dies(servers, passed()))),
    ]
}

/// A world whose sweeper hardly waits: what it may delete must not depend on that.
struct Swept<'a> {
    world: World,
    servers: &'a Servers,
}

impl<'a> Swept<'a> {
    async fn new(servers: &'a Servers) -> Result<Self> {
        let world = servers.market("sweep").await?;
        Ok(Self { world, servers })
    }

    fn environment(&self) -> Environment {
        let hasty = [
            ("SWEEP_GRACE_SECONDS", "0.001"),
            ("QUEUE_RETENTION_SECONDS", "345600"),
            ("DEAD_LETTER_RETENTION_SECONDS", "1209600"),
        ];
        let environment = self.world.environment(subject::DESTINATION).noting(&self.notes());
        hasty.into_iter().fold(environment, |environment, (name, value)| environment.with(name, value))
    }

    fn notes(&self) -> PathBuf {
        self.world.folder.join("passages")
    }

    /// The fault points passed in this world, in order of their first passage.
    fn passages(&self) -> Result<Vec<String>> {
        let mut seen = BTreeSet::new();
        let noted = std::fs::read_to_string(self.notes())?;
        Ok(noted.lines().filter(|name| seen.insert((*name).to_owned())).map(str::to_owned).collect())
    }

    async fn run(&self, component: &str, environment: &Environment, event: &Value) -> Result<Invoked> {
        let mut sandbox = self.world.start(component, environment).await?;
        Ok(sandbox.invoke(event.clone(), timeout_of(component)).await)
    }

    async fn answer(&self, component: &str, event: &Value) -> Result<Value> {
        match self.run(component, &self.environment(), event).await? {
            Invoked::Answered(answer) => Ok(answer),
            other => Err(format!("{component}: {other:?}").into()),
        }
    }

    /// Runs the sweeper now and again a day later.
    async fn sweep(&self) -> Result<Value> {
        let today = self.answer("sweeper", &json!({})).await?;
        let later = "update artifact set delete_at = delete_at - interval '1 day', deleted_at = deleted_at - interval '1 day'";
        sqlx::query(later).execute(&self.world.db).await?;
        self.answer("sweeper", &json!({})).await?;
        Ok(today)
    }

    async fn objects(&self) -> Result<BTreeSet<String>> {
        let mut all = BTreeSet::new();
        let listing = self.servers.s3().list_objects_v2().bucket(self.world.bucket());
        let mut pages = listing.into_paginator().send();
        while let Some(page) = pages.next().await {
            all.extend(page?.contents.unwrap_or_default().into_iter().filter_map(|object| object.key));
        }
        Ok(all)
    }

    /// Checks that the bucket has exactly the objects that are needed, and that no other rows are left.
    async fn whole(&self, finding: &mut Finding) -> Result<()> {
        let needed = sqlx::query_scalar("select key from artifact where state = 'REFERENCED'");
        let needed: BTreeSet<String> = needed.fetch_all(&self.world.db).await?.into_iter().collect();
        let objects = self.objects().await?;
        finding.expect("live_deleted", count(needed.difference(&objects)), 0);
        finding.expect("orphans_left", count(objects.difference(&needed)), 0);
        let rows = self.world.count("select count(*) from artifact where state <> 'REFERENCED'").await?;
        finding.expect("rows_left", rows, 0);
        Ok(())
    }
}

fn count<T>(things: impl Iterator<Item = T>) -> i64 {
    i64::try_from(things.count()).unwrap_or(i64::MAX)
}

fn number(report: &Value, field: &str) -> i64 {
    report[field].as_i64().unwrap_or(-1)
}

async fn orphans(servers: &Servers, n: u32) -> Result<Finding> {
    let swept = Swept::new(servers).await?;
    let mut finding = Finding::default();
    let mut market = Market::open(&swept.world)?;
    let dying = swept.world.environment("price").with_fault("s3::put_object.after:kill:1");
    let mut deaths = 0;
    for round in 0..n {
        market.next_day()?;
        deaths += i64::from(swept.run("collector", &dying, &market.request()).await?.was_killed());
        if round % 10 == 9 || round + 1 == n {
            market.next_day()?;
            swept.answer("collector", &market.request()).await?;
        }
    }
    finding.expect("deaths", deaths, n);

    let report = swept.sweep().await?;

    finding.expect("reclaimed", number(&report, "reclaimed"), n);
    finding.expect("deleted", number(&report, "deleted"), n);
    swept.whole(&mut finding).await?;
    swept.world.end().await?;
    Ok(finding)
}

async fn late_writer(servers: &Servers) -> Result<Finding> {
    let swept = Swept::new(servers).await?;
    let mut finding = Finding::default();
    let mut market = Market::open(&swept.world)?;
    market.next_day()?;
    let environment = swept.world.environment("price").with_fault("s3::put_object.after:stop:1");
    let mut frozen = swept.world.start("collector", &environment).await?;
    let answer = frozen.begin(market.request(), timeout_of("collector"));
    frozen.frozen().await?;

    let report = swept.answer("sweeper", &json!({})).await?;
    finding.expect("reclaimed", number(&report, "reclaimed"), 1);
    frozen.thaw();
    let answered = tokio::time::timeout(timeout_of("collector"), answer).await;
    finding.expect("answers", i64::from(matches!(answered, Ok(Ok(Ok(_))))), 1);

    let windows = "select count(*) from collection_window where artifact_key is not null";
    finding.expect("windows", swept.world.count(windows).await?, 2);
    swept.sweep().await?;
    swept.whole(&mut finding).await?;
    swept.world.end().await?;
    Ok(finding)
}

/// Restores the database to an old state, while the bucket keeps its objects.
async fn restored(servers: &Servers) -> Result<Finding> {
    let swept = Swept::new(servers).await?;
    let mut finding = Finding::default();
    let mut market = Market::open(&swept.world)?;
    market.next_day()?;
    swept.answer("collector", &market.request()).await?;
    let written = count(swept.objects().await?.iter());
    let forget = "truncate artifact, job, integration_event cascade";
    sqlx::query(forget).execute(&swept.world.db).await?;

    let found = swept.answer("sweeper", &json!({ "audit": {} })).await?;
    finding.expect("without_row", found["differences"]["WITHOUT_ROW"][0].as_i64().unwrap_or(0), written);
    swept.sweep().await?;
    finding.expect("kept_until_asked", count(swept.objects().await?.iter()), written);

    swept.answer("sweeper", &json!({ "audit": { "reclaim": true } })).await?;
    swept.sweep().await?;
    swept.whole(&mut finding).await?;
    swept.world.end().await?;
    Ok(finding)
}

async fn sweeper_dies(servers: &Servers, passed: Passed) -> Result<Finding> {
    let swept = Swept::new(servers).await?;
    let mut finding = Finding::default();
    leave_orphan(&swept, 0).await?;
    swept.answer("sweeper", &json!({ "audit": { "reclaim": true } })).await?;
    swept.sweep().await?;
    let passages = swept.passages()?;
    let mut deaths = 0;
    for (round, passage) in passages.iter().enumerate() {
        leave_orphan(&swept, round + 1).await?;
        let environment = swept.environment().with_fault(&format!("{passage}:kill:1"));
        let is_of_audit = ["list_objects", "compare", "adopt"].iter().any(|name| passage.contains(name));
        let event = if is_of_audit { json!({ "audit": { "reclaim": true } }) } else { json!({}) };
        deaths += i64::from(swept.run("sweeper", &environment, &event).await?.was_killed());
        swept.sweep().await?;
        swept.whole(&mut finding).await?;
    }
    finding.expect("deaths", deaths, i64::try_from(passages.len())?);
    passed.borrow_mut().struck.extend(passages);
    swept.world.end().await?;
    Ok(finding)
}

/// Leaves an object whose writer has died.
async fn leave_orphan(swept: &Swept<'_>, round: usize) -> Result<()> {
    let key = format!("artifacts/test/{round}");
    let sha256 = tailcar::job::identity::sha256_hex(key.as_bytes());
    let new =
        tailcar::artifact::rows::NewArtifact { key: &key, owner: "test", sha256: &sha256, size_bytes: 0 };
    tailcar::artifact::rows::announce(&swept.world.db, &new).await?;
    swept.servers.s3().put_object().bucket(swept.world.bucket()).key(&key).send().await?;
    Ok(())
}

async fn janitor_dies(servers: &Servers, passed: Passed) -> Result<Finding> {
    let swept = Swept::new(servers).await?;
    let mut finding = Finding::default();
    retire(&swept, 0).await?;
    std::fs::write(swept.notes(), "")?;
    swept.answer("janitor", &json!({})).await?;
    let passages = swept.passages()?;
    let mut deaths = 0;
    for (round, passage) in passages.iter().enumerate() {
        retire(&swept, round + 1).await?;
        let environment = swept.environment().with_fault(&format!("{passage}:kill:1"));
        deaths += i64::from(swept.run("janitor", &environment, &json!({})).await?.was_killed());
        swept.answer("janitor", &json!({})).await?;
        let finished = swept.world.count("select count(*) from jobs where finished_at is not null").await?;
        finding.expect("jobs_left", finished, 0);
        let sent = "select count(*) from integration_event";
        finding.expect("events_left", swept.world.count(sent).await?, 0);
    }
    finding.expect("deaths", deaths, i64::try_from(passages.len())?);
    let unfinished = swept.world.count("select count(*) from jobs where finished_at is null").await?;
    finding.expect("unfinished_kept", unfinished, i64::try_from(passages.len())? + 1);
    passed.borrow_mut().struck.extend(passages);
    swept.world.end().await?;
    Ok(finding)
}

/// Makes two jobs and an event for others look long finished, and leaves one job unfinished.
async fn retire(swept: &Swept<'_>, round: usize) -> Result<()> {
    let name = format!("round-{round}");
    let jobs = [0, 1, 2].map(|number| subject::job(&name, number, "succeed"));
    subject::commit(&swept.world.db, &jobs).await?;
    let done: Vec<String> = (0..2).map(|number| subject::job_id(&name, number).to_string()).collect();
    sqlx::query(
        "with ended as (delete from outbox where job_id = any($1) returning (tailcar_success_of(outbox, null)).*) \
         insert into job_success table ended",
    )
    .bind(&done)
    .execute(&swept.world.db)
    .await?;
    let sent = "select tailcar_publish('mail', 'sent'); \
                update job_success set finished_at = now() - interval '1 year'; \
                update integration_event set status = 'PUBLISHED', published_at = now() - interval '1 year'";
    sqlx::raw_sql(sent).execute(&swept.world.db).await?;
    Ok(())
}
