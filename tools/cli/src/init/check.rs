//! Checks the times and batch sizes that a user has set in a template.
//!
//! Lambda would refuse some mistakes halfway through a deploy. With others the deploy succeeds, and then no consumer
//! starts, or messages are delivered again while their jobs still run. A size or window that is no number, such as a
//! `!Ref`, is left to CloudFormation.

use std::ops::RangeInclusive;

use yaml_rust2::{Yaml, YamlLoader};

use super::render::logical;

const WINDOW: &str = "MaximumBatchingWindowInSeconds";
/// One receive from SQS. Lambda needs a window to gather more.
const BATCH_WITHOUT_WINDOW_MAX: i64 = 10;
/// On a quiet queue Lambda may hold a message this long, however short the window is.
const QUIET_WAIT_SECONDS: i64 = 20;

/// Fails with the first mistake, after the name of its region.
pub(super) fn check<'a>(text: &str, destinations: impl Iterator<Item = &'a String>) -> Result<(), String> {
    // This also refuses a repeated key, of which SAM would silently take the last.
    let documents = YamlLoader::load_from_str(text).map_err(|error| {
        let line = text.lines().take(error.marker().line()).last().unwrap_or_default();
        format!("invalid YAML near `{}`: {}", line.trim(), error.info())
    })?;
    let [template] = &documents[..] else { return Err("a template is one YAML document".to_owned()) };
    let times =
        Times::read(&template["Mappings"]["Times"]["standard"]).map_err(|error| format!("times: {error}"))?;
    for name in destinations {
        let consumer = &template["Resources"][&*format!("{}ConsumerFunction", logical(name))];
        check_batches(&consumer["Properties"]["Events"]["Queue"]["Properties"], &times)
            .map_err(|error| format!("batches of {name}: {error}"))?;
    }
    Ok(())
}

/// In seconds.
struct Times {
    lease: i64,
    visibility: i64,
}

impl Times {
    fn read(profile: &Yaml) -> Result<Self, String> {
        let seconds =
            |name, allowed| number(profile, name, allowed)?.ok_or(format!("{name} must be a whole number"));
        // The upper limits are Lambda's and SQS's. A consumer keeps its last second for giving jobs back.
        let lease = seconds("ConsumerTimeout", 3..=900)? + seconds("LeaseMargin", 1..=900)?;
        let visibility = seconds("Visibility", 1..=43_200)?;
        if visibility <= lease {
            return Err(format!("Visibility must be above {lease}, which is ConsumerTimeout + LeaseMargin"));
        }
        if seconds("ReconcilerDelay", i64::MIN..=i64::MAX)? < visibility {
            return Err(format!("ReconcilerDelay must be at least {visibility}, which is Visibility"));
        }
        Ok(Self { lease, visibility })
    }
}

fn check_batches(source: &Yaml, times: &Times) -> Result<(), String> {
    let size = number(source, "BatchSize", 1..=10_000)?;
    let window = if source[WINDOW].is_badvalue() { Some(0) } else { number(source, WINDOW, 0..=300)? };
    if window == Some(0) && size.is_some_and(|size| size > BATCH_WITHOUT_WINDOW_MAX) {
        return Err(format!("a BatchSize above {BATCH_WITHOUT_WINDOW_MAX} needs `{WINDOW}: 1` or more"));
    }
    // The visibility timeout already runs while Lambda gathers the batch.
    let wait = window.filter(|window| *window > 0).map_or(0, |window| window.max(QUIET_WAIT_SECONDS));
    if times.visibility <= wait + times.lease {
        return Err(format!(
            "Visibility must be above {}, since a message may wait {wait} s for its batch and its job is then leased for {} s",
            wait + times.lease,
            times.lease
        ));
    }
    Ok(())
}

/// `None` unless it is a whole number, with or without quotes.
fn number(mapping: &Yaml, name: &str, allowed: RangeInclusive<i64>) -> Result<Option<i64>, String> {
    match mapping[name].as_i64().or_else(|| mapping[name].as_str()?.parse().ok()) {
        Some(number) if !allowed.contains(&number) => {
            Err(format!("{name} must be from {} to {}, not {number}", allowed.start(), allowed.end()))
        }
        number => Ok(number),
    }
}
