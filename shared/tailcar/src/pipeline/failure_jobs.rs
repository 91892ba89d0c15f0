//! Collects and checks a pipeline's declarations of failure jobs. A *failure job* is enqueued when a job of a given
//! type dies. An *undo job* is a kind of failure job. The database does that enqueuing, not this module.

use std::collections::BTreeMap;
use std::fmt;
use std::iter::successors;

use crate::JobType;

/// The failure job of each job type that has one.
#[derive(Default)]
pub(super) struct FailureJobs(BTreeMap<String, Declared>);

struct Declared {
    failure_type: String,
    is_undo: bool,
    /// Where it was declared, for error messages.
    place: String,
}

impl FailureJobs {
    pub fn add(
        &mut self,
        job_type: &str,
        failure_type: &str,
        is_undo: bool,
        place: impl fmt::Display,
    ) -> Result<(), String> {
        if let Some(earlier) = self.of(job_type) {
            return Err(format!(
                "{place}: job type {job_type} already has the {} job {earlier}",
                self.noun(job_type)
            ));
        }
        // The earlier declarations have no cycle, so this chain ends.
        let chain: Vec<_> = successors(Some(failure_type), |name| self.of(name)).collect();
        if chain.contains(&job_type) {
            return Err(format!(
                "{place}: the failure jobs {job_type} -> {} form a cycle, which could enqueue jobs forever",
                chain.join(" -> ")
            ));
        }
        self.0.insert(
            job_type.to_owned(),
            Declared { failure_type: failure_type.to_owned(), is_undo, place: place.to_string() },
        );
        Ok(())
    }

    pub fn of(&self, job_type: &str) -> Option<&str> {
        self.0.get(job_type).map(|declared| declared.failure_type.as_str())
    }

    pub fn has_undo_job(&self, job_type: &str) -> bool {
        self.0.get(job_type).is_some_and(|declared| declared.is_undo)
    }

    fn noun(&self, job_type: &str) -> &'static str {
        if self.has_undo_job(job_type) { "undo" } else { "failure" }
    }

    pub fn is_failure_type(&self, job_type: &str) -> bool {
        self.0.values().any(|declared| declared.failure_type == job_type)
    }

    /// Checks that both job types of each declaration are in `known`, the types that have a handler.
    ///
    /// The database enqueues a failure job from what it has stored about the two types, and it stores only types that have a
    /// handler.
    pub fn check(&self, known: &[JobType]) -> Result<(), String> {
        for (job_type, Declared { failure_type, place, .. }) in &self.0 {
            let is_unknown = |name: &&String| known.iter().all(|known| known.name != *name);
            if let Some(name) = [job_type, failure_type].into_iter().find(is_unknown) {
                return Err(format!(
                    "{place}: {job_type} has the {} job {failure_type}, but job type {name} has no handler",
                    self.noun(job_type)
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn declared(pairs: &[(&str, &str)]) -> Result<(), String> {
        let mut jobs = FailureJobs::default();
        for (job_type, failure_type) in pairs {
            jobs.add(job_type, failure_type, false, "main.rs:7")?;
        }
        jobs.check(&["a", "b", "c"].map(JobType::new))
    }

    #[test]
    fn failure_job_may_be_shared_and_may_have_its_own() {
        assert_eq!(declared(&[("a", "c"), ("b", "c")]), Ok(()));
        assert_eq!(declared(&[("a", "b"), ("b", "c")]), Ok(()));
    }

    #[test]
    fn cycle_second_failure_job_and_missing_handler_are_refused_with_their_place() {
        for (pairs, cause) in [
            (&[("a", "a")][..], "a -> a form a cycle"),
            (&[("a", "b"), ("b", "c"), ("c", "a")], "c -> a -> b -> c form a cycle"),
            (&[("a", "b"), ("a", "c")], "a already has the failure job b"),
            (&[("a", "x")], "job type x has no handler"),
            (&[("y", "a")], "job type y has no handler"),
        ] {
            let refusal = declared(pairs).unwrap_err();
            assert!(refusal.starts_with("main.rs:7: ") && refusal.contains(cause), "{refusal}");
        }
    }
}
