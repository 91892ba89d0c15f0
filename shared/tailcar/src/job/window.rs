//! Ties jobs to time-series data, such as stock prices, that its provider may correct later. A *window* is one completed minute
//! of one dataset, and its *generation* is a version number that rises with each correction.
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
//!         _ => None,
//!     })
//! }
//! ```

use std::collections::HashMap;

use chrono::{DateTime, NaiveDate, Utc};
use serde::Serialize;
use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;

/// Names the input that a job was made for: one minute of a time series (a *window*), in one version (its *generation*).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct WindowRef {
    /// The name of the time series, such as the prices of one set of stocks. It is stored in windows of one minute each.
    pub dataset: String,
    /// The start of the minute.
    pub start: DateTime<Utc>,
    /// The version of the minute's data that the job was made for. It starts at 1, and rises with each correction.
    pub generation: i32,
}

/// What is stored about one minute of a time series (a *window*).
///
/// The process that fetches the series from its provider reads this first, to tell whether what it then fetches for that minute
/// is a correction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Seen {
    /// The version of the minute's data, which rises with each correction. Pass it to [`correct`], which succeeds only if it has
    /// not changed since.
    pub generation: i32,
    /// The hash of the minute's stored records. See [`NewWindow::content_digest`].
    pub content_digest: String,
    /// Whether the minute was stored by a backfill, which is an import of past data that enqueues no jobs.
    pub backfilled: bool,
}

/// The description of one minute of a time series (a *window*), to be stored for the first time or as a correction.
#[derive(Clone, Copy, Debug)]
pub struct NewWindow<'a> {
    /// The name of the time series, such as the prices of one set of stocks. It is stored in windows of one minute each.
    pub dataset: &'a str,
    /// The start of the minute.
    pub start: DateTime<Utc>,
    /// The trading day that the window belongs to.
    pub session_date: NaiveDate,
    /// The SHA-256 of the window's records (price bars) in their canonical form, in hex.
    pub content_digest: &'a str,
    /// The number of records (price bars) in the minute. `artifact_key` must be set if this is above zero, and only then.
    pub bar_count: i32,
    /// The key of the S3 object (an artifact) that holds the minute's raw input. [Refer to it](crate::artifact::rows::refer)
    /// first, in the same transaction, which keeps it from being deleted as unused.
    pub artifact_key: Option<&'a str>,
    /// Whether the minute is stored by a backfill, which is an import of past data that enqueues no jobs. A correction does not
    /// change this.
    pub backfilled: bool,
}

/// The result of `open`, which inserts the row for one minute of a time series (a *window*).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Opened {
    /// The row was inserted, with the version number (`generation`) 1.
    Opened,
    /// Another process has stored this minute already, so nothing was changed.
    Exists,
}

/// The result of `correct`, which replaces the stored content of one minute of a time series (a *window*).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Correction {
    /// The window's content was replaced.
    Done {
        /// The version number of the new content, which is one more than before.
        generation: i32,
    },
    /// Another process has corrected this minute since the caller read its version, so nothing was changed. Fetch the minute from
    /// its provider again.
    Conflict,
}

/// Whether a job's input, one minute of a time series (a *window*), is still in the version (*generation*) that the job was made
/// for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WindowState {
    /// The window has the job's generation, and keeps it until the transaction ends.
    Current,
    /// The window has been corrected since the job was made, so the job is out of date.
    Newer,
    /// The window does not exist yet, or has not reached the job's generation.
    Missing,
}

/// Returns what is stored about each minute (window) of `dataset` that begins at one of `starts`, leaving out the minutes that
/// have no row. It takes one round trip, however many minutes it checks.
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

/// Inserts the row for one minute of a dataset (a window), with the version number `generation` 1, unless the row exists.
///
/// If another process is inserting the same window, this waits until that transaction ends.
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

/// Replaces the content of one stored minute of a dataset (a window) and raises its version number `generation`, provided that
/// this is still `from_generation`.
///
/// So only one of two concurrent corrections succeeds.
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

/// Checks whether each of `windows`, a minute of input data that a job was made for, is still in the version (`generation`) that
/// the job expects.
///
/// It locks their rows, so that none can be corrected until the transaction ends.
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

/// Up to which minute a time series has been fetched and stored.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewestWindow {
    /// The name of the time series, such as the prices of one set of stocks. It is stored in windows of one minute each.
    pub dataset: String,
    /// The start of the dataset's newest stored minute, or `None` if none is stored yet.
    pub start: Option<DateTime<Utc>>,
    /// The time of the query, by the database's clock.
    pub now: DateTime<Utc>,
}

/// Returns the newest stored minute (window) of each dataset, and the database's current time to compare it with.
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
