//! Waits and signals in the destination of [`Outbox`]. Jobs are named by their keys, and wait for the signal `go`.

pub use tailcar::attempt::answer::Answer;
pub use tailcar::repair::operator;

pub use crate::parts::fixtures::*;

pub const ISOLATION_LEVELS: [&str; 3] = ["read committed", "repeatable read", "serializable"];

pub async fn try_signal(
    db: impl PgExecutor<'_>,
    key: &str,
    name: &str,
    value: Value,
) -> sqlx::Result<String> {
    let send = sqlx::query_scalar("select tailcar_signal('sync', $1, $2, $3::text::jsonb)");
    send.bind(key).bind(name).bind(value.to_string()).fetch_one(db).await
}

/// The output of a step that waits an hour for `go`. `end` is `timeout` or `sleep`.
pub fn wait(end: &str) -> Value {
    json!({"checkpoint": "asked", "wait_for": "go", end: 3_600})
}

impl Outbox {
    pub async fn signal(&self, key: &str, value: u8) -> String {
        try_signal(&self.db, key, "go", value.into()).await.unwrap()
    }

    /// Starts the job, and commits a step with `output`.
    pub async fn end_step(&self, key: &str, output: Value) {
        try_step(&self.db, &self.start(key).await, output).await.unwrap();
    }

    /// Starts the job and completes it. Returns the signals that its handler has seen.
    pub async fn resume(&self, key: &str) -> Value {
        let job = self.ask(key).await.job.expect("the job is claimed");
        self.complete(&job.claim).await;
        job.signals.map_or(Value::Null, |signals| signals.parse().unwrap())
    }

    /// What `tailcar` answers, as JSON.
    pub async fn operate(&self, key: &str, mut request: Value) -> Value {
        request["job_ids"] = json!([self.id(key).await]);
        operator::answer(&self.db, &with(with(request, "who", "me"), "why", "test")).await.unwrap()
    }
}

pub fn sent(value: u8) -> Value {
    json!({"sent": {"go": value}, "timed_out": []})
}

pub fn timed_out() -> Value {
    json!({"sent": {}, "timed_out": ["go"]})
}
