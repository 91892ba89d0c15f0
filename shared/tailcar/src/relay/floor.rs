//! The *floor* of a FIFO queue: a position before which it has nothing to send, so that a read can skip the dead rows that an old
//! snapshot keeps.
//!
//! A standard queue's cursor may pass an event that is committed late, since a rescan finds that afterwards. In a FIFO queue, a later
//! event would have overtaken it by then. The SQL function `tailcar_raise_floor` explains how the floor avoids that.

use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use sqlx::PgExecutor;

use super::outbox::Cursor;
use crate::Error;
use crate::fault::FaultPoint;

/// How often the floor is raised while events are being sent.
const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct Floor {
    pub cursor: Cursor,
    /// When `writers` were the open transactions that had written events, by the database's clock.
    checked_at: DateTime<Utc>,
    writers: Vec<String>,
    raised_at: Option<Instant>,
}

impl Default for Floor {
    fn default() -> Self {
        Self {
            cursor: Cursor::START,
            checked_at: Cursor::START.send_at,
            writers: Vec::new(),
            raised_at: None,
        }
    }
}

impl Floor {
    pub(super) fn is_due(&self) -> bool {
        self.raised_at.is_none_or(|at| at.elapsed() >= INTERVAL)
    }

    /// Raises the floor, at most to the time of the previous call.
    pub async fn raise(&mut self, db: impl PgExecutor<'_>, destination: &str) -> Result<(), Error> {
        let raised = sqlx::query!(
            r#"
            -- floor::raise
            select since as "since!", checked_at as "checked_at!", writers as "writers!"
              from tailcar_outbox.tailcar_raise_floor($1, $2, $3, $4)
            "#,
            destination,
            self.cursor.send_at,
            self.checked_at,
            &self.writers,
        );
        let raised = raised.fetch_one(db).fault_point("floor::raise").await?;
        *self = Self {
            cursor: Cursor { send_at: raised.since, sequence: 0 },
            checked_at: raised.checked_at,
            writers: raised.writers,
            raised_at: Some(Instant::now()),
        };
        Ok(())
    }
}
