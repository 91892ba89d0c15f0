//! Injects a fault before and after every fault point that a component passes, then lets the schedules repair
//! the result.
//!
//! The points are not listed: runs without a fault record which ones the component passes, and those that it passes
//! in each run are tested N times. A point in the source that no component passes in each run is a violation too.

mod case;
mod subjects;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use fastrand::Rng;
use system_tests::functions::Functions;
use system_tests::servers::{RECEIVES_MAX, Servers};
use system_tests::{Result, points};

use crate::report::Finding;
use crate::{Extent, Scenario};
use case::Case;
use subjects::{Blow, Subjects};

/// The points that any case has passed so far.
pub type Passed = Rc<RefCell<BTreeSet<String>>>;

/// How many runs without a fault must pass a point. With `POINTS_N=0` there is only one such run.
const WATCHES: u32 = 3;

/// How often a fault is tried if the component does not reach its point.
const TRIES: u32 = 3;

/// Points that no case passes, with the reason.
const NOT_PASSED: [(&str, &str); 53] = [
    ("poller::long_poll.", "only reads"),
    ("filter::unsent_events.", "only reads"),
    ("filter::waiting_parents.", "only reads"),
    ("released::groups.", "only reads"),
    ("parents::about_", "only reads, for a preview"),
    ("source::", "only reads: no lock is held and nothing has changed while a source is fetched"),
    ("collect::limit_lock_wait.", "only a setting, in a transaction that is struck just before and after it"),
    ("gauges::", "the monitor only reads"),
    ("window::newest_windows.", "the monitor only reads"),
    ("backend::", "only reads"),
    ("session::restore.", "only changes settings of a worker's session, after its job has committed"),
    ("open_transactions::", "only reads, and only while an old snapshot makes rescans slow"),
    ("watchdog::", "only reads, on a connection of its own"),
    (
        "exchange::commit.",
        "only where the default is above read committed; it leaves what the exchange before it does",
    ),
    (
        "history::",
        "reads, moves the end of a lease that has ended, or improves the error of a job that is dead",
    ),
    ("job_types::write.", "one statement of the migrator, repeated by its next call"),
    ("lookup::", "only reads"),
    ("parts::", "only reads"),
    ("inspect::job.", "only reads"),
    ("pipeline::", "only reads"),
    ("pages::", "only reads"),
    ("news::reread::", "one transaction, repeated at each start of a watch list"),
    (
        "explanation::gather::former_names.",
        "only reads, in a transaction that is struck just before and after it",
    ),
    ("explain::closes::last_before.", "only reads, and only after a halt in trading"),
    ("janitor::stored_retention.", "only reads, before a worker's janitor begins"),
    ("limits::write.", "one statement of the migrator, repeated by its next call"),
    ("local::missed_news::", "only reads, and only in a watch list"),
    ("local::unsent_events.", "only reads, and only in a local run"),
    ("select::previewed.", "only reads, and what it reads never changes"),
    ("select::dismissed.", "only reads"),
    ("hazards::", "only reads, before a redrive"),
    ("unrepeatable::jobs.", "only reads"),
    ("permission::is_owner.", "only reads"),
    ("unclaimed::sort.", "only reads, while nothing is claimed"),
    ("claim::refuse.", "one statement that leaves its job unclaimed, and only without a handler"),
    ("floor::", "only reads, and only while an old snapshot makes rescans slow"),
    ("claim::standing.", "only reads, between a claim and the start of a handler"),
    ("start_failure::record.", "the last statement of a process that could not start"),
    ("receive::record_", "one statement that touches no job, repeated after the next poll or failure"),
    ("sqs::queue_depth.", "the monitor only reads"),
    (
        "model::rows::",
        "no model is configured there; each statement is one transaction, and the pipeline's own tests end between them",
    ),
    ("model::c", "the calls at a chat server and through Converse, and no model is configured there"),
    (
        "explain::choice::",
        "no model is configured there; the pipeline's own test of order kills these jobs before they commit",
    ),
    ("explain::revise::moved.", "only reads, and only with a model"),
    ("price::night::", "only reads, in a transaction that is struck just before and after it"),
    ("price::session::lock_dates.", "only takes a lock, and only for extended hours"),
    ("explain::notify::told_in_the_night.", "only reads, and only with extended hours"),
    ("sfn::", "Temporal stands for it there; the base's own tests end between its calls"),
    ("secretsmanager::", "a test server has no secret; nothing is held while one is read"),
    ("sts::", "only explains a token that a database has refused, and a test server takes none"),
    ("smoke::", "requests of a person who tries a stack with jobs that have no effect"),
    (
        "runner::",
        "one statement that touches no job, repeated at each start of a migrator, a worker or a local run",
    ),
    (
        "roles::",
        "single statements of the migrator, repeated by its next call, and a worker's look at its own",
    ),
];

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

    let (mut landed, mut bypassed) = (0, 0);
    for Aimed { name, passage, blow } in blows(case, &passages, extent) {
        match strike(&mut subjects, &mut functions, &passage, &blow).await {
            Ok(Struck::Landed) => landed += 1,
            Ok(Struck::Missed) => finding.violate(format!("{name}: the fault did not happen")),
            Ok(Struck::Bypassed) => bypassed += i64::from(passages.remove(&passage)),
            Err(error) => finding.violate(format!("{name}: {error}")),
        }
        finding.violate_all(subjects.broken().await?.into_iter().map(|broken| format!("{name}: {broken}")));
    }
    if landed == 0 {
        finding.violate("no fault has happened");
    }
    finding.note("passages", i64::try_from(passages.len())?);
    finding.note("bypassed", bypassed);
    finding.note("blows", landed);
    finding.expect("bad_answers", i64::try_from(functions.counts().bad_answers)?, 0);
    passed.borrow_mut().extend(passages);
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

/// Compares the points that were passed with those in the source.
pub fn left_out(passed: &Passed) -> Result<Finding> {
    let mut finding = Finding::default();
    let all = points::passages()?;
    let passed = passed.borrow();
    finding.note("in_source", i64::try_from(all.len())?);
    finding.note("passed", i64::try_from(passed.len())?);
    for (point, _) in NOT_PASSED {
        if !all.iter().any(|name| name.starts_with(point)) {
            finding.violate(format!("{point} is listed in NOT_PASSED but is not in the source"));
        }
        if passed.iter().any(|name| name.starts_with(point)) {
            finding.violate(format!("{point} is listed in NOT_PASSED but was passed"));
        }
    }
    let excused = |name: &str| NOT_PASSED.iter().any(|(point, _)| name.starts_with(point));
    let left_out: Vec<_> =
        all.iter().filter(|name| !passed.contains(*name) && !excused(name)).cloned().collect();
    if !left_out.is_empty() {
        finding.violate(format!("never passed, or only by chance: {}", left_out.join(", ")));
    }
    Ok(finding)
}
