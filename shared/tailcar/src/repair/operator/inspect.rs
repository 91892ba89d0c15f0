//! Shows an operator all that the database knows about a job, and formats the job's payload for display.
//!
//! Inspecting changes nothing. It returns a job's whole payload, but only the beginning of the body of an integration event,
//! which is a message for another service.

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::JobId;

/// The deepest level of JSON that is indented. Deeper levels stay on one line, or the indentation could grow with the square of a
/// payload's length.
const INDENT_MAX: usize = 32;
/// The most bytes of a job's payload that a page of the console or a table shows. Even if every character has to be escaped, a
/// page stays far below the 6 MB that a Lambda response may have.
const SHOWN_BYTES_MAX: usize = 128 * 1024;

/// Returns all that is stored about a job, or `None` if the job is unknown.
///
/// The result has the job's row, and the newest 20 operator actions on the job. It lists, each in order, the job's failed
/// attempts, its outbox events, the copies that operators have made of it, and its failure jobs, which were enqueued because it
/// died. `turn` says which limit holds the job back, if any. `window` is only for a job of the bundled market-data pipeline, and
/// is the row of the minute of data that it works on.
///
/// `step` is the last step that the job has committed, and `parts` has a parent's counts. `progress` comes from the one or else the
/// other. `parent` is the job that this one is a part of. Reading them costs the same however many parts there are.
/// `belongs_in` is the destination of the job's type, if that is another.
///
/// The fields of a row are named like its columns. Besides `started_at`, `lease_ended` and `snoozed`, the result has these
/// fields:
/// `{"job": {…}, "state": …, "turn": {…} | null, "window": {…} | null, "failures": […], "events": […], "copies": […],
/// "failure_jobs": […], "actions": […], "step": {…} | null, "parts": {…} | null, "progress": {…} | null, "parent": {…} | null}`.
/// If `serde_json` cannot parse the result, the whole JSON text is returned as a string.
pub async fn job(db: impl PgExecutor<'_>, job_id: &JobId) -> Result<Option<Value>, Error> {
    Ok(text(db, job_id)
        .await?
        .map(|text| serde_json::from_str(&text).unwrap_or_else(|_| Value::String(text))))
}

/// Like [`job`], but returns the JSON text as PostgreSQL wrote it. A payload can have numbers that a [`Value`] would round, or be
/// nested more deeply than its parser allows.
pub(crate) async fn text(db: impl PgExecutor<'_>, job_id: &JobId) -> Result<Option<String>, Error> {
    let found = sqlx::query_scalar!(
        r#"
        -- inspect::job
        with acted as materialized (
            select action_id, action, who, why, dry_run, acted_at
              from tailcar_outbox.operator_action
             where result @> jsonb_build_object('redriven', jsonb_build_array(jsonb_build_object('job_id', $1::text)))
                or result @> jsonb_build_object('dismissed', jsonb_build_array($1))
                or result @> jsonb_build_object('cancelled', jsonb_build_array($1))
                or result @> jsonb_build_object('woken', jsonb_build_array($1))
                or result @> jsonb_build_object('stale', jsonb_build_array($1))
                or result @> jsonb_build_object('copied', jsonb_build_array($1))
                or result @> jsonb_build_object('created', jsonb_build_array($1))
                or result @> jsonb_build_object('deleted', jsonb_build_array($1))
        ), copies as (
            select action_id, acted_at, result #>> '{created, 0}' as copy_id,
                   (select tailcar_outbox.tailcar_state(status, enqueued_at, dead_reason, dismissed_at)
                      from tailcar_outbox.tailcar_job_detail
                     where job_id = operator_action.result #>> '{created, 0}') as state
              from tailcar_outbox.operator_action
             where result @> jsonb_build_object('copied', jsonb_build_array($1)) and not dry_run
        ), failure_jobs as (
            select job_id, created_at, tailcar_outbox.tailcar_state(status, enqueued_at, dead_reason, dismissed_at) as state
              from tailcar_outbox.tailcar_job_detail
             where job_key = 'failure:' || $1 and death is not null
        )
        select json_build_object(
                   'job', to_json(job),
                   'state', tailcar_outbox.tailcar_state(status, enqueued_at, dead_reason, dismissed_at),
                   'started_at', coalesce(to_timestamp(tailcar_outbox.tailcar_claimed_ms(claimed_by) / 1000.0),
                                          finished_at - ran_ms * interval '1 ms'),
                   'lease_ended', coalesce(lease_until <= now(), false),
                   'snoozed', status = 'RETRY'
                              and tailcar_outbox.tailcar_last_ending(last_ending, last_error, blocked_count)
                                  is not distinct from 'snoozed',
                   'step', (select json_build_object('number', step, 'checkpoint', checkpoint, 'stepped_at', stepped_at)
                              from tailcar_outbox.job_step
                             where job_id = job.job_id),
                   'parts', (select json_build_object('total', parts, 'unfinished', parts - succeeded - dead - cancelled,
                                                      'succeeded', succeeded, 'dead', dead, 'cancelled', cancelled,
                                                      'dead_parts', case when counts_dead then 'count' else 'hold' end,
                                                      'released_at', released_at)
                               from tailcar_outbox.tailcar_part_counts(job.job_id) as counts
                              where counts.job_id is not null),
                   'progress', (select json_build_object('done', done, 'total', total)
                                  from tailcar_outbox.tailcar_job_status(job.job_id)
                                 where done is not null
                                   and (exists (select from tailcar_outbox.job_step where job_id = job.job_id)
                                        or exists (select from tailcar_outbox.job_parent where job_id = job.job_id))),
                   'parent', (select json_build_object(
                                         'job_id', job_id, 'job_type', job_type, 'key', job_key,
                                         'state', tailcar_outbox.tailcar_state(status, enqueued_at, dead_reason, dismissed_at))
                                from tailcar_outbox.tailcar_job_detail
                               where job_id = job.parent_id),
                   'belongs_in', (select destination
                                    from tailcar_outbox.tailcar_job_type
                                   where job_type = job.job_type and destination <> job.destination),
                   'turn', tailcar_outbox.tailcar_turn_of(job_id),
                   'window', (select to_json(w)
                                from tailcar_outbox.collection_window w
                               where w.dataset = job.dataset and w.window_start = job.window_start),
                   'failures', (select coalesce(json_agg(f order by f.redrive_generation, f.attempt), '[]')
                                  from tailcar_outbox.job_failure f
                                 where f.job_id = job.job_id),
                   'events', case when job_type = 'tailcar-event'
                                  then (select jsonb_agg(to_jsonb(e) || jsonb_build_object('body', left(e.body, 10000)))
                                          from tailcar_outbox.integration_event e
                                         where e.event_id = job.job_id)
                                  when message_status is null then '[]'
                                  else jsonb_build_array(jsonb_build_object(
                                           'event_id', tailcar_outbox.tailcar_event_id(job_type, job_id, redrive_generation),
                                           'redrive_generation', redrive_generation, 'status', message_status,
                                           'next_attempt_at', send_at, 'published_at', sent_at, 'last_error', send_error))
                             end,
                   'copies', (select coalesce(json_agg(json_build_object('job_id', copy_id, 'state', coalesce(state, 'removed'))
                                                       order by action_id), '[]')
                                from copies
                               where acted_at >= job.created_at),
                   'failure_jobs', (select coalesce(json_agg(json_build_object('job_id', f.job_id, 'state', f.state)
                                                             order by f.created_at), '[]')
                                      from failure_jobs f
                                     where f.created_at >= job.created_at),
                   'actions', (select coalesce(json_agg(a order by a.action_id), '[]')
                                 from (select * from acted order by action_id desc limit 20) a)
               )::text as "found!"
          from tailcar_outbox.tailcar_job_detail as job
         where job_id = $1
        "#,
        job_id.as_str(),
    )
    .fetch_optional(db)
    .fault_point("inspect::job")
    .await?;
    Ok(found)
}

/// Parses the JSON of [`job`], but turns the payload, the result and the checkpoint into strings that hold their JSON text, so that
/// parsing cannot alter them, for example by rounding a number. A missing result stays null.
pub fn with_payload_as_text(json: &str) -> serde_json::Result<Value> {
    #[derive(Deserialize)]
    struct Seen<'a> {
        #[serde(borrow)]
        job: Row<'a>,
        step: Option<Step<'a>>,
    }
    #[derive(Deserialize)]
    struct Row<'a> {
        #[serde(borrow)]
        payload: &'a RawValue,
        result: Option<&'a RawValue>,
    }
    #[derive(Deserialize)]
    struct Step<'a> {
        #[serde(borrow)]
        checkpoint: &'a RawValue,
    }

    let Seen { job, step } = serde_json::from_str(json)?;
    let values = [Some(job.payload), job.result, step.map(|step| step.checkpoint)];
    // Each value is a slice of `json`, so its address gives its position. A search for its text could find the same text inside a
    // string.
    let mut values: Vec<_> = values.into_iter().flatten().map(RawValue::get).collect();
    values.sort_by_key(|value| value.as_ptr().addr());
    let (mut quoted, mut copied) = (String::new(), 0);
    for value in values {
        let start = value.as_ptr().addr() - json.as_ptr().addr();
        quoted.extend([&json[copied..start], Value::from(value).to_string().as_str()]);
        copied = start + value.len();
    }
    serde_json::from_str(&(quoted + &json[copied..]))
}

/// Returns the part of `payload` that a page or a table shows, which is all of it unless it is large.
pub fn beginning(payload: &str) -> &str {
    &payload[..payload.floor_char_boundary(SHOWN_BYTES_MAX)]
}

/// Indents valid JSON in the way that `{:#}` formats a [`Value`], and changes nothing but the whitespace between its tokens.
pub fn indented(json: &str) -> String {
    let (mut laid_out, mut depth) = (String::new(), 0_usize);
    let (mut in_string, mut is_escaped, mut previous) = (false, false, ' ');
    for next in json.chars() {
        if in_string {
            (in_string, is_escaped) = (is_escaped || next != '"', !is_escaped && next == '\\');
        } else if next.is_ascii_whitespace() {
            continue;
        } else {
            let (has_opened, closes) = (matches!(previous, '{' | '['), matches!(next, '}' | ']'));
            depth = (depth + usize::from(has_opened)).saturating_sub(closes.into());
            if (has_opened != closes || previous == ',') && depth <= INDENT_MAX {
                laid_out.push('\n');
                laid_out.push_str(&"  ".repeat(depth));
            } else if previous == ':' {
                laid_out.push(' ');
            }
            (in_string, previous) = (next == '"', next);
        }
        laid_out.push(next);
    }
    laid_out
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn json_is_laid_out_as_a_value_would_be_whatever_its_strings_contain() {
        let value = json!({ "a": [[], {}, [1, [2.5]], null], "b \"{[,:": "\\", "": { "ü": "\\\" ]}" } });
        for text in [value.to_string(), format!("{value:#}")] {
            assert_eq!(indented(&text), format!("{value:#}"));
        }
    }

    #[test]
    fn deep_json_grows_only_in_proportion() {
        let deep = "[".repeat(10_000) + &"]".repeat(10_000);
        assert!(indented(&deep).len() < 100 * deep.len());
    }

    #[test]
    fn only_the_values_of_users_become_text() {
        let json = r#"{"step": {"checkpoint": null}, "job": {"result": [1e400], "payload": {}}}"#;
        assert_eq!(
            with_payload_as_text(json).unwrap(),
            json!({ "step": { "checkpoint": "null" }, "job": { "result": "[1e400]", "payload": "{}" } })
        );
        let seen = with_payload_as_text(r#"{"job": {"job_key": "{}", "payload": {}, "n": 1}}"#).unwrap();
        assert_eq!(seen, json!({ "job": { "job_key": "{}", "payload": "{}", "n": 1 } }));
    }
}
