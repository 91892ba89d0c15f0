//! Hints that a subcommand prints beside its result if a destination is paused, unknown or in trouble.

use serde_json::Value;

use crate::table;
use crate::target::Target;

pub struct Destinations {
    all: Vec<Value>,
    problems: Vec<Value>,
}

impl Destinations {
    /// Reads the destinations, or returns an empty list if that fails. The list serves only for warnings, so a failure must not
    /// end the command: a user may have permission to change jobs but not to read.
    pub async fn read(target: &Target) -> Self {
        let pipeline = target.read("/v1/pipeline").await.unwrap_or_default();
        let list = |field: &str| pipeline[field].as_array().cloned().unwrap_or_default();
        Self { all: list("destinations"), problems: list("problems") }
    }

    /// Returns when the pause of `job`'s destination ends, or `None` if it is not paused.
    pub fn paused_until(&self, job: &Value) -> Option<&Value> {
        let destination = self.all.iter().find(|each| each["destination"] == job["destination"])?;
        destination.get("paused_until").filter(|until| !until.is_null())
    }

    /// Prints a warning that ends with `effect` if any of `jobs` belongs to a paused destination.
    pub fn warn_if_paused(&self, jobs: &[Value], effect: &str) {
        if let Some(job) = jobs.iter().find(|job| self.paused_until(job).is_some()) {
            eprintln!("{} is paused: {effect}.", table::cell("destination", &job["destination"]));
        }
    }

    /// Prints the problems of `destination`, which say why its events are not being sent.
    pub fn explain_wait(&self, destination: &Value) {
        for problem in self.problems.iter().filter(|problem| problem["destination"] == *destination) {
            eprintln!("\n{}", table::problem(problem));
        }
    }

    pub fn warn_if_unknown(&self, name: &str) {
        if !self.all.is_empty() && self.all.iter().all(|each| each["destination"] != name) {
            eprintln!("There is no destination {name:?}; `tailcar status` lists them.");
        }
    }
}
