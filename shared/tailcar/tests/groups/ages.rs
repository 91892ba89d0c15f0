//! Each problem that depends on a job's age is found under each kind of limit, and a job that advances has none of them.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::Limit;
use tailcar::monitor::Gauges;

use crate::groups::outbox::{HOUR, Outbox, SYNC, jobs};
use crate::groups::pages::problems;

const MINUTE: Duration = Duration::from_mins(1);
const CLAIMED: &str = "from outbox where status = 'CLAIMED'";

fn each_limit() -> [(&'static str, Vec<Limit>); 6] {
    [
        ("none", vec![]),
        ("concurrency", vec![Limit::concurrency(1)]),
        ("in_order", vec![Limit::in_order()]),
        ("latest", vec![Limit::latest(MINUTE, 10 * MINUTE)]),
        ("rate", vec![Limit::destination_rate(1_000, HOUR)]),
        ("group rate", vec![Limit::group_rate(1_000, HOUR)]),
    ]
}

impl Outbox {
    /// Leaves only the job `a1`, whose message has just been sent.
    async fn begin(&self, limits: &[Limit]) {
        self.execute("truncate job, tailcar_admission, tailcar_worker, tailcar_backlog").await;
        self.limit(limits).await;
        self.add(&["a1"]).await;
        self.pass(2).await;
    }

    /// Lets time pass for claims, failures and steps too, and then does what a relay does.
    async fn pass(&self, minutes: u32) {
        self.elapse(minutes).await;
        let earlier = format!("- interval '{minutes} min'");
        self.execute(&format!(
            "update job_failure set failed_at = failed_at {earlier};
             update job_step set stepped_at = stepped_at {earlier};
             update outbox
                set claimed_by = overlay(replace(claimed_by::text, '-', '')
                                         placing lpad(to_hex(tailcar_claimed_ms(claimed_by) - {minutes} * 60000), 12, '0') from 1)::uuid,
                    lease_until = now() + interval '1 hour'
              where claimed_by is not null"
        ))
        .await;
        self.send().await;
    }

    /// Runs `a1` so many times, two minutes apart, and ends each attempt with the SQL call `ending`.
    async fn attempts(&self, times: u32, ending: &str) {
        for _ in 0..times {
            let _claim = self.start("a1").await;
            self.execute(&format!("select {ending} {CLAIMED}")).await;
            self.pass(2).await;
        }
    }

    /// Brings about the problem `kind`, beginning with the job `a1` just sent.
    async fn provoke(&self, kind: &str) {
        match kind {
            "stalled" => self.pass(6).await,
            "no_worker" => {
                let stopped = r#"select tailcar_heartbeat(gen_random_uuid(), 'web', 7, '', null, '{"sync": 2}', false, '1 min', 0, '{}',
                                                          null, null, '1 day', false, 'running', 'running', '{}');
                                 update tailcar_worker set has_stopped = true"#;
                self.execute(stopped).await;
                self.pass(2).await;
            }
            "failing" => self.attempts(9, "tailcar_give_back(outbox, 'retry', '1 min', 'down', null)").await,
            "interrupted" => {
                self.attempts(4, "tailcar_give_back(outbox, 'block', '1 min', 'locked', 'LOCK')").await
            }
            "bad_payload" => {
                self.attempts(1, "tailcar_fail(job_id, claimed_by, 'unrunnable', 'no locale')").await
            }
            "no_handler" => {
                self.attempts(1, "tailcar_end_attempt(job_id, claimed_by, 'unrunnable', 'no handler', null, 'UNKNOWN_JOB_TYPE')").await;
            }
            "long_running" => {
                let _claim = self.start("a1").await;
                self.pass(121).await;
            }
            "behind" => self.wait_beside_a_running_job(16).await,
            "growing" => {
                self.enqueue(
                    (1..=150).flat_map(|length| jobs(&"g".repeat(length), 1..=1).collect::<Vec<_>>()),
                )
                .await;
                self.wait_beside_a_running_job(1).await;
                let measurements = "insert into tailcar_backlog (destination, measured_at, jobs)
                                    select 'sync', now() - n * interval '1 min', 150 - n from generate_series(0, 16) as n";
                self.execute(measurements).await;
            }
            _ => unreachable!("{kind}"),
        }
    }

    async fn wait_beside_a_running_job(&self, minutes: u32) {
        let _claim = self.start("a1").await;
        self.add(&["b1"]).await;
        for _ in 0..=minutes {
            self.pass(1).await;
        }
    }

    /// The age that the alarm `OldestJob` sees, and whether the alarm `Failing` fires.
    async fn alarms(&self) -> (Duration, bool) {
        let gauges = Gauges::read(&self.db, vec![SYNC.to_owned()], [].into()).await.unwrap();
        (gauges.unfinished.iter().map(|jobs| jobs.oldest).max().unwrap(), !gauges.failing.is_empty())
    }
}

#[testkit::test(OwnSchema)]
async fn each_problem_that_depends_on_age_is_found_under_each_kind_of_limit(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let mut wrong = Vec::new();
    for (name, limits) in each_limit() {
        for kind in [
            "stalled",
            "no_worker",
            "failing",
            "interrupted",
            "bad_payload",
            "no_handler",
            "long_running",
            "behind",
            "growing",
        ] {
            outbox.begin(&limits).await;
            assert_eq!(problems(&outbox).await, [""; 0], "{name}");

            outbox.provoke(kind).await;

            let found = problems(&outbox).await;
            if found != [kind] {
                wrong.push(format!("{kind} under {name}: {found:?}"));
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
}

#[testkit::test(OwnSchema)]
async fn long_job_is_no_problem_and_fires_no_alarm_until_it_stops_advancing(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let step =
        format!(r#"select tailcar_complete_with(job_id, claimed_by, 1, '{{"checkpoint": 1}}') {CLAIMED}"#);
    for (name, limits) in each_limit() {
        outbox.begin(&limits).await;
        let assert_well = async |when: &str| {
            let (found, (oldest, is_failing)) = (problems(&outbox).await, outbox.alarms().await);
            assert!(
                found.is_empty() && oldest < 15 * MINUTE && !is_failing,
                "{name}, {when}: {found:?} {oldest:?} {is_failing}"
            );
        };
        for round in 0..4 {
            outbox.attempts(2, "tailcar_give_back(outbox, 'retry', '1 min', 'down', null)").await;
            let _claim = outbox.start("a1").await;
            if round == 0 && ["concurrency", "in_order", "latest"].contains(&name) {
                outbox.add(&["a2"]).await;
            }
            outbox.pass(6).await;
            assert_well("in a step").await;
            outbox.execute(&step).await;
            outbox.send().await;
            assert_well("between steps").await;
        }

        outbox.pass(16).await;
        assert_eq!(problems(&outbox).await, ["stalled"], "{name}");
        let _claim = outbox.start("a1").await;
        outbox.pass(16).await;
        assert_eq!(problems(&outbox).await, ["long_running"], "{name}");
        assert!(outbox.alarms().await.0 >= 15 * MINUTE, "{name}");
    }
}
