//! Finds the declarations of a pipeline that contradict each other, before the pipeline starts.

use super::Pipeline;
use crate::job::job_type::destinations;
use crate::job::limit::{Limits, Turns};
use crate::job::payload;
use crate::process::Failed;
use crate::receive::{Subscription, is_fifo};
use crate::{JobType, Payload};

impl Pipeline {
    pub(crate) fn check(&self) -> Result<(), Failed> {
        let job_types = self.job_types();
        let mistakes: Vec<_> = self.mistakes.iter().cloned().chain(self.periodic.mistakes()).collect();
        if !mistakes.is_empty() {
            return Err(mistakes.join("; ").into());
        }
        if job_types.is_empty() && self.event_queues.is_empty() {
            return Err("the pipeline is empty: add a handler".into());
        }
        self.failure_jobs.check(&job_types)?;
        self.subscriptions.iter().try_for_each(|each| self.check_subscription(each))?;
        let known = destinations(&job_types);
        if let Some((name, (_, place))) = self.limits.iter().find(|(name, _)| !known.contains(&name.as_str()))
        {
            return Err(format!(
                "{place}: {name:?} has a limit, but no job type uses this destination; the known destinations are {known:?}"
            )
            .into());
        }
        for (name, (limits, place)) in &self.limits {
            self.check_latest(name, limits)
                .map_err(|mistake| format!("{place}: the `latest` limit of {name:?} {mistake}"))?;
        }
        if let Some(name) =
            self.periodic.job_types().find(|name| job_types.iter().all(|known| known.name != *name))
        {
            return Err(format!("job type {name} has a schedule but no handler").into());
        }
        if let Some(name) =
            self.for_workers.iter().find(|name| job_types.iter().all(|known| known.destination != *name))
        {
            return Err(format!("leave_to_workers({name:?}): no job type uses this destination").into());
        }
        if let Some(name) = self.reserved.keys().find(|name| !known.contains(&name.as_str())) {
            return Err(format!("reserve({name:?}, …): no job type uses this destination").into());
        }
        if let Some(name) = self.batch_concurrency.keys().find(|name| !known.contains(&name.as_str())) {
            return Err(
                format!("{name:?} has a batch concurrency, but no job type uses this destination").into()
            );
        }
        if let Some(name) =
            self.timeouts.keys().find(|name| job_types.iter().all(|known| known.name != *name))
        {
            return Err(format!("job type {name:?} has a timeout but no handler").into());
        }
        for (position, JobType { name, destination, .. }) in job_types.iter().enumerate() {
            if job_types[..position].iter().any(|earlier| earlier.name == *name) {
                return Err(format!("job type {name} has two handlers").into());
            }
            if self.event_queues.iter().any(|queue| queue == destination) {
                return Err(format!(
                    "{destination} is both an event queue and the destination of {name} jobs"
                )
                .into());
            }
            if !destination.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
                return Err(format!(
                    "destination {destination:?} for {name} jobs is not a valid SQS queue name: set a .destination(…) that \
                     contains only letters, digits, - and _"
                )
                .into());
            }
        }
        Ok(())
    }

    /// Returns the job types of `destination`, except those of failure jobs.
    pub(super) fn ordinary_types(&self, destination: &str) -> Vec<&'static str> {
        let here = self.job_types().into_iter().filter(|job_type| job_type.destination == destination);
        here.map(|job_type| job_type.name).filter(|name| !self.failure_jobs.is_failure_type(name)).collect()
    }

    /// A `latest` limit discards jobs, so it must be clear which types it is meant for.
    fn check_latest(&self, destination: &str, limits: &Limits) -> Result<(), String> {
        let Some(Turns::Latest { replaces, .. }) = limits.turns else { return Ok(()) };
        let (known, ordinary) = (self.job_types(), self.ordinary_types(destination));
        if replaces.is_empty() && ordinary.len() > 1 {
            return Err(format!(
                "would discard jobs of all its types, {ordinary:?}: name those that it may replace, with `.replaces(&[…])` in Rust or \
                 their `JobType`s in `replaces=[…]` in Python"
            ));
        }
        match replaces
            .iter()
            .find(|name| !known.iter().any(|each| (each.name, each.destination) == (**name, destination)))
        {
            Some(name) => Err(format!("replaces {name:?}, but its job types are {ordinary:?}")),
            None => Ok(()),
        }
    }

    fn check_subscription(&self, Subscription { queue, job_type }: &Subscription) -> Result<(), String> {
        let JobType { name, destination, .. } = job_type;
        let stem = queue.strip_suffix(".fifo").unwrap_or(queue);
        let turns = self.limits.get(*destination).and_then(|(limits, _)| limits.turns);
        let mistake = if stem.is_empty()
            || !stem.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        {
            "use a name that contains only letters, digits, - and _, not its URL or ARN".to_owned()
        } else if self.subscriptions.iter().filter(|each| each.queue == *queue).count() > 1 {
            "it is declared twice, but each message can become only one job".to_owned()
        } else if self.event_queues.contains(queue) {
            "the pipeline publishes to it, and would receive its own events".to_owned()
        } else if self.job_types().iter().all(|known| known.name != *name) {
            format!("job type {name} has no handler")
        } else if is_fifo(queue) && turns != Some(Turns::InOrder) {
            format!("it is a FIFO queue, so the destination {destination:?} needs an in_order limit")
        } else {
            return Ok(());
        };
        Err(format!("cannot receive from the queue {queue:?}: {mistake}"))
    }
}

/// Whether `P` reads the payload of a received message, and refuses one without a body, as a quarantined message's job has.
pub(super) fn holds_message<P: Payload>() -> bool {
    payload::read::<P>(r#"{"body": "", "attributes": {}, "id": ""}"#).is_ok()
        && payload::read::<P>("{}").is_err()
}
