//! Validates an operator's request, and turns it into an `OperatorRequest`, which has only the fields that its action needs.

use std::time::Duration;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::lane::LaneOrder;
use super::order::{Filter, JOBS_MAX, Order, Selection};
use super::wire::{Action, Request, RequestFilter};
use crate::job::{JobId, JobState, PAYLOAD_BYTES_MAX};

/// The most jobs that one inspection shows.
const INSPECTED_MAX: usize = 100;
/// The most jobs that a filter selects if the request sets no limit.
const LIMIT_DEFAULT: u32 = 100;
/// The longest pause that ends by itself.
const PAUSE_MAX: Duration = Duration::from_hours(7 * 24);
/// The longest text of a copy's payload. This is more than the database accepts, since the text may be indented.
const PAYLOAD_TEXT_BYTES_MAX: usize = 4 * PAYLOAD_BYTES_MAX;

#[derive(Clone, Debug, PartialEq)]
pub enum OperatorRequest {
    /// Show all that is stored about these jobs, such as their rows, failed attempts and outbox events.
    Inspect { job_ids: Vec<JobId> },
    /// Run DEAD jobs again.
    Redrive {
        order: Order,
        /// The most messages to send per second. `None` sends all at once.
        rate: Option<f64>,
    },
    /// Accept that these DEAD jobs have failed for good, so that they no longer fire an alarm.
    Dismiss { order: Order },
    /// Keep unfinished jobs from running.
    Cancel { order: Order },
    /// Make jobs that wait for a later time due at once.
    RunNow { order: Order },
    /// Give unfinished jobs their type's destination.
    Move { order: Order },
    /// Send a job the signal `name`, whose `value` is JSON text.
    Signal { order: Order, name: String, value: String },
    /// Remove finished jobs with their data.
    Delete { order: Order },
    /// Enqueue a job's work again, with `payload` or else with its own.
    Copy { order: Order, payload: Option<String> },
    /// Keep the jobs of a destination from starting for `duration`, or else until it is resumed.
    Pause { order: LaneOrder, duration: Option<Duration> },
    /// End a destination's pause.
    Resume { order: LaneOrder },
}

/// A text that says what is wrong with a request. It is never empty.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("bad request: {0}")]
pub struct BadRequest(pub String);

impl OperatorRequest {
    /// Parses and validates a request.
    ///
    /// # Errors
    ///
    /// [`BadRequest`] names the first field that cannot be read, or else every broken rule.
    pub fn parse(request: &Value) -> Result<Self, BadRequest> {
        Self::of(read(request)?)
    }

    pub(super) fn of(request: Request) -> Result<Self, BadRequest> {
        check_payload(&request)?;
        if request.action.is_about_destination() {
            require(rules_for_destination(&request))?;
        } else if request.action.needs_permission() {
            require(rules_for_delete_and_copy(&request))?;
        } else {
            let of_filter = request.filter.iter().flat_map(|filter| rules_for_filter(filter, request.action));
            require(rules_for_jobs(&request).into_iter().chain(of_filter))?;
        }
        let dry_run =
            request.dry_run.unwrap_or(request.action.needs_permission() && request.preview.is_none());
        let job_ids = request.job_ids.unwrap_or_default();
        let selection = match (request.filter, request.preview) {
            (Some(filter), _) => Selection::Filter {
                filter: filter.into(),
                limit: request.limit.unwrap_or(LIMIT_DEFAULT).into(),
            },
            (None, Some(preview)) => Selection::Preview(preview),
            (None, None) => Selection::Ids(job_ids.clone()),
        };
        let why = request.why.filter(|why| !why.is_empty()).unwrap_or_else(|| "preview".to_owned());
        let [who, why] = [request.who.unwrap_or_default(), why].map(|text| text.trim().to_owned());
        let lane = LaneOrder {
            destination: request.destination.unwrap_or_default(),
            who: who.clone(),
            why: why.clone(),
        };
        let order = Order { selection, dry_run, who, why };
        Ok(match request.action {
            Action::Inspect => Self::Inspect { job_ids },
            Action::Redrive => Self::Redrive { order, rate: request.rate_per_second },
            Action::Dismiss => Self::Dismiss { order },
            Action::Cancel => Self::Cancel { order },
            Action::RunNow => Self::RunNow { order },
            Action::Move => Self::Move { order },
            Action::Signal => Self::Signal {
                order,
                name: request.signal.unwrap_or_default(),
                value: request.payload.unwrap_or_default(),
            },
            Action::Delete => Self::Delete { order },
            Action::Copy => Self::Copy { order, payload: request.payload },
            Action::Pause => Self::Pause { order: lane, duration: request.seconds.map(Duration::from_secs) },
            Action::Resume => Self::Resume { order: lane },
        })
    }
}

/// Parses the fields of a request, without checking the rules between them.
pub fn read(request: &Value) -> Result<Request, BadRequest> {
    if !request.is_object() {
        return Err(BadRequest("the request must be a JSON object".to_owned())); // serde would also read an array
    }
    Request::deserialize(request).map_err(|error| BadRequest(error.to_string()))
}

/// Whether the request meets a rule, and the message for a request that does not.
type Rule = (bool, &'static str);

fn rules_for_jobs(request: &Request) -> [Rule; 9] {
    let Request { action, job_ids, filter, limit, preview, rate_per_second, who, why, .. } = request;
    let (inspects, dry_run) = (*action == Action::Inspect, request.dry_run == Some(true));
    let selections = [job_ids.is_some(), filter.is_some(), preview.is_some()]
        .into_iter()
        .filter(|is_given| *is_given)
        .count();
    let ids_max = if inspects { INSPECTED_MAX } else { JOBS_MAX };
    [
        (job_ids.is_some() || selections > 0 && !inspects, "one of job_ids, filter or preview is required"),
        (selections < 2, "job_ids, filter and preview are mutually exclusive"),
        (!dry_run || preview.is_none(), "dry_run and preview are mutually exclusive"),
        (
            job_ids.as_ref().is_none_or(|ids| (1..=ids_max).contains(&ids.len())),
            "job_ids must contain 1 to 1000 ids, or 1 to 100 for inspect",
        ),
        (
            limit.is_none_or(|limit| filter.is_some() && (1..=JOBS_MAX).contains(&(limit as usize))),
            "limit requires a filter and must be between 1 and 1000",
        ),
        (
            rate_per_second.is_none_or(|rate| *action == Action::Redrive && (0.01..=1_000.0).contains(&rate)),
            "rate_per_second applies only to redrive and must be between 0.01 and 1000",
        ),
        (
            request.destination.is_none() && request.seconds.is_none() && request.until_resumed.is_none(),
            "destination, seconds and until_resumed apply only to pause and resume; a filter has its own destination",
        ),
        (inspects || is_line(who.as_deref()), "who must be a single line of text"),
        (
            inspects || is_line(why.as_deref()) || dry_run && why.as_deref().is_none_or(str::is_empty),
            "why must be a single line of text",
        ),
    ]
}

fn rules_for_delete_and_copy(request: &Request) -> [Rule; 5] {
    let Request { action, job_ids, preview, why, who, .. } = request;
    let has_other_field = request.filter.is_some()
        || request.limit.is_some()
        || request.rate_per_second.is_some()
        || request.destination.is_some()
        || request.seconds.is_some()
        || request.until_resumed.is_some()
        || request.dry_run.is_some();
    let ids_max = if *action == Action::Copy { 1 } else { JOBS_MAX };
    [
        (!has_other_field, "delete and copy accept only job_ids, preview, payload, who and why"),
        (job_ids.is_some() != preview.is_some(), "pass either job_ids or preview"),
        (
            job_ids.as_ref().is_none_or(|ids| (1..=ids_max).contains(&ids.len())),
            "job_ids must contain 1 to 1000 ids, or exactly one for copy",
        ),
        (is_line(who.as_deref()), "who must be a single line of text"),
        (
            is_line(why.as_deref()) || preview.is_none() && why.as_deref().is_none_or(str::is_empty),
            "why must be a single line of text",
        ),
    ]
}

fn check_payload(request: &Request) -> Result<(), BadRequest> {
    let is_signal = request.action == Action::Signal;
    require([
        (
            request.signal.is_some() == is_signal,
            "signal is required for a signal, and applies to nothing else",
        ),
        (!is_signal || request.payload.is_some(), "a signal requires its value as payload"),
        (!is_signal || request.filter.is_none(), "a signal takes job_ids or preview, and no filter"),
    ])?;
    let Some(text) = &request.payload else { return Ok(()) };
    require([
        (request.action == Action::Copy || is_signal, "payload applies only to copy and signal"),
        (
            text.len() <= PAYLOAD_TEXT_BYTES_MAX,
            "payload exceeds 1 MiB; store the data elsewhere and pass a reference",
        ),
    ])?;
    // The payload is parsed here, because the database's error would not say where in the JSON the mistake is.
    let (what, hint) = if is_signal {
        (
            "the signal's value",
            r#". Write it in the type that the job expects, such as true, 17 or '"text"'. A signal cannot be changed once it is sent"#,
        )
    } else {
        ("payload", "")
    };
    serde_json::from_str::<IgnoredAny>(text)
        .map(|_| ())
        .map_err(|error| BadRequest(format!("{what} is not valid JSON: {error}{hint}")))
}

fn rules_for_destination(request: &Request) -> [Rule; 7] {
    let Request {
        action,
        job_ids,
        filter,
        limit,
        preview,
        rate_per_second,
        destination,
        seconds,
        until_resumed,
        why,
        who,
        dry_run,
        ..
    } = request;
    let selects = job_ids.is_some() || filter.is_some() || limit.is_some() || preview.is_some();
    [
        (
            !selects && rate_per_second.is_none() && dry_run.is_none(),
            "pause and resume accept only destination, seconds, until_resumed, who and why",
        ),
        (is_line(destination.as_deref()), "destination must be a single line of text"),
        (
            *action == Action::Pause || seconds.is_none() && until_resumed.is_none(),
            "seconds and until_resumed apply only to pause",
        ),
        (
            *action != Action::Pause || seconds.is_some() != (*until_resumed == Some(true)),
            "pause requires either seconds or until_resumed: true",
        ),
        (
            seconds.is_none_or(|seconds| (1..=PAUSE_MAX.as_secs()).contains(&seconds)),
            "a pause must last between 1 and 604800 seconds (7 days)",
        ),
        (is_line(who.as_deref()), "who must be a single line of text"),
        (is_line(why.as_deref()), "why must be a single line of text"),
    ]
}

fn is_line(text: Option<&str>) -> bool {
    text.is_some_and(|text| !text.trim().is_empty() && !text.contains(char::is_control))
}

/// Fails if any rule is broken, with the messages of all broken rules.
fn require(rules: impl IntoIterator<Item = Rule>) -> Result<(), BadRequest> {
    let broken: Vec<_> = rules.into_iter().filter(|(holds, _)| !holds).map(|(_, rule)| rule).collect();
    if broken.is_empty() { Ok(()) } else { Err(BadRequest(broken.join("; "))) }
}

/// Returns the rules for a filter. A field that does not apply to the action is refused, because ignoring it would select more
/// jobs than the operator meant.
fn rules_for_filter(filter: &RequestFilter, action: Action) -> [Rule; 4] {
    let is_for_waiting = matches!(action, Action::Cancel | Action::RunNow);
    let describes_dead = filter.reason.is_some()
        || filter.cause.is_some()
        || filter.dead_at_least_seconds.or(filter.dead_at_most_seconds).is_some();
    let is_waiting = |state| {
        matches!(state, "scheduled" | "queued" | "retrying") || state == "waiting" && action == Action::Cancel
    };
    [
        (
            action != Action::Move || !describes_dead,
            "a move's filter accepts only destination, job_type, group and parent",
        ),
        (
            !(is_for_waiting && describes_dead),
            "this action's filter accepts only state, destination, job_type, group and parent",
        ),
        (
            filter.state.as_deref().is_none_or(|state| is_for_waiting && is_waiting(state)),
            "state applies only to cancel and run_now, and must be scheduled, queued or retrying, or for cancel waiting",
        ),
        (
            action != Action::Cancel || filter.state.is_some() || filter.parent.is_some(),
            "cancel requires a state or a parent in its filter",
        ),
    ]
}

impl From<RequestFilter> for Filter {
    fn from(filter: RequestFilter) -> Self {
        let seconds = |seconds: Option<u32>| seconds.map(|seconds| Duration::from_secs(seconds.into()));
        Self {
            reason: filter.reason,
            job_type: filter.job_type,
            group: filter.group,
            parent: filter.parent,
            destination: filter.destination,
            cause: filter.cause,
            state: filter.state.as_deref().and_then(JobState::parse),
            dead_at_least: seconds(filter.dead_at_least_seconds),
            dead_at_most: seconds(filter.dead_at_most_seconds),
            as_of: filter.as_of,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fault(request: &Value) -> String {
        OperatorRequest::parse(request).unwrap_err().0
    }

    #[test]
    fn redrive_by_id_reads_as_it_is_written() {
        let id = "a".repeat(64);
        let request = json!({ "action": "redrive", "job_ids": [id], "dry_run": true, "rate_per_second": 5,
                              "who": " ada ", "why": "the feed is back" });

        let order = Order {
            selection: Selection::Ids(vec![JobId::try_from(id).unwrap()]),
            dry_run: true,
            who: "ada".into(),
            why: "the feed is back".into(),
        };
        assert_eq!(OperatorRequest::parse(&request), Ok(OperatorRequest::Redrive { order, rate: Some(5.0) }));
    }

    #[test]
    fn dismissal_by_filter_has_a_limit_even_if_it_names_none() {
        let request = json!({ "action": "dismiss", "who": "ada", "why": "too old",
                              "filter": { "reason": "ATTEMPTS_EXHAUSTED", "dead_at_least_seconds": 3600 } });

        let Ok(OperatorRequest::Dismiss { order }) = OperatorRequest::parse(&request) else { panic!() };

        let reason = Some("ATTEMPTS_EXHAUSTED".into());
        let filter = Filter { reason, dead_at_least: Some(Duration::from_hours(1)), ..Filter::default() };
        assert_eq!(order.selection, Selection::Filter { filter, limit: 100 });
        assert!(!order.dry_run);
    }

    #[test]
    fn deletion_by_id_is_always_a_preview() {
        let request =
            json!({ "action": "delete", "job_ids": ["a".repeat(64)], "who": "ada", "why": "erasure" });

        let Ok(OperatorRequest::Delete { order }) = OperatorRequest::parse(&request) else { panic!() };

        assert!(order.dry_run);
    }

    #[test]
    fn every_broken_rule_is_named_at_once() {
        let request =
            json!({ "action": "dismiss", "job_ids": [], "limit": 0, "rate_per_second": 1, "why": "" });
        assert_eq!(
            fault(&request),
            "job_ids must contain 1 to 1000 ids, or 1 to 100 for inspect; \
             limit requires a filter and must be between 1 and 1000; \
             rate_per_second applies only to redrive and must be between 0.01 and 1000; \
             who must be a single line of text; why must be a single line of text"
        );
        assert_eq!(
            fault(&json!({ "action": "inspect", "filter": {} })),
            "one of job_ids, filter or preview is required"
        );
        let both = json!({ "action": "redrive", "who": "ada", "why": "fixed",
                           "job_ids": ["a".repeat(64)], "filter": {} });
        assert_eq!(fault(&both), "job_ids, filter and preview are mutually exclusive");
    }

    #[test]
    fn field_that_is_misspelt_or_of_another_kind_is_refused() {
        for (odd, expected) in [
            (json!({ "action": "erase" }), "unknown variant `erase`"),
            (json!({ "action": "delete", "dry_run": false }), "accept only job_ids"),
            (json!({ "action": "redrive", "payload": "{}" }), "only to copy"),
            (
                json!({ "action": "signal", "job_ids": ["a".repeat(64)], "signal": "approval", "payload": "yes" }),
                "in the type that the job expects",
            ),
            (json!({ "action": "redrive", "jobs": [] }), "unknown field `jobs`"),
            (json!({ "action": "redrive", "filter": { "age": 3 } }), "unknown field `age`"),
            (
                json!({ "action": "redrive", "job_ids": ["x"] }),
                "a job id must be 32 or 64 lowercase hexadecimal digits",
            ),
            (json!({ "action": "redrive", "dry_run": "yes" }), "expected a boolean"),
            (json!({ "action": "redrive", "dry_run": null }), "expected a boolean"),
            (json!({ "action": "cancel", "filter": {} }), "requires a state"),
            (json!({ "action": "cancel", "filter": { "state": "schedule" } }), "must be scheduled"),
            (json!({ "action": "dismiss", "filter": { "state": "queued" } }), "only to cancel"),
            (json!({ "action": "run_now", "filter": { "cause": "1f" } }), "accepts only state"),
            (json!({ "action": "pause", "destination": "mail", "dry_run": true }), "accept only destination"),
            (
                json!({ "action": "pause", "destination": "a", "who": "b", "why": "c", "seconds": 604_801 }),
                "7 days",
            ),
            (json!({ "action": "pause", "destination": "a" }), "requires either seconds or until_resumed"),
            (json!({ "action": "pause", "seconds": 1, "until_resumed": true }), "requires either"),
            (json!({ "action": "pause", "until_resumed": false }), "requires either"),
            (json!("redrive"), "the request must be a JSON object"),
            (
                json!(["redrive", null, {}, null, false, null, "ada", "why"]),
                "the request must be a JSON object",
            ),
        ] {
            assert!(fault(&odd).contains(expected), "{}", fault(&odd));
        }
    }
}
