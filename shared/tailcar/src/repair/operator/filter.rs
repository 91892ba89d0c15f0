//! Finds the jobs that match an operator's filter.

use std::time::Duration;

use serde_json::{Value, json};
use sqlx::{PgConnection, PgExecutor};

use crate::fault::FaultPoint;
use crate::{Error, JobId, JobState};

/// The conditions that a job has to meet to be selected. A field that is `None` matches every job, except as noted for `state`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// The `dead_reason`, such as `EXPIRED` or `expired`.
    pub reason: Option<String>,
    pub job_type: Option<String>,
    pub destination: Option<String>,
    pub group: Option<String>,
    /// The job whose parts are selected, at any depth.
    pub parent: Option<JobId>,
    /// A hash from the SQL function `tailcar_cause`, which is the same for all jobs that died of the same cause.
    pub cause: Option<String>,
    pub dead_at_least: Option<Duration>,
    pub dead_at_most: Option<Duration>,
    /// The state that an unfinished job has to be in; a search for dead jobs ignores it. `None` matches all unfinished jobs
    /// except those that are scheduled for later or waiting. With `parent`, it matches those too.
    pub state: Option<JobState>,
    /// The id of an earlier operator action in the audit log, whose time serves as a cut-off. Dead jobs that died after it do not
    /// match, and neither do unfinished jobs that were enqueued after it.
    ///
    /// `run_now` also leaves out the jobs that it, or the repair of lost messages, has had sent again since.
    ///
    /// One action changes a limited number of jobs, so a large selection takes a series of actions. This field makes sure that
    /// the series ends and selects no job twice.
    pub as_of: Option<i64>,
}

impl Filter {
    pub(super) fn to_json(&self) -> Value {
        json!({
            "reason": self.reason,
            "job_type": self.job_type,
            "destination": self.destination,
            "group": self.group,
            "parent": self.parent,
            "state": self.state.map(JobState::as_str),
            "cause": self.cause,
            "as_of": self.as_of,
            "dead_at_least_seconds": self.dead_at_least.map(|age| age.as_secs()),
            "dead_at_most_seconds": self.dead_at_most.map(|age| age.as_secs()),
        })
    }

    /// Whether the operator has said which kind of job or of death is meant. A cause includes the reason.
    pub(super) fn names_type_or_reason(&self) -> bool {
        self.job_type.is_some() || self.reason.is_some() || self.cause.is_some()
    }

    /// Returns the ids of the matching DEAD jobs that still need an operator, longest dead first. That leaves out jobs that an
    /// operator has dismissed, and STALE jobs, whose input has been replaced.
    ///
    /// Jobs that can no longer be redriven come last, so that they do not use up the limit of one action after another.
    ///
    /// If `among` is given, only jobs with these ids are considered. Jobs whose id is in `except` are left out.
    pub(super) async fn dead_jobs(
        &self,
        db: impl PgExecutor<'_>,
        among: Option<&[String]>,
        except: &[String],
        limit: i64,
    ) -> Result<Vec<String>, Error> {
        let found = sqlx::query_scalar!(
            r#"
            -- filter::dead_jobs
            select job_id
              from tailcar_outbox.job_death
             where dead_reason <> 'STALE'
               and dismissed_at is null
               and ($1::text is null or dead_reason in ($1, upper($1 collate "C")))
               and ($2::text is null or job_type = $2)
               and ($3::text is null or destination = $3)
               and ($9::text is null or turn_group = $9)
               and ($4::double precision is null or finished_at <= now() - make_interval(secs => $4))
               and ($5::double precision is null or finished_at >= now() - make_interval(secs => $5))
               and ($6::text is null or tailcar_outbox.tailcar_cause(destination, dead_reason, last_error) = $6)
               and ($8::bigint is null or finished_at <= (select acted_at from tailcar_outbox.operator_action where action_id = $8))
               and ($10::text[] is null or job_id = any($10))
               and job_id not in (select unnest($11::text[]))
               and ($12::text is null or parent_id in (select unnest(tailcar_outbox.tailcar_family($12))))
             order by is_undone or parent_id is not null and not exists (select from tailcar_outbox.job_waiting where job_id = job_death.parent_id),
                      finished_at, job_id
             limit $7
            "#,
            self.reason,
            self.job_type,
            self.destination,
            self.dead_at_least.map(|age| age.as_secs_f64()),
            self.dead_at_most.map(|age| age.as_secs_f64()),
            self.cause,
            limit,
            self.as_of,
            self.group,
            among,
            except,
            self.parent.as_ref().map(JobId::as_str),
        )
        .fetch_all(db)
        .fault_point("filter::dead_jobs")
        .await?;
        Ok(found)
    }

    /// Returns the ids of the matching unfinished jobs, by destination and then oldest first.
    ///
    /// With `only_delayed`, it returns only the jobs that `run_now` can speed up: those that are not due yet, and those whose
    /// outbox event is not due to be sent yet. A job that is due but *parked*, which means held back by a concurrency, order or
    /// rate limit, is left out, because `run_now` does not override limits.
    pub(super) async fn unfinished_jobs(
        &self,
        db: &mut PgConnection,
        only_delayed: bool,
        limit: i64,
    ) -> Result<Vec<String>, Error> {
        let found = sqlx::query_scalar!(
            r#"
            -- filter::unfinished_jobs
            select job_id
              from tailcar_outbox.outbox
             where enqueued_at > case when $1 in ('scheduled', 'waiting') then now() else '-infinity' end
               and enqueued_at <= case when $1 in ('scheduled', 'waiting') or $8::text is not null and not $4 then 'infinity' else now() end
               and ($8 is null or parent_id in (select unnest(tailcar_outbox.tailcar_family($8))))
               and ($1::text is null or tailcar_outbox.tailcar_state(status, enqueued_at, null, null) = $1)
               and ($2::text is null or job_type = $2)
               and ($3::text is null or destination = $3)
               and ($7::text is null or turn_group = $7)
               and (not $4 or greatest(next_attempt_at, send_at) > now())
               and ($6::bigint is null
                    or greatest(created_at, case when $4 then last_requeued_at end)
                       <= (select acted_at from tailcar_outbox.operator_action where action_id = $6))
             order by destination, enqueued_at
             limit $5
            "#,
            self.state.map(JobState::as_str),
            self.job_type,
            self.destination,
            only_delayed,
            limit,
            self.as_of,
            self.group,
            self.parent.as_ref().map(JobId::as_str),
        )
        .fetch_all(db)
        .fault_point("filter::unfinished_jobs")
        .await?;
        Ok(found)
    }

    /// Returns the ids of the matching jobs that wait for their parts, by destination and then oldest first. Within a
    /// family they are only sorted by age, which puts each before its own parts.
    pub(super) async fn waiting_parents(
        &self,
        db: &mut PgConnection,
        limit: i64,
    ) -> Result<Vec<String>, Error> {
        if !self.state.map_or(self.parent.is_some(), |state| state == JobState::Waiting) {
            return Ok(Vec::new());
        }
        let found = sqlx::query_scalar!(
            r#"
            -- filter::waiting_parents
            select job_id
              from tailcar_outbox.job_waiting as waiting
              join tailcar_outbox.job using (job_id)
             where ($1::text is null or waiting.destination = $1)
               and ($2::text is null or waiting.job_type = $2)
               and ($3::text is null or job.group_name = $3)
               and ($4::text is null or job.parent_id in (select unnest(tailcar_outbox.tailcar_family($4))))
               and ($5::bigint is null or job.created_at <= (select acted_at from tailcar_outbox.operator_action where action_id = $5))
             order by case when $4 is null then waiting.destination end, waiting_since
             limit $6
            "#,
            self.destination,
            self.job_type,
            self.group,
            self.parent.as_ref().map(JobId::as_str),
            self.as_of,
            limit,
        );
        Ok(found.fetch_all(db).fault_point("filter::waiting_parents").await?)
    }

    /// Returns the ids of the matching jobs that can be moved, in the order in which they would run.
    pub(super) async fn misplaced_jobs(
        &self,
        db: &mut PgConnection,
        limit: i64,
    ) -> Result<Vec<String>, Error> {
        let found = sqlx::query_scalar!(
            r#"
            -- filter::misplaced_jobs
            select job_id as "job_id!"
              from (select job_id, job_type, destination, parent_id, created_at, turn_group, sequence
                      from tailcar_outbox.outbox
                     where claimed_by is null
                     union all
                    select job_id, waiting.job_type, waiting.destination, parent_id, created_at, null, null
                      from tailcar_outbox.job_waiting as waiting
                      join tailcar_outbox.job using (job_id)) as unfinished
              join tailcar_outbox.tailcar_job_type as known using (job_type)
             where unfinished.destination <> known.destination
               and ($1::text is null or unfinished.destination = $1)
               and ($2::text is null or job_type = $2)
               and ($3::text is null or (select group_name from tailcar_outbox.job where job_id = unfinished.job_id) = $3)
               and ($4::text is null or parent_id in (select unnest(tailcar_outbox.tailcar_family($4))))
               and ($5::bigint is null or created_at <= (select acted_at from tailcar_outbox.operator_action where action_id = $5))
             -- With --all, each batch reads all the remaining jobs. So look up a job's turn only if it has one.
             order by coalesce((select place from tailcar_outbox.tailcar_turn where turn_group is not null and job_id = unfinished.job_id),
                               sequence)
             limit $6
            "#,
            self.destination,
            self.job_type,
            self.group,
            self.parent.as_ref().map(JobId::as_str),
            self.as_of,
            limit,
        );
        Ok(found.fetch_all(db).fault_point("filter::misplaced_jobs").await?)
    }

    /// Returns the ids of the unsent integration events that match, oldest first. They count as queued, but only for a filter that
    /// names their queue, so that one which is meant for jobs drops no events.
    pub(super) async fn unsent_events(
        &self,
        db: &mut PgConnection,
        limit: i64,
    ) -> Result<Vec<String>, Error> {
        let is_about_jobs = self.job_type.is_some() || self.group.is_some() || self.parent.is_some();
        if self.state != Some(JobState::Queued) || is_about_jobs {
            return Ok(Vec::new());
        }
        let found = sqlx::query_scalar!(
            r#"
            -- filter::unsent_events
            select event_id
              from tailcar_outbox.integration_event
             where destination = $1 and status = 'NEW' and job_id is null
               and ($2::bigint is null or created_at <= (select acted_at from tailcar_outbox.operator_action where action_id = $2))
             order by next_attempt_at, sequence
             limit $3
            "#,
            self.destination,
            self.as_of,
            limit,
        );
        Ok(found.fetch_all(db).fault_point("filter::unsent_events").await?)
    }
}
