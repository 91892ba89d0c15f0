//! Which fault points a run must have struck. Without this check, a run that reaches fewer and fewer of them would still pass.
//!
//! A point counts if any case has struck it. So a case that passes it only by chance, as on a slow machine, fails nothing.

use std::collections::BTreeSet;

use system_tests::{Result, points};

use super::Passed;
use super::excuses::{DEPEND_ON_TIMING, NOT_IN_CONSUMERS, NOT_PASSED, points_of};
use crate::report::Finding;

/// The folders of the code that consumers run.
const CONSUMER_FOLDERS: [&str; 5] = [
    "shared/tailcar/src/attempt",
    "shared/tailcar/src/consumer",
    "shared/intraday/src/explain",
    "shared/intraday/src/news",
    "shared/intraday/src/price",
];

#[derive(Default)]
pub struct Coverage {
    pub struck: BTreeSet<String>,
    /// A case has passed these without a fault, and then not again.
    pub bypassed: BTreeSet<String>,
}

/// The scenarios that a run has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    All,
    /// All cases of consumers, as in CI.
    Consumers,
}

/// Compares the points that were struck with those in the source.
pub fn left_out(passed: &Passed, scope: Scope) -> Result<Finding> {
    let (mut finding, Coverage { struck, bypassed }) = (Finding::default(), &*passed.borrow());
    let all = points::passages(&points::ROOTS)?;
    let mut excused: BTreeSet<_> = points_of(NOT_PASSED).chain(points_of(DEPEND_ON_TIMING)).collect();
    for point in excused.iter().copied().chain(points_of(NOT_IN_CONSUMERS)) {
        if !all.iter().any(|passage| point_of(passage) == point) {
            finding.violate(format!("{point} is excused, but is not in the source"));
        }
    }
    let required = match scope {
        Scope::All => {
            for point in points_of(NOT_PASSED) {
                if struck.iter().any(|passage| point_of(passage) == point) {
                    finding.violate(format!("{point} is listed in NOT_PASSED, but was passed"));
                }
            }
            all
        }
        Scope::Consumers => {
            excused.extend(points_of(NOT_IN_CONSUMERS));
            &points::passages(&CONSUMER_FOLDERS)? | bypassed
        }
    };
    finding.note("required", i64::try_from(required.len())?);
    finding.note("struck", i64::try_from(struck.len())?);
    let is_left_out = |passage: &&String| !struck.contains(*passage) && !excused.contains(point_of(passage));
    let left_out: Vec<_> = required.iter().filter(is_left_out).map(String::as_str).collect();
    if !left_out.is_empty() {
        finding.violate(format!(
            "never passed, or only by chance: {}. Add a case, or an excuse to tests/faults/points/excuses.rs",
            left_out.join(", ")
        ));
    }
    Ok(finding)
}

fn point_of(passage: &str) -> &str {
    passage.trim_end_matches(".before").trim_end_matches(".after")
}
