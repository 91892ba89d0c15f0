//! Seeded tests that cross all features: limits, rates, parts, steps, copies, failure jobs and retention.
//!
//! [`crossing`] makes one move at a time, and judges every change. [`concurrent`] runs services, operators and real workers at once, and
//! judges what they have committed. In the long forms, `MODEL_SEED` chooses other cases, and `MODEL_CASES` more of the first kind.

mod concurrent;
mod crossing;

use sqlx::PgPool;

use self::concurrent::ISOLATION_LEVELS;

fn setting(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

mod medium {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn no_sequence_of_moves_breaks_a_rule_of_any_feature_and_all_jobs_end(db: PgPool) {
        crossing::run(&db, 0..4).await.assert_includes(crossing::COMMON_SITUATIONS);
    }

    #[testkit::test(OwnSchema)]
    async fn services_operators_and_workers_at_once_break_no_guarantee_at_any_isolation_level(db: PgPool) {
        for (seed, isolation) in (0..).zip(ISOLATION_LEVELS) {
            concurrent::run(&db, seed, isolation, 8).await;
        }
    }
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn no_sequence_of_moves_breaks_a_rule_of_any_feature_and_all_jobs_end(db: PgPool) {
        let (seed, cases) = (setting("MODEL_SEED"), setting("MODEL_CASES"));
        let first = seed.unwrap_or(4);

        let reached = crossing::run(&db, first..first + cases.unwrap_or(12)).await;

        // Other cases may miss a situation by chance.
        if seed.or(cases).is_none() {
            reached.assert_includes(crossing::COMMON_SITUATIONS);
            reached.assert_includes(crossing::RARE_SITUATIONS);
        }
    }

    #[testkit::test(OwnSchema)]
    async fn services_operators_and_workers_at_once_break_no_guarantee_at_any_isolation_level(db: PgPool) {
        for (seed, isolation) in (setting("MODEL_SEED").unwrap_or(3)..).zip(ISOLATION_LEVELS) {
            concurrent::run(&db, seed, isolation, 60).await;
        }
    }
}
