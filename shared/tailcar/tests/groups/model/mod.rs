//! Seeded sequences of everything that can happen to jobs in groups, on the real statements. [`Judge`] sees each claim and the
//! jobs after each step, and knows only what the limits promise. `MODEL_SEED` and `MODEL_CASES` choose other cases.

mod judge;
mod world;

use std::collections::BTreeSet;

use sqlx::PgPool;

use self::world::World;

const CASES: u64 = 18;
const STEPS: usize = 250;
/// Each frees at least one job of each group, unless a rate or an old lease is in the way.
const CALM_ROUNDS: usize = 400;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn no_limit_is_passed_and_all_jobs_end_whatever_the_interleaving(db: PgPool) {
        let (db, first) = (testkit::pools::crowd(&db, 9).await, setting("MODEL_SEED", 0));
        let mut reached = BTreeSet::new();
        for seed in first..first + setting("MODEL_CASES", CASES) {
            println!("MODEL_SEED={seed}");
            let mut world = World::new(&db, seed).await;
            for _ in 0..STEPS {
                Box::pin(world.step()).await;
            }
            let mut rounds = 0..CALM_ROUNDS;
            while !Box::pin(world.calm_round()).await {
                assert!(rounds.next().is_some(), "some jobs never end: {:#?}", world.judge.unfinished());
            }
            reached.append(&mut world.judge.reached);
        }
        let wanted = [
            "full group",
            "turn after an earlier job",
            "merged",
            "late commit",
            "full rate",
            "paused group",
            "expired",
            "refund",
            "waits for a rate",
        ];
        // Other cases may miss one by chance.
        if ["MODEL_SEED", "MODEL_CASES"].map(std::env::var_os) == [None, None] {
            assert_eq!(reached, wanted.into(), "the cases must reach each of these");
        } else {
            println!("reached: {reached:?}");
        }
    }
}
