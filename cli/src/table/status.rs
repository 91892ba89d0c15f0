//! Formats the output of `tailcar status` and `tailcar workers`.

use chrono::{DateTime, Utc};
use serde_json::Value;
use tailcar::monitor::gauges::COUNT_MAX;

use super::layout::{cell, items, table};

const RETRIES: &str = "Some jobs are waiting to retry. `tailcar jobs --state retrying` shows why.";

pub fn status(now: &Value) -> String {
    let mut columns =
        vec!["destination", "scheduled", "unfinished", "running", "retrying", "oldest_seconds", "dead"];
    if items(&now["destinations"]).iter().any(|each| each["parked"].as_u64() > Some(0)) {
        columns.insert(5, "parked");
    }
    if items(&now["destinations"]).iter().any(|each| each["lease_ended"].as_u64() > Some(0)) {
        columns.insert(4, "lease_ended");
    }
    if items(&now["destinations"]).iter().any(|each| each["waiting"].as_u64() > Some(0)) {
        columns.insert(2, "waiting");
    }
    let mut parts: Vec<_> = items(&now["problems"]).iter().map(problem).collect();
    if parts.is_empty() {
        let has_retries = items(&now["destinations"]).iter().any(|each| each["retrying"].as_u64() > Some(0));
        parts.push(if has_retries { format!("Healthy\n  {RETRIES}") } else { "Healthy".to_owned() });
    }
    let destinations = items(&now["destinations"]).iter().map(with_caps).collect();
    parts.push(table(&destinations, &columns, "No destination has been used yet."));
    parts.extend(items(&now["destinations"]).iter().filter_map(|each| large_backlog(each, &now["read_at"])));
    parts.extend(items(&now["destinations"]).iter().filter_map(next_wait));
    parts.join("\n\n")
}

/// Returns a sentence about the job of a destination whose sleep or wait for a signal ends first.
fn next_wait(destination: &Value) -> Option<String> {
    let wait = Some(&destination["next_wait"]).filter(|wait| wait.is_object())?;
    let [id, job_type, signal, until] =
        ["job_id", "job_type", "signal", "until"].map(|field| cell(field, &wait[field]));
    let does =
        if wait["signal"].is_null() { "sleeps".to_owned() } else { format!("waits for the signal {signal}") };
    let name = cell("name", &destination["destination"]);
    Some(format!("The next wait to end in {name}: the {job_type} job {id} {does} until {until}."))
}

/// Returns a sentence with the last measured size of a destination's backlog, if the table cannot show that size because its
/// counts stop at `COUNT_MAX`. Returns `None` for a smaller backlog.
fn large_backlog(destination: &Value, read_at: &Value) -> Option<String> {
    let backlog = &destination["backlog"];
    let jobs = backlog["jobs"]
        .as_i64()
        .filter(|jobs| COUNT_MAX <= *jobs.min(&destination["unfinished"].as_i64().unwrap_or(0)))?;
    let is_outdated = backlog["is_outdated"] == true;
    let growth = backlog["growth_per_minute"].as_i64().filter(|_| !is_outdated);
    let growth = growth.map(|growth| format!(", {growth:+} per minute"));
    let part = |field: &str, noun| {
        let part = Some(&backlog[field]).filter(|part| part.is_object())?;
        Some(format!("; {}% in {noun} {}", part["percent"], cell("name", &part["name"])))
    };
    let facts =
        [growth, part("largest_type", "type"), part("largest_group", "group")].map(Option::unwrap_or_default);
    let (name, at) = (cell("name", &destination["destination"]), cell("at", &backlog["measured_at"]));
    let plus = if backlog["is_capped"] == true { "+" } else { "" };
    let measured = format!("{name} had {jobs}{plus} unfinished jobs at {at}{}.", facts.concat());
    if !is_outdated {
        return Some(measured);
    }
    let time = |value: &Value| value.as_str()?.parse::<DateTime<Utc>>().ok();
    let minutes = (time(read_at)? - time(&backlog["measured_at"])?).num_minutes();
    Some(format!("{measured} That was {minutes} min ago, and no worker or reconciler has measured it since."))
}

pub fn problem(problem: &Value) -> String {
    ["summary", "advice"].map(|name| cell(name, &problem[name])).join("\n  ")
}

/// Appends `+` to each count that has reached the API's limit, and so means "this many or more".
fn with_caps(destination: &Value) -> Value {
    let mut marked = destination.clone();
    for count in ["scheduled", "waiting", "unfinished", "running", "retrying", "parked", "dead"] {
        let examined = if matches!(count, "running" | "retrying" | "parked") { "unfinished" } else { count };
        if destination[examined].as_i64() >= Some(COUNT_MAX) {
            marked[count] = format!("{}+", destination[count]).into();
        }
    }
    marked
}

pub fn workers(found: &Value) -> String {
    let columns = [
        "host",
        "pid",
        "state",
        "service_version",
        "version",
        "destinations",
        "running",
        "started_at",
        "seen_at",
        "health",
    ];
    // Show a worker's health only where it says more than its state does. The table leaves out the column `health` if that
    // makes it empty for all workers.
    let mut listed = found["workers"].clone();
    for worker in listed.as_array_mut().into_iter().flatten() {
        if worker["health"] == worker["state"]
            || matches!(worker["state"].as_str(), Some("silent" | "stopped"))
        {
            worker["health"].take();
        }
    }
    let none = "No workers. Lambda functions are not listed.";
    let workers = table(&listed, &columns, none);
    if found["more"] == true {
        format!("{workers}\nOlder stopped or silent workers are not shown.")
    } else {
        workers
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn healthy_status_points_at_retrying_jobs() {
        for retrying in [0, 1] {
            let shown = status(&json!({ "problems": [], "destinations": [{ "retrying": retrying }] }));

            assert!(shown.starts_with("Healthy\n"), "{shown}");
            assert_eq!(shown.contains(RETRIES), retrying > 0);
        }
    }

    #[test]
    fn counts_that_stopped_at_their_limit_have_a_plus() {
        let mail = json!({ "destination": "mail", "scheduled": 1999, "unfinished": 2000, "running": 4, "retrying": 0, "dead": 7 });

        let marked = with_caps(&mail);

        let counts = ["scheduled", "unfinished", "running", "dead"].map(|count| cell(count, &marked[count]));
        assert_eq!(counts, ["1999", "2000+", "4+", "7"]);
    }
}
