//! Compares a SAM template with the job types that the code declares.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};
use tailcar::{JobType, Pipeline};

/// The highest `maxReceiveCount` that SQS allows. The check never asks for more, however many attempts a job type has.
///
/// A message is received again only for a retry that is due within a minute. For a longer wait the message is deleted and a new
/// one is sent later, whose receive count starts again. So a job whose backoff grows beyond a minute uses few receives of any one
/// message.
const RECEIVES_MAX: i32 = 1_000;

/// Checks that the SAM `template` has queues for exactly the destinations to which `job_types` send their jobs, and that no two
/// of these types share a destination.
///
/// A destination has a queue `…-NAME` and a dead-letter queue `…-NAME-dead-letter`, and every function's variable `QUEUE_URLS`
/// lists exactly these destinations. `maxReceiveCount` must exceed the attempts of the queue's jobs by at least 3, or be SQS's
/// maximum of 1,000. The margin is for receives that use no attempt, as when a message arrives before its job is due, so that
/// these do not send it to the dead-letter queue.
///
/// # Panics
///
/// Panics if the template and the job types differ, and shows the difference.
pub fn assert_job_types(template: &str, job_types: &[JobType]) {
    let declared: BTreeSet<&str> = job_types.iter().map(|job_type| job_type.destination).collect();
    assert_eq!(
        declared.len(),
        job_types.len(),
        "two job types have the same destination, but its consumer can run only one of them"
    );
    assert_queues(template, job_types);
}

/// Like [`assert_job_types`] for a [`Pipeline`], in which job types may share a destination.
pub fn assert_pipeline(template: &str, pipeline: &Pipeline) {
    assert_queues(template, &pipeline.job_types());
}

fn assert_queues(template: &str, job_types: &[JobType]) {
    let declared: BTreeSet<&str> = job_types.iter().map(|job_type| job_type.destination).collect();
    let queues = queues(template);
    let dead = declared.iter().map(|name| format!("{name}-dead-letter"));
    let expected: BTreeSet<String> = declared.iter().map(ToString::to_string).chain(dead).collect();
    let found: BTreeSet<String> = queues.keys().map(ToString::to_string).collect();
    assert_eq!(found, expected, "queues of the template (left) and destinations in the code (right)");

    for job_type in job_types {
        let receives = queues[job_type.destination].unwrap_or_default();
        let (name, attempts) = (job_type.name, job_type.max_attempts);
        assert!(
            receives >= attempts.saturating_add(3).min(RECEIVES_MAX),
            "{name} jobs are tried {attempts} times, maxReceiveCount is {receives}"
        );
    }

    let mappings = mappings(template);
    assert!(!mappings.is_empty(), "the template has no QUEUE_URLS");
    for mapping in &mappings {
        let mapped: BTreeSet<&str> = mapping.keys().map(String::as_str).collect();
        assert_eq!(
            mapped, declared,
            "a QUEUE_URLS of the template (left) and destinations in the code (right)"
        );
    }
}

/// Returns the template's queues by name, without the prefix of the stack's name, each with its `maxReceiveCount`.
fn queues(template: &str) -> BTreeMap<&str, Option<i32>> {
    let blocks = template.split("QueueName: !Sub ${AWS::StackName}-").skip(1);
    let queues = blocks.filter_map(|block| {
        let name = block.split_whitespace().next()?;
        let (_, count) = block.split_once("maxReceiveCount: ").unzip();
        let digits = count.map(|text| text.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default());
        Some((name, digits.and_then(|digits| digits.parse().ok())))
    });
    queues.collect()
}

/// Returns the JSON object that follows each `QUEUE_URLS` in the template.
fn mappings(template: &str) -> Vec<Map<String, Value>> {
    let after = template.split("QUEUE_URLS:").skip(1);
    let texts = after.filter_map(|rest| rest.find('{').map(|start| &rest[start..]));
    texts
        .map(|text| {
            let first = serde_json::Deserializer::from_str(text).into_iter().next();
            first.expect("QUEUE_URLS is followed by an object").expect("QUEUE_URLS is a JSON object")
        })
        .collect()
}
