//! Tests the protocol against a model: random sequences of everything that can happen run on the real
//! statements and on a small reference in memory. After every step all rows are compared, and each job must
//! be in exactly one state table.
//!
//! A case is a list of operations. One that fails is shortened as far as possible and printed. The cases are
//! always the same unless `MODEL_CASES`, `MODEL_STEPS` or `MODEL_SEED` is set. Time is moved by hand in both,
//! and operations run one after another; `rivals.rs` tests what happens at the same moment.

mod calm;
mod operations;
mod outcome;
mod real;
mod reference;
mod rows;
mod seen;
mod seldom;
mod shrink;
mod subject;
mod transitions;

use std::cell::RefCell;

use proptest::test_runner::{Config, RngAlgorithm, TestCaseError, TestError, TestRng, TestRunner};
use sqlx::PgPool;
use tokio::runtime::Handle;

use crate::model::operations::Operation;
use crate::model::real::Real;
use crate::model::reference::Reference;
use crate::model::seen::Seen;

/// Cases per run, and operations per case: as many as `make test` can afford.
const CASES: u32 = 24;
const STEPS: usize = 40;
/// A seed whose cases reach every interesting place; [`Seen`] lists those.
const SEED: u64 = 3;

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn store_moves_every_row_as_the_reference_says_whatever_the_interleaving(db: PgPool) {
        Real::prepare(&db).await;
        let handle = Handle::current();
        let cases = move || draw_cases(&|case| handle.block_on(run(&db, case)));

        let outcome = tokio::task::spawn_blocking(cases).await.unwrap();

        match outcome {
            Ok(seen)
                if ["MODEL_CASES", "MODEL_STEPS", "MODEL_SEED"].map(std::env::var_os)
                    == [None, None, None] =>
            {
                assert_eq!(seen.missing(), Vec::<String>::new(), "no case reached these");
            }
            Ok(seen) => println!("not met: {:?}", seen.missing()),
            Err(report) => panic!("{report}"),
        }
    }
}

/// Draws and runs cases; returns what they have reached, or a report on the shortest one that fails.
fn draw_cases(run: &impl Fn(&[Operation]) -> Result<Seen, String>) -> Result<Seen, String> {
    let seed: u64 = setting("MODEL_SEED", SEED);
    let config = Config {
        cases: setting("MODEL_CASES", CASES),
        failure_persistence: None,
        max_shrink_iters: 0,
        ..Config::default()
    };
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
    let steps = operations::case(setting("MODEL_STEPS", STEPS));
    let met = RefCell::new(run(&seldom::opening())?);
    let failed = TestRunner::new_with_rng(config, rng).run(&steps, |case| {
        let in_case = run(&case).map_err(TestCaseError::fail)?;
        met.borrow_mut().add(in_case);
        Ok(())
    });
    match failed {
        Ok(()) => Ok(met.into_inner()),
        Err(TestError::Fail(_, case)) => Err(shrink::report(seed, case, run)),
        Err(other) => Err(other.to_string()),
    }
}

/// Runs one case on empty tables, then the calm rounds that must finish every job.
async fn run(db: &PgPool, case: &[Operation]) -> Result<Seen, String> {
    let mut reference = Reference::default();
    let mut real = Real::start(db).await;
    let mut seen = Seen::default();
    for operation in case {
        step(&mut reference, &mut real, operation, &mut seen).await?;
    }
    for _ in 0..calm::ROUNDS {
        if reference.unfinished().is_empty() {
            return Ok(seen);
        }
        for operation in calm::round(reference.queue.len()) {
            step(&mut reference, &mut real, &operation, &mut seen).await?;
        }
    }
    Err(format!("after {} calm rounds {:?} are not finished", calm::ROUNDS, reference.unfinished()))
}

/// Runs one operation on both, and compares everything.
async fn step(
    reference: &mut Reference,
    real: &mut Real,
    operation: &Operation,
    seen: &mut Seen,
) -> Result<(), String> {
    let found = real.run(operation, reference).await;
    let expected = reference.run(operation);
    if found != expected {
        return Err(format!("{operation:?} answered\n    {found:?}\n  expected\n    {expected:?}"));
    }
    seen.note(&expected);
    seen.note_second_lives(reference.second_lives());
    seen.record_failure_jobs(&reference.failure_rows());
    let differences = rows::differences(&reference.rows(), &real.rows().await);
    if !differences.is_empty() {
        return Err(format!("after {operation:?} rows differ:\n{differences}"));
    }
    if let Some(broken) = real.inconsistencies().await.first() {
        return Err(format!("after {operation:?}: {broken}"));
    }
    reference.check().map_err(|broken| format!("after {operation:?}: {broken}"))
}

fn setting<T: std::str::FromStr>(name: &str, default: T) -> T {
    std::env::var(name).ok().map_or(default, |text| text.parse().ok().expect("a number"))
}
