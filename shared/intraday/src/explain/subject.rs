//! What an explain job is about: one revision of one trigger.

use serde::{Deserialize, Serialize};
use serde_json::json;
use tailcar::{Identity, JobId, JobRequest, JobType, NewJob, WindowRef};

use crate::explain::revise::Interval;
use crate::explain::trigger::TriggerKey;
use crate::instant;
use crate::job_types::EXPLAIN;

/// One revision of one trigger: the payload of an explain job.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Subject {
    pub dataset: String,
    #[serde(flatten)]
    pub key: TriggerKey,
    pub revision: i32,
}

impl Subject {
    /// The job that first explains this revision. `cause` is the window whose job wrote it.
    pub fn job(&self, cause: &WindowRef, job_type: &JobType, trace_header: Option<&str>) -> NewJob {
        self.new_job(self.identity(cause), job_type, trace_header)
    }

    /// A job that explains it again, since the job `changed_by` has changed its evidence.
    pub fn revision_job(&self, changed_by: &JobId, job_type: &JobType, trace_header: Option<&str>) -> NewJob {
        self.new_job(self.fields().text("changed_by", changed_by.as_str()), job_type, trace_header)
    }

    /// The job that explains it again for all the bulk news that are read within `interval`.
    pub fn bulk_job(&self, interval: Interval, job_type: &JobType) -> JobRequest {
        let identity = self.fields().integer("bulk_until_age", interval.age_at_end.num_seconds());
        JobRequest::from(self.new_job(identity, job_type, None)).run_at(interval.end)
    }

    pub fn identity(&self, cause: &WindowRef) -> Identity {
        self.fields()
            .text("cause_window_start", &instant::text(cause.start))
            .integer("window_generation", cause.generation.into())
    }

    /// It is tied to no window: it would lock that against the collector, and be stale after any correction of it.
    fn new_job(&self, identity: Identity, job_type: &JobType, trace_header: Option<&str>) -> NewJob {
        NewJob {
            ordering_key: Some(self.dataset.clone()),
            trace_header: trace_header.map(str::to_owned),
            ..NewJob::new(job_type, identity, json!(self))
        }
    }

    fn fields(&self) -> Identity {
        EXPLAIN
            .identity()
            .text("dataset", &self.dataset)
            .text("symbol", &self.key.symbol)
            .text("rule", self.key.rule.as_str())
            .text("direction", self.key.direction.as_str())
            .text("window_start", &instant::text(self.key.at))
            .integer("trigger_revision", self.revision.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::trigger::fixture::at;
    use crate::explain::trigger::{Direction, Rule};

    fn subject() -> Subject {
        Subject {
            dataset: "us8".to_owned(),
            key: TriggerKey {
                symbol: "AAPL".to_owned(),
                rule: Rule::ThirtyMinutes,
                direction: Direction::Down,
                at: at(35),
            },
            revision: 2,
        }
    }

    #[test]
    fn identity_of_a_known_explanation_never_changes() {
        let cause = WindowRef { dataset: "us8".to_owned(), start: at(5), generation: 3 };
        assert_eq!(
            subject().identity(&cause).canonical_json(),
            r#"{"job_type":"explain","dataset":"us8","symbol":"AAPL","rule":"THIRTY_MINUTES","direction":"DOWN","window_start":"2018-04-04T14:05:00Z","trigger_revision":2,"cause_window_start":"2018-04-04T13:35:00Z","window_generation":3}"#
        );
    }

    #[test]
    fn payload_is_read_back_as_it_is_written() {
        for rule in Rule::ALL {
            let subject = Subject { key: TriggerKey { rule, ..subject().key }, ..subject() };
            let payload = json!(subject);
            assert_eq!(payload["window_start"], "2018-04-04T14:05:00Z");
            assert_eq!((&payload["dataset"], &payload["rule"]), (&json!("us8"), &json!(rule.as_str())));
            assert_eq!(serde_json::from_value::<Subject>(payload).unwrap(), subject);
        }
    }

    #[testkit::test(Market)]
    async fn job_with_a_false_dataset_is_converted_and_stays_known(db: sqlx::PgPool) {
        let subject = Subject { key: TriggerKey { rule: Rule::PreviousClose, ..subject().key }, ..subject() };
        let job = subject.job(
            &WindowRef { dataset: "us8".to_owned(), start: at(5), generation: 1 },
            &EXPLAIN,
            None,
        );
        let mut old = job.clone();
        old.payload["dataset"] = json!("us8 with the rule PREVIOUS_CLOSE");
        old.payload["rule"] = json!("SESSION_OPEN");
        old.payload["actual"] = json!({ "dataset": "us8", "rule": "PREVIOUS_CLOSE" });
        let mut connection = db.acquire().await.unwrap();
        tailcar::enqueue_one(&mut connection, &old).await.unwrap();

        sqlx::raw_sql(include_str!("../../migrations/0004_explain_payloads.sql")).execute(&db).await.unwrap();

        assert_eq!(tailcar::enqueue_one(&mut connection, &job).await.unwrap(), tailcar::Enqueued::Known);
    }
}
