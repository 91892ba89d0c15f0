//! The AWS resources, such as queues, that a pipeline's code needs in its CloudFormation stack. `tailcar init` makes a template
//! from these needs, and a deploy checks that the template still fits the code.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::JobType;

/// The range within which a queue's `maxReceiveCount` is chosen. The minimum leaves room for deliveries that use up none of a
/// job's attempts, and the maximum is the limit of SQS.
const RECEIVES: (i32, i32) = (20, 1_000);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Needs {
    pub destinations: BTreeMap<String, Destination>,
    #[serde(default)]
    pub event_queues: BTreeSet<String>,
    #[serde(default)]
    pub artifacts: bool,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub received_queues: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destination {
    /// The queue's `maxReceiveCount`.
    max_receives: i32,
    /// Whether long-running worker processes run the jobs of this queue, so that it needs no Lambda function as its consumer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub for_workers: bool,
}

impl Needs {
    pub fn new(job_types: &[JobType], event_queues: &[String], artifacts: bool) -> Self {
        let mut destinations = BTreeMap::<String, Destination>::new();
        for job_type in job_types {
            let receives = &mut destinations.entry(job_type.destination.to_owned()).or_default().max_receives;
            *receives = job_type.max_attempts.saturating_add(3).clamp(RECEIVES.0, RECEIVES.1).max(*receives);
        }
        Self {
            destinations,
            event_queues: event_queues.iter().cloned().collect(),
            artifacts,
            received_queues: BTreeSet::new(),
        }
    }

    pub fn leaving_to_workers(mut self, names: &BTreeSet<String>) -> Self {
        for (name, destination) in &mut self.destinations {
            destination.for_workers = names.contains(name);
        }
        self
    }

    /// Compares these needs with `template`, which is the JSON of the needs that the template was made from. The error names each
    /// difference.
    pub(super) fn compare(&self, template: &str) -> Result<(), String> {
        let template: Self =
            serde_json::from_str(template).map_err(|error| format!("TAILCAR_PIPELINE: {error}"))?;
        let (code, template) = (self.parts(), template.parts());
        let missing = code.difference(&template).map(|part| format!("only the code has {part}"));
        let extra = template.difference(&code).map(|part| format!("only the template has {part}"));
        let differences: Vec<String> = missing.chain(extra).collect();
        if differences.is_empty() { Ok(()) } else { Err(differences.join("; ")) }
    }

    fn parts(&self) -> BTreeSet<String> {
        let destinations = self.destinations.iter().map(|(name, queue)| {
            let host = if queue.for_workers { " for workers" } else { "" };
            format!("the destination {name}{host} with {} deliveries", queue.max_receives)
        });
        let event_queues = self.event_queues.iter().map(|name| format!("the event queue {name}"));
        let received = self.received_queues.iter().map(|name| format!("the received queue {name}"));
        destinations
            .chain(event_queues)
            .chain(received)
            .chain(self.artifacts.then(|| "artifacts".to_owned()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_difference_from_the_template_is_named_and_another_type_in_a_destination_is_none() {
        let [mail, other] =
            ["mail", "other"].map(|name| JobType::new(name).destination("mail").max_attempts(8));
        let template = serde_json::to_string(&Needs::new(&[mail], &[], true)).unwrap();

        assert_eq!(Needs::new(&[mail, other], &[], true).compare(&template), Ok(()));
        assert_eq!(
            Needs::new(&[other.max_attempts(30), mail], &["audit".to_owned()], false)
                .compare(&template)
                .unwrap_err(),
            "only the code has the destination mail with 33 deliveries; only the code has the event queue audit; \
             only the template has artifacts; only the template has the destination mail with 20 deliveries"
        );
    }
}
