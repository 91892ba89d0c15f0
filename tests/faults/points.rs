//! Injects a fault before and after every fault point that a component passes, then lets the schedules repair
//! the result.
//!
//! The points are not listed: runs without a fault record which ones the component passes, and those that it passes
//! in each run are tested N times. [`coverage`] says which points must have been reached in the end.

mod case;
mod coverage;
mod excuses;
mod subjects;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use fastrand::Rng;
use system_tests::Result;
use system_tests::functions::Functions;
use system_tests::servers::{RECEIVES_MAX, Servers};

use crate::report::Finding;
use crate::{Extent, Scenario};
use case::Case;
pub use coverage::{Coverage, Scope, left_out};
use subjects::{Blow, Subjects};

/// What all cases have reached so far.
pub type Passed = Rc<RefCell<Coverage>>;

/// How many runs without a fault must pass a point. With `POINTS_N=0` there is only one such run.
const WATCHES: u32 = 3;

/// How often a fault is tried if the component does not reach its point.
const TRIES: u32 = 3;

/// Whether the scenarios with these `names` include every case of a consumer.
pub fn includes_all_consumers(names: &[&str]) -> bool {
    Case::ALL
        .into_iter()
        .map(Case::name)
        .filter(|name| name.contains("consumer"))
        .all(|name| names.contains(&name))
}

pub fn all<'a>(servers: &'a Servers, extent: Extent, passed: &Passed) -> Vec<(&'static str, Scenario<'a>)> {
    Case::ALL
        .into_iter()
        .map(|case| (case.name(), Box::pin(strike_all(servers, case, extent, Rc::clone(passed))) as Scenario))
        .collect()
}

async fn strike_all(servers: &Servers, case: Case, extent: Extent, passed: Passed) -> Result<Finding> {
    let mut world = servers.world_with("points", case.consumers().stack(), RECEIVES_MAX).await?;
    if case.has_events_for_others() {
        servers.add_event_queue(&mut world).await?;
    }
    if case == Case::Receiver {
        servers.add_received_queue(&mut world).await?;
    }
    if case.is_on_demand() {
        servers.add_wake_up_queue(&mut world).await?;
    }
    let mut subjects = Subjects::new(&world, case).await?;
    let mut functions = Functions::new(&world, case.consumers());
    let mut finding = Finding::default();
    let mut passages = discover(&mut subjects, &mut functions).await?;
    for _ in 1..if extent.points == 0 { 1 } else { WATCHES } {
        passages = &passages & &discover(&mut subjects, &mut functions).await?;
    }
    passages.retain(|passage| case.strikes(passage));

    let (mut landed, mut bypassed) = (0, BTreeSet::new());
    for Aimed { name, passage, blow } in blows(case, &passages, extent) {
        match strike(&mut subjects, &mut functions, &passage, &blow).await {
            Ok(Struck::Landed) => landed += 1,
            Ok(Struck::Missed) => finding.violate(format!("{name}: the fault did not happen")),
            Ok(Struck::Bypassed) => drop(bypassed.insert(passage)),
            Err(error) => finding.violate(format!("{name}: {error}")),
        }
        finding.violate_all(subjects.broken().await?.into_iter().map(|broken| format!("{name}: {broken}")));
    }
    if landed == 0 {
        finding.violate("no fault has happened");
    }
    passages.retain(|passage| !bypassed.contains(passage));
    finding.note("passages", i64::try_from(passages.len())?);
    finding.note("bypassed", i64::try_from(bypassed.len())?);
    finding.note("blows", landed);
    finding.expect("bad_answers", i64::try_from(functions.counts().bad_answers)?, 0);
    passed.borrow_mut().struck.extend(passages);
    passed.borrow_mut().bypassed.extend(bypassed);
    drop((functions, subjects));
    world.end().await?;
    Ok(finding)
}

#[derive(Clone)]
struct Aimed {
    name: String,
    passage: String,
    blow: Blow,
}

enum Struck {
    Landed,
    /// The component has passed the point, and the fault did not happen.
    Missed,
    /// No try has reached the point, so the watched runs passed it only by chance, as on a slow machine.
    Bypassed,
}

async fn strike(
    subjects: &mut Subjects<'_>,
    functions: &mut Functions<'_>,
    passage: &str,
    blow: &Blow,
) -> Result<Struck> {
    for _ in 0..TRIES {
        subjects.arrange(functions).await?;
        let landed = subjects.strike(functions, blow).await?;
        functions.settle().await?;
        if landed {
            return Ok(Struck::Landed);
        }
        if noted(subjects).contains(passage) {
            return Ok(Struck::Missed);
        }
    }
    Ok(Struck::Bypassed)
}

/// Every kind of fault for every passage, N times, in the order of the seed. With `POINTS_N=0` the seed chooses one fault
/// for each point.
fn blows(case: Case, passages: &BTreeSet<String>, extent: Extent) -> Vec<Aimed> {
    let mut by_point = BTreeMap::<&str, Vec<_>>::new();
    for passage in passages {
        let kinds =
            by_point.entry(passage.trim_end_matches(".before").trim_end_matches(".after")).or_default();
        let aimed = |kind, blow| Aimed { name: format!("{kind} {passage}"), passage: passage.clone(), blow };
        kinds.push(aimed("kill at", Blow::Kill(passage.clone())));
        if case.can_freeze() {
            kinds.push(aimed("freeze at", Blow::Freeze(passage.clone())));
        }
        if let Some(text) = statement(passage) {
            kinds.push(aimed("lose the answer of", Blow::LoseAnswer(text)));
        }
    }
    // Cases that share a point try different faults there.
    let mut dice = Rng::with_seed(extent.seed ^ ((case as u64) << 32));
    let mut blows: Vec<_> = match extent.points {
        0 => by_point.into_values().filter_map(|kinds| dice.choice(kinds)).collect(),
        times => (0..times).flat_map(|_| by_point.values().flatten().cloned()).collect(),
    };
    dice.shuffle(&mut blows);
    blows
}

/// The text by which the proxy recognises the statement at a passage. Each statement is used only once.
fn statement(passage: &str) -> Option<String> {
    let name = passage.strip_suffix(".after")?;
    let (module, last) = name.rsplit_once("::")?;
    match module {
        "s3" | "sqs" | "source" | "temporal" | "webhook" | "workflow" => None,
        _ if last.starts_with("commit") => Some("COMMIT".to_owned()),
        _ => Some(format!("-- {name}\n")),
    }
}

/// The points that the case passes in one run without a fault.
async fn discover(subjects: &mut Subjects<'_>, functions: &mut Functions<'_>) -> Result<BTreeSet<String>> {
    subjects.arrange(functions).await?;
    subjects.strike(functions, &Blow::Watch).await?;
    functions.settle().await?;
    let broken = subjects.broken().await?;
    if !broken.is_empty() {
        return Err(format!("broken without a fault: {}", broken.join(", ")).into());
    }
    Ok(noted(subjects))
}

/// The passages of the latest run. One that has passed no point leaves no file.
fn noted(subjects: &Subjects<'_>) -> BTreeSet<String> {
    std::fs::read_to_string(subjects.notes()).unwrap_or_default().lines().map(str::to_owned).collect()
}
