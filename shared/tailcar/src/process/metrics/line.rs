//! Builds one log line in CloudWatch's embedded metric format.

use std::time::Duration;

use chrono::Utc;
use serde_json::{Value, json};

use super::{Distribution, NAMESPACE, STACK, write};

/// A log line of metrics that all have the same dimensions. The first dimension is always `Stack`, the name of the CloudFormation
/// stack.
#[derive(Clone, Debug)]
#[must_use = "only `emit` writes a line"]
pub struct Line {
    dimensions: Vec<(&'static str, String)>,
    fields: Vec<(&'static str, Value)>,
    metrics: Vec<Metric>,
}

#[derive(Clone, Debug)]
struct Metric {
    name: &'static str,
    unit: &'static str,
    value: Value,
}

impl Line {
    /// Starts a line of metrics whose only dimension is `Stack`, the name of the CloudFormation stack.
    pub fn stack() -> Self {
        Self::of(&[])
    }

    /// Starts a line of metrics that have `dimensions` in addition to `Stack`, the name of the CloudFormation stack. CloudWatch
    /// counts each combination of their values as a separate metric, and charges for it.
    pub fn of(dimensions: &[(&'static str, &str)]) -> Self {
        let dimensions = dimensions.iter().map(|(name, value)| (*name, (*value).to_owned()));
        Self { dimensions: dimensions.collect(), fields: Vec::new(), metrics: Vec::new() }
    }

    /// Adds a field to the log line, for log queries. A field is not a metric, so CloudWatch does not charge for it as one.
    pub fn field(mut self, name: &'static str, value: impl Into<Value>) -> Self {
        self.fields.push((name, value.into()));
        self
    }

    /// Adds a metric with the unit `Count`.
    pub fn count(self, name: &'static str, count: u64) -> Self {
        self.with(name, "Count", json!(count))
    }

    /// Adds a metric with the unit `Seconds`, rounded down to whole seconds.
    pub fn seconds(self, name: &'static str, duration: Duration) -> Self {
        self.with(name, "Seconds", json!(duration.as_secs()))
    }

    /// Adds a histogram with the unit `Milliseconds`. Adds nothing if `durations` is empty.
    pub fn distribution(self, name: &'static str, durations: &Distribution) -> Self {
        if durations.is_empty() {
            return self;
        }
        let (values, counts): (Vec<_>, Vec<_>) = durations.counts().unzip();
        self.with(name, "Milliseconds", json!({ "Values": values, "Counts": counts }))
    }

    fn with(mut self, name: &'static str, unit: &'static str, value: Value) -> Self {
        self.metrics.push(Metric { name, unit, value });
        self
    }

    /// Writes the line, if it has a metric.
    pub fn emit(self) {
        if !self.metrics.is_empty() {
            write(&self);
        }
    }

    /// The line as an object in CloudWatch's embedded metric format.
    pub fn render(&self, stack: &str) -> Value {
        let dimensions = [STACK].into_iter().chain(self.dimensions.iter().map(|(name, _)| *name));
        let metrics = self.metrics.iter().map(|metric| json!({ "Name": metric.name, "Unit": metric.unit }));
        let mut object = json!({
            "_aws": {
                "Timestamp": Utc::now().timestamp_millis(),
                "CloudWatchMetrics": [{
                    "Namespace": NAMESPACE,
                    "Dimensions": [dimensions.collect::<Vec<_>>()],
                    "Metrics": metrics.collect::<Vec<_>>(),
                }],
            },
            STACK: stack,
        });
        for (name, value) in &self.dimensions {
            object[*name] = json!(value);
        }
        for (name, value) in &self.fields {
            object[*name] = value.clone();
        }
        for metric in &self.metrics {
            object[metric.name] = metric.value.clone();
        }
        object
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_is_one_object_with_one_dimension_set() {
        let line = Line::of(&[("Destination", "news")])
            .field("Looks", 7)
            .count("Published", 3)
            .seconds("Age", Duration::from_secs(90));

        let document = line.render("test");

        assert_eq!(
            document["_aws"]["CloudWatchMetrics"],
            json!([{
                "Namespace": "Tailcar",
                "Dimensions": [["Stack", "Destination"]],
                "Metrics": [{"Name": "Published", "Unit": "Count"}, {"Name": "Age", "Unit": "Seconds"}],
            }])
        );
        assert!(document["_aws"]["Timestamp"].is_u64());
        assert_eq!(document["Stack"], "test");
        assert_eq!(document["Destination"], "news");
        assert_eq!((&document["Published"], &document["Age"]), (&json!(3), &json!(90)));
        assert_eq!(document["Looks"], 7, "a field, which no metric directive names");
    }

    #[test]
    fn durations_are_values_with_their_counts() {
        let mut waits = Distribution::default();
        for wait in [4, 5, 40] {
            waits.add(Duration::from_millis(wait));
        }

        let document = Line::stack().distribution("Wait", &waits).render("test");

        assert_eq!(document["Wait"], json!({"Values": [5, 50], "Counts": [2, 1]}));
        assert_eq!(document["_aws"]["CloudWatchMetrics"][0]["Metrics"][0]["Unit"], "Milliseconds");
    }

    #[test]
    fn zero_is_written_and_an_empty_distribution_is_not() {
        let line = Line::stack().count("Jobs", 0).distribution("Wait", &Distribution::default());
        let document = line.render("test");
        assert_eq!(document["Jobs"], 0);
        assert!(document.get("Wait").is_none());
    }
}
