//! Ties jobs to data that may be corrected later. A *window* is one completed minute of one dataset, and each correction of its
//! content raises its *generation*.
//!
//! The process that fetches the data is called a collector. It inserts a window once, and corrects it by compare-and-set on the
//! generation, so only one of two concurrent collectors succeeds. A job that was made for an older generation is stale. The job's
//! transaction calls [`lock`] to check for that.
//!
//! ```no_run
//! use tailcar::Error;
//! use tailcar::window::{self, Correction, NewWindow};
//!
//! /// Stores a minute's new content. Returns the generation for its jobs, or `None` if another collector was first.
//! async fn replace(tx: &mut sqlx::PgConnection, minute: &NewWindow<'_>, seen: i32) -> Result<Option<i32>, Error> {
//!     Ok(match window::correct(tx, minute, seen).await? {
//!         Correction::Done { generation } => Some(generation),
//!         Correction::Conflict => None,
//!     })
//! }
//! ```

use std::collections::HashMap;

use chrono::{DateTime, NaiveDate, Utc};
use serde::Serialize;
use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;

/// The window and generation that a job belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct WindowRef {
    /// The name of the dataset, which is a series of windows.
    pub dataset: String,
    /// The start of the minute.
    pub start: DateTime<Utc>,
    /// The generation of the window that the job was made for. It is at least 1.
    pub generation: i32,
}

/// A stored window, as a collector reads it before it fetches the data again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// The window's generation. Pass it to [`correct`], which succeeds only if it has not changed since.
    pub generation: i32,
    /// The digest of the window's content. See [`NewWindow::content_digest`].
    pub content_digest: String,
    /// Whether a backfill has stored the window, which enqueues no jobs for it.
    pub backfilled: bool,
}

/// The content of a new or corrected window.
#[derive(Clone, Copy, Debug)]
pub struct NewWindow<'a> {
    /// The name of the dataset, which is a series of windows.
    pub dataset: &'a str,
    /// The start of the minute.
    pub start: DateTime<Utc>,
    /// The trading day that the window belongs to.
    pub session_date: NaiveDate,
    /// The SHA-256 of the window's records (price bars) in their canonical form, in hex.
    pub content_digest: &'a str,
    /// The number of bars in the window. A window must have an artifact if this is above zero, and must have none otherwise.
    pub bar_count: i32,
    /// The key of the artifact with the raw input. [Refer to it](crate::artifact::rows::refer) first, in the same transaction.
    pub artifact_key: Option<&'a str>,
    /// Whether a backfill stores the window, which enqueues no jobs for it. A correction does not change this.
    pub backfilled: bool,
}

/// What happened when a window was inserted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opened {
    /// The window was inserted, in generation 1.
    Opened,
    /// Another collector has inserted the window already, so nothing was changed.
    Exists,
}

/// What happened when a window was corrected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Correction {
    /// The window's content was replaced.
    Done {
        /// The window's new generation.
        generation: i32,
    },
    /// Another collector has corrected the window meanwhile, so nothing was changed. Fetch the data again.
    Conflict,
}

/// Whether a window still has the generation that a job was made for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WindowState {
    /// The window has the job's generation, and keeps it until the transaction ends.
    Current,
    /// The window has a newer generation, so the job is stale.
    Newer,
    /// The window does not exist yet, or has not reached the job's generation.
    Missing,
}

/// Returns the windows of `dataset` that exist for any of `starts`, by their start. It takes one round trip, however many minutes
/// it checks.
pub async fn read_many(
    db: impl PgExecutor<'_>,
    dataset: &str,
    starts: &[DateTime<Utc>],
) -> Result<HashMap<DateTime<Utc>, Seen>, Error> {
    let rows = sqlx::query!(
        r#"
        -- window::read_many
        select window_start, generation, content_digest, backfilled
          from tailcar_outbox.collection_window
         where dataset = $1
           and window_start = any($2)
        "#,
        dataset,
        starts,
    )
    .fetch_all(db)
    .fault_point("window::read_many")
    .await?;
    let seen = |generation, content_digest, backfilled| Seen { generation, content_digest, backfilled };
    Ok(rows
        .into_iter()
        .map(|row| (row.window_start, seen(row.generation, row.content_digest, row.backfilled)))
        .collect())
}

/// Inserts a window in generation 1, unless it exists.
///
/// If another collector is inserting the same window, this waits until that transaction ends.
pub async fn open(tx: impl PgExecutor<'_>, window: &NewWindow<'_>) -> Result<Opened, Error> {
    let inserted = sqlx::query!(
        r#"
        -- window::open
        insert into tailcar_outbox.collection_window
               (dataset, window_start, session_date, content_digest, bar_count, artifact_key, backfilled)
        values ($1, $2, $3, $4, $5, $6, $7)
            on conflict (dataset, window_start) do nothing
        "#,
        window.dataset,
        window.start,
        window.session_date,
        window.content_digest,
        window.bar_count,
        window.artifact_key,
        window.backfilled,
    )
    .execute(tx)
    .fault_point("window::open")
    .await?;
    Ok(if inserted.rows_affected() == 1 { Opened::Opened } else { Opened::Exists })
}

/// Replaces a window's content and raises its generation, provided that the generation is still `from_generation`.
pub async fn correct(
    tx: impl PgExecutor<'_>,
    window: &NewWindow<'_>,
    from_generation: i32,
) -> Result<Correction, Error> {
    let generation = sqlx::query_scalar!(
        r#"
        -- window::correct
        update tailcar_outbox.collection_window
           set generation     = generation + 1,
               content_digest = $4,
               bar_count      = $5,
               artifact_key   = $6,
               corrected_at   = clock_timestamp()
         where dataset = $1
           and window_start = $2
           and generation = $3
        returning generation
        "#,
        window.dataset,
        window.start,
        from_generation,
        window.content_digest,
        window.bar_count,
        window.artifact_key,
    )
    .fetch_optional(tx)
    .fault_point("window::correct")
    .await?;
    Ok(generation.map_or(Correction::Conflict, |generation| Correction::Done { generation }))
}

/// Checks whether each window still has the generation in its reference, and blocks corrections until the
/// transaction ends.
///
/// The locks are shared: jobs of one window do not wait for each other, and rows that refer to it can be
/// inserted. Do not correct a window in the same transaction.
///
/// # Errors
///
/// [`Error::Database`]. The error is transient if a correction kept a window's row locked for too long.
pub async fn lock(
    tx: impl PgExecutor<'_>,
    windows: &[&WindowRef],
) -> Result<HashMap<WindowRef, WindowState>, Error> {
    let datasets: Vec<&str> = windows.iter().map(|window| window.dataset.as_str()).collect();
    let starts: Vec<_> = windows.iter().map(|window| window.start).collect();
    let rows = sqlx::query!(
        r#"
        -- window::lock
        select dataset, window_start, generation
          from tailcar_outbox.collection_window
         where (dataset, window_start) in (select * from unnest($1::text[], $2::timestamptz[]))
         order by dataset, window_start
           for share
        "#,
        &datasets as &[&str],
        &starts,
    )
    .fetch_all(tx)
    .fault_point("window::lock")
    .await?;
    let generations: HashMap<_, _> =
        rows.iter().map(|row| ((row.dataset.as_str(), row.window_start), row.generation)).collect();
    let state = |window: &WindowRef| match generations.get(&(window.dataset.as_str(), window.start)) {
        Some(generation) if *generation > window.generation => WindowState::Newer,
        Some(generation) if *generation == window.generation => WindowState::Current,
        _ => WindowState::Missing,
    };
    Ok(windows.iter().map(|window| ((*window).clone(), state(window))).collect())
}

/// Returns the time by the database's clock. Tailcar uses only that clock to decide what is due or has expired.
pub async fn database_now(db: impl PgExecutor<'_>) -> Result<DateTime<Utc>, Error> {
    let now = sqlx::query_scalar!(
        r#"
        -- window::database_now
        select clock_timestamp() as "now!"
        "#
    )
    .fetch_one(db)
    .fault_point("window::database_now")
    .await?;
    Ok(now)
}

/// How far a dataset has been collected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewestWindow {
    /// The name of the dataset, which is a series of windows.
    pub dataset: String,
    /// The start of the dataset's newest window, or `None` if it has no window yet.
    pub start: Option<DateTime<Utc>>,
    /// The time of the query, by the database's clock.
    pub now: DateTime<Utc>,
}

/// Returns the newest window of each dataset, and the database's current time to compare it with.
pub async fn newest_windows(
    db: impl PgExecutor<'_>,
    datasets: &[String],
) -> Result<Vec<NewestWindow>, Error> {
    let windows = sqlx::query_as!(
        NewestWindow,
        r#"
        -- window::newest_windows
        select asked.dataset as "dataset!", now() as "now!",
               (select max(window_start) from tailcar_outbox.collection_window where dataset = asked.dataset) as start
          from unnest($1::text[]) as asked (dataset)
         order by asked.dataset
        "#,
        datasets,
    )
    .fetch_all(db)
    .fault_point("window::newest_windows")
    .await?;
    Ok(windows)
}
