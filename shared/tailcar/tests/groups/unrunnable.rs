//! Under each kind of limit, unrunnable jobs are reported and keep no other job from running.

use sqlx::PgPool;
use tailcar::monitor::Gauges;
use tailcar::{Limit, Payload};

use crate::groups::outbox::{HOUR, Index, Outbox, jobs};
use crate::groups::pages::problems;

const MINUTE: std::time::Duration = std::time::Duration::from_mins(1);

impl Outbox {
    /// A release that cannot read the job's payload claims it.
    async fn refuse(&self, key: &str) {
        let claim = self.start(key).await;
        let (id, token) = (claim.job_id(), claim.claimed_by());
        self.execute(&format!("select tailcar_fail('{id}', '{token}', 'unrunnable', 'no locale')")).await;
    }

    /// Runs jobs, of which only `good` is runnable, until that has its turn. Returns how many were tried before it.
    async fn tries_before(&self, good: &str) -> usize {
        let mut tries = 0;
        while tries < 50 {
            self.elapse(2).await;
            for key in self.send().await {
                if key == good {
                    return tries;
                }
                self.refuse(&key).await;
                tries += 1;
            }
        }
        tries
    }

    async fn is_failing(&self) -> bool {
        !Gauges::read(&self.db, Vec::new(), [].into()).await.unwrap().failing.is_empty()
    }

    async fn clear(&self) {
        self.execute("truncate job, tailcar_admission").await;
    }
}

fn each_limit() -> [Limit; 5] {
    let latest = Limit::latest(MINUTE, 10 * MINUTE);
    [
        Limit::concurrency(1),
        Limit::in_order(),
        latest,
        Limit::group_rate(1, HOUR),
        Limit::destination_rate(1, HOUR),
    ]
}

#[testkit::test(OwnSchema, medium)]
async fn unrunnable_job_is_a_problem_whatever_limit_it_waits_for(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    for limit in each_limit() {
        outbox.limit(&[limit]).await;
        outbox.add(&["a1"]).await;
        outbox.elapse(2).await;
        assert_eq!(outbox.send().await, ["a1"]);
        outbox.refuse("a1").await;
        outbox.elapse(1).await;
        outbox.add(&["a2"]).await;

        outbox.send().await;

        assert_eq!(problems(&outbox).await, ["bad_payload"], "{limit:?}");
        outbox.clear().await;
    }
}

#[testkit::test(OwnSchema, medium)]
async fn debouncing_hides_no_release_that_cannot_run_a_groups_jobs(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(MINUTE, 10 * MINUTE)], &[]).await;
    for number in 0..4 {
        let key = format!("a{number}");
        outbox.add(&[&key]).await;
        outbox.elapse(2).await;
        assert_eq!(outbox.send().await, [&*key]);
        outbox.refuse(&key).await;

        assert_eq!(problems(&outbox).await == ["bad_payload"], number > 0, "{key}");
        assert_eq!(outbox.is_failing().await, number == 3, "{key}");
        assert_eq!(
            outbox.text("select unrunnable_count from outbox").await,
            "1",
            "each job gets all its waits"
        );
    }

    outbox.add(&["a4"]).await;
    outbox.elapse(2).await;
    assert_eq!(outbox.drain().await, ["a4"]);
    assert!(problems(&outbox).await.is_empty() && !outbox.is_failing().await);
}

#[testkit::test(OwnSchema)]
async fn single_unrunnable_job_fires_the_alarm_once_it_blocks_an_ordered_group(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &["a1"]).await;
    outbox.send().await;
    outbox.refuse("a1").await;
    outbox.elapse(6).await;
    assert!(!outbox.is_failing().await);

    outbox.add(&["a2"]).await;

    assert!(outbox.is_failing().await);
    assert_eq!(outbox.drain().await, ["a1", "a2"], "it has kept its place");
}

#[testkit::test(OwnSchema, medium)]
async fn job_behind_unrunnable_ones_runs_once_each_of_them_has_been_tried(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let rates = [(Limit::group_rate(1, MINUTE), "a"), (Limit::destination_rate(1, MINUTE), "")];
    for (limit, group) in
        [(Limit::concurrency(1), "a"), (Limit::latest(HOUR, HOUR), "")].into_iter().chain(rates)
    {
        outbox.limit(&[limit]).await;
        outbox.enqueue(jobs(group, 1..=6)).await;

        assert_eq!(outbox.tries_before(&format!("{group}6")).await, 5, "{limit:?}");
        outbox.clear().await;
    }
}

#[testkit::test(OwnSchema)]
async fn jobs_of_a_removed_type_do_not_starve_a_debounced_group(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(MINUTE, HOUR)], &[]).await;
    let removed = "select tailcar_enqueue_in_group('a', 'fax', key => 'fax' || n, destination => 'sync')
                     from generate_series(1, 5) as n";
    outbox.execute(removed).await;
    outbox.enqueue([Index {}.key("good").group("a")]).await;

    assert!(outbox.tries_before("good").await <= 5);
}
