//! A bad day costs time and nothing else: a provider is down for hours, with a pause, and the database restarts.
//!
//! 5,000 jobs with `retry_for` meet a provider that is down for six simulated hours, and a database that is down for 14 s just
//! after their calls. The queue allows only a fifth of them in flight. No job may die, no call may be repeated, and a healthy job
//! type in the same queue must never wait. With `POINTS_N` below 2 there are 1,000 jobs.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use system_tests::Result;
use system_tests::functions::{Consumers, Functions};
use system_tests::mail_provider::MailProvider;
use system_tests::sandbox::{Invoked, Sandbox};
use system_tests::servers::Servers;
use system_tests::simulated_sqs::SimulatedSqs;
use system_tests::subject::{self, CONSUMER, DESTINATION, MAIL_PROVIDER, OUTAGE};
use system_tests::world::{FUNCTION_TIMEOUT, World};
use testkit::network::Network;

use crate::report::Finding;
use crate::{Extent, Scenario, scene};

const STEP: Duration = Duration::from_mins(2);
/// The steps of the outage in which the mails are enqueued, and in which their destination is paused.
const ARRIVALS: u64 = 50;
const PAUSED: std::ops::Range<u64> = 90..105;
const RESTART: Duration = Duration::from_secs(14);
/// Enough to see how many calls new jobs make at once.
const MAILS_BEFORE: u64 = 30;
/// The template's `maxReceiveCount` is at least this.
const RECEIVES_MAX: u32 = 20;

pub fn all(servers: &Servers, extent: Extent) -> Vec<(&'static str, Scenario<'_>)> {
    // Its steps follow each other, so with 5,000 mails it outlasts one round of all other scenarios.
    let mails = match (extent.n, extent.points) {
        (..=20, _) => 200,
        (_, ..=1) => 1_000,
        _ => 5_000,
    };
    vec![
        ("bad day", Box::pin(bad_day(servers, mails)) as Scenario),
        ("consumer that cannot start", Box::pin(cannot_start(servers))),
    ]
}

async fn bad_day(servers: &Servers, mails: u64) -> Result<Finding> {
    let world = servers.world("bad-day").await?;
    let (provider, database) = (MailProvider::start().await, world.network().await);
    // Far fewer messages may be in flight than there are jobs, as with SQS's 120,000 in a large outage.
    let sqs = SimulatedSqs::start(usize::try_from(mails)? / 5).await;
    let mut day = Day::start(&world, &sqs, &provider, &database).await?;
    let mut finding = Finding::default();

    day.enqueue_mails(MAILS_BEFORE).await?;
    day.work().await?;
    let calls_of_new_jobs = i64::try_from(provider.calls_at_once())?;
    finding.expect("calls_at_once_before", calls_of_new_jobs, 10);

    provider.books.send_modify(|books| books.is_down = true);
    finding.expect("healthy_jobs_that_waited", day.outage(mails).await?, 0);
    finding.note("refused_calls", i64::try_from(provider.books.borrow().refused)?);
    provider.books.send_modify(|books| books.is_down = false);

    day.time_passes(subject::MAIL.backoff.cap).await?;
    tokio::try_join!(day.work(), restart_during_calls(&database, &provider))?;
    day.time_passes(STEP).await?;
    day.work().await?;
    finding.expect("calls_at_once_after", i64::try_from(provider.calls_at_once())?, calls_of_new_jobs);

    let sent = provider.books.borrow().sent.clone();
    let distinct = sent.iter().collect::<BTreeSet<_>>().len();
    finding.expect("mails", i64::try_from(distinct)?, i64::try_from(MAILS_BEFORE + mails)?);
    finding.expect("mails_sent_twice", i64::try_from(sent.len() - distinct)?, 0);
    finding.expect(
        "not_succeeded",
        world.count("select count(*) from jobs where status <> 'SUCCEEDED'").await?,
        0,
    );
    finding.expect("messages_left", i64::try_from(sqs.depth())?, 0);
    finding.expect("dead_letters", sqs.receives_peak().saturating_sub(RECEIVES_MAX), 0);
    finding.violate_all(system_tests::invariants::broken(&world.db).await?);
    drop(day);
    world.end().await?;
    Ok(finding)
}

/// The worst moment: mails have gone out, and their jobs are not yet completed.
async fn restart_during_calls(database: &Network, provider: &MailProvider) -> Result<()> {
    let (mut books, before) = (provider.books.subscribe(), provider.books.borrow().sent.len());
    tokio::time::timeout(FUNCTION_TIMEOUT * 6, books.wait_for(|books| books.sent.len() > before)).await??;
    database.go_down();
    tokio::time::sleep(RESTART).await;
    database.come_up();
    Ok(())
}

struct Day<'a> {
    world: &'a World,
    sqs: &'a SimulatedSqs,
    relay: Sandbox,
    consumer: Sandbox,
    others: Functions<'a>,
    mails: u64,
}

impl<'a> Day<'a> {
    async fn start(
        world: &'a World,
        sqs: &'a SimulatedSqs,
        provider: &MailProvider,
        database: &Network,
    ) -> Result<Self> {
        let environment = world
            .environment(DESTINATION)
            .through(database)
            .with("AWS_ENDPOINT_URL_SQS", sqs.url())
            .with(MAIL_PROVIDER, provider.url());
        let (relay, consumer) =
            (world.start("relay", &environment).await?, world.start(CONSUMER, &environment).await?);
        Ok(Self { world, sqs, relay, consumer, others: Functions::new(world, Consumers::Subject), mails: 0 })
    }

    /// Returns how many healthy jobs were not done in the step in which they were enqueued.
    async fn outage(&mut self, mails: u64) -> Result<i64> {
        let mut waited = 0;
        for step in 0..OUTAGE.as_secs() / STEP.as_secs() {
            if step < ARRIVALS {
                self.enqueue_mails(mails / ARRIVALS).await?;
            }
            if step == PAUSED.start {
                self.operate(json!({ "action": "pause", "seconds": OUTAGE.as_secs() })).await?;
            } else if step == PAUSED.end {
                self.operate(json!({ "action": "resume" })).await?;
            }
            if !PAUSED.contains(&step) {
                subject::commit(&self.world.db, &[subject::job("healthy", i64::try_from(step)?, "succeed")])
                    .await?;
            }
            self.work().await?;
            waited += self
                .world
                .count("select count(*) from jobs where job_type = 'subject' and finished_at is null")
                .await?;
            self.time_passes(STEP).await?;
        }
        Ok(waited)
    }

    async fn enqueue_mails(&mut self, count: u64) -> Result<()> {
        let mails: Vec<_> = (self.mails..self.mails + count).map(subject::mail).collect();
        self.mails += count;
        subject::commit(&self.world.db, &mails).await
    }

    async fn operate(&mut self, mut request: Value) -> Result<()> {
        (request["destination"], request["who"], request["why"]) =
            (json!(DESTINATION), json!("faults"), json!("test"));
        self.others.invoke("operator", request).await.map(drop)
    }

    /// Sends and delivers all that is due.
    async fn work(&mut self) -> Result<()> {
        let mapping = self.world.mapping(DESTINATION);
        loop {
            if let Some(batch) = self.sqs.receive() {
                self.sqs.settle(&batch, &self.consumer.invoke(mapping.event(&batch), FUNCTION_TIMEOUT).await);
                continue;
            }
            let depth = self.sqs.depth();
            self.relay.invoke(json!({}), FUNCTION_TIMEOUT).await;
            if self.sqs.depth() == depth {
                return Ok(());
            }
        }
    }

    async fn time_passes(&mut self, by: Duration) -> Result<()> {
        // Not afterwards: it would take the messages that the jump has left undelivered for lost.
        self.others.invoke("reconciler", json!({})).await?;
        self.sqs.time_passes(by);
        self.world.time_passes(by).await
    }
}

/// It fails no attempt, so only its own report can say why the jobs wait.
async fn cannot_start(servers: &Servers) -> Result<Finding> {
    let world = scene::sent(servers.world("bad-day").await?, &["succeed"]).await?;
    let mut finding = Finding::default();
    let environment = world.environment(DESTINATION).with(MAIL_PROVIDER, "mail.example");
    let invoked =
        world.start(CONSUMER, &environment).await?.invoke(json!({ "Records": [] }), FUNCTION_TIMEOUT).await;
    if !matches!(invoked, Invoked::Died(_)) {
        finding.violate(format!("it started: {invoked:?}"));
    }
    let log = std::fs::read_to_string(world.log(CONSUMER))?;
    finding.expect(
        "metrics_for_the_alarm",
        i64::try_from(log.matches(r#""FailingDestinations":1"#).count())?,
        1,
    );

    let named = "select count(*) from tailcar_start_failure where error like '%relative URL without a base%'";
    finding.expect("errors_for_the_verdict", world.count(named).await?, 1);
    scene::rest(Functions::new(&world, Consumers::Subject), &world, &mut finding).await?;
    finding.expect(
        "failures_after_a_start",
        world.count("select count(*) from tailcar_start_failure").await?,
        0,
    );
    world.end().await?;
    Ok(finding)
}
