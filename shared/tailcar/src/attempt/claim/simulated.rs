//! Makes a claimed job without a database, so that the test kit can hand a `Job` to a handler.

use std::time::Duration;

use chrono::Utc;
use sqlx::types::Uuid;

use super::{Claim, ClaimedJob, Delegation, RunTime, SharedOutput, Stop};
use crate::{Error, JobRequest};

/// The database stores only this many characters of a key.
const KEY_CHARACTERS_MAX: usize = 256;

impl ClaimedJob {
    /// Returns the first attempt of `request`. No real claim has its token, so it cannot complete or fail a stored job.
    #[doc(hidden)]
    pub fn simulated(request: &JobRequest) -> Result<Self, Error> {
        let (row, now) = (request.row()?, Utc::now());
        let claim = Claim {
            job_id: row.job_id,
            claimed_by: Uuid::nil(),
            attempt_count: 1,
            redrive_generation: 0,
            workflow_generation: 0,
            blocked_count: 0,
            deferred_count: 0,
            is_only_attempt: row.max_attempts == 1,
            job_age: Duration::ZERO,
            group: row.group.map(str::to_owned),
            key: row.key.map(|key| key.chars().take(KEY_CHARACTERS_MAX).collect()),
            needs_own_process: false,
            is_part: false,
            death: None,
            delegation: Delegation::default(),
            stop: Stop::default(),
            run_time: RunTime::default(),
            output: SharedOutput::default(),
        };
        Ok(Self {
            claim,
            job_type: row.job_type.to_owned(),
            payload: row.payload.get().to_owned(),
            unset_fields: None,
            artifact: row.artifact.cloned(),
            window: row.window.cloned(),
            max_attempts: row.max_attempts,
            enqueued_at: now,
            lease_until: now,
            trace_header: row.trace_header.map(str::to_owned),
            parent_id: None,
            step: 0,
            checkpoint: None,
            parts: None,
            signals: None,
        })
    }
}
