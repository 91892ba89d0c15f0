//! Lists of jobs, by state or by search.
//!
//! An index on the status would make every claim write to all indexes. So a list reads at most [`SCAN_MAX`] rows from
//! one end of an index that exists anyway, and says if that was not enough. Running and retrying jobs are
//! among the oldest that are due, since work is sent oldest first.

use std::cmp::Reverse;
use std::collections::HashSet;

use chrono::{DateTime, Utc};
use serde::{Serialize, Serializer};
use sqlx::PgPool;
use utoipa::ToSchema;

use super::filter::{Filter, LIMIT_MAX};
use super::state::{BY_URGENCY, Counts};
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::JobState;

pub const SCAN_MAX: u32 = 5_000;
/// Somebody who asks whether a mail went out needs more of the history than a list shows.
pub const SEARCHED_MAX: u32 = 20_000;
/// A shorter text begins too many ids by chance.
const ID_PREFIX_MIN: usize = 4;
/// The characters of a key that the column `job_key` keeps.
const KEY_MAX: usize = 256;

#[derive(Debug, Serialize, ToSchema)]
pub struct ListedJob {
    pub job_id: String,
    pub job_type: String,
    pub key: Option<String>,
    pub group: Option<String>,
    pub destination: String,
    #[serde(serialize_with = "as_word")]
    #[schema(value_type = String)]
    pub state: JobState,
    pub attempts: i32,
    pub max_attempts: i32,
    /// When it finished; if it is retrying, its next attempt; otherwise when it is or was due.
    pub at: DateTime<Utc>,
    /// The first 500 characters of its last error.
    pub error: Option<String>,
    pub dead_reason: Option<String>,
    pub dismissed: bool,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn as_word<S: Serializer>(state: &JobState, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(state.as_str())
}

#[derive(Debug, Default, Serialize, ToSchema)]
pub struct JobList {
    pub jobs: Vec<ListedJob>,
    /// More jobs match than the limit allows.
    pub more: bool,
    /// The scan stopped at its bound, so further jobs may match.
    pub partial: bool,
}

/// Where to look for jobs.
#[derive(Clone, Copy)]
enum Source<'a> {
    State(JobState, &'a [&'a str]),
    /// The queued jobs of the filter's group that wait for their turn, however many of other groups are older.
    Parked(&'a [&'a str]),
    /// Dead jobs that are stale or dismissed. They need nobody, so only a search shows them.
    Settled,
    KeyPrefix(&'a str),
    IdPrefix(&'a str),
    Ids(&'a [&'a str]),
}

impl JobList {
    pub async fn read(db: &PgPool, filter: &Filter, counts: &Counts) -> Result<Self, Error> {
        let destinations = match &filter.destination {
            Some(name) => vec![name.as_str()],
            None => counts.destinations().into_iter().collect(),
        };
        let key = filter.text().map(|text| text.chars().take(KEY_MAX).collect::<String>());
        let id = key.as_deref().unwrap_or_default().trim().to_ascii_lowercase();
        let mut sources = Vec::from_iter(key.as_deref().map(Source::KeyPrefix));
        sources.extend((id.len() >= ID_PREFIX_MIN).then_some(Source::IdPrefix(&id)));
        if filter.search.is_none() {
            let states =
                BY_URGENCY.into_iter().filter(|state| filter.state.is_none_or(|only| only == *state));
            for state in states {
                let has_parked = state == JobState::Queued && filter.group.is_some();
                sources.extend(has_parked.then_some(Source::Parked(&destinations)));
                sources.push(Source::State(state, &destinations));
            }
            let may_be_dead = filter.state.is_none_or(|only| only == JobState::Dead);
            sources.extend((filter.contains.is_some() && may_be_dead).then_some(Source::Settled));
        }
        let (mut list, mut seen) = (Self::default(), HashSet::new());
        for source in sources {
            let found = Self::scan(db, source, filter).await?;
            list.partial |= found.partial;
            // A job may change its state between two scans.
            list.jobs.extend(found.jobs.into_iter().filter(|job| seen.insert(job.job_id.clone())));
            if list.jobs.len() > filter.limit().into() {
                list.jobs.truncate(filter.limit().into());
                list.more = true;
                break;
            }
        }
        Ok(list)
    }

    pub async fn of_ids(db: &PgPool, ids: &[&str]) -> Result<Self, Error> {
        Self::scan(db, Source::Ids(ids), &Filter { limit: Some(LIMIT_MAX), ..Filter::default() }).await
    }

    async fn scan(db: &PgPool, source: Source<'_>, filter: &Filter) -> Result<Self, Error> {
        let once = &[""][..];
        let (index, places, prefix) = match source {
            Source::State(JobState::Scheduled, destinations) => ("scheduled", destinations, ""),
            Source::State(JobState::Dead, destinations) => ("dead", destinations, ""),
            Source::State(JobState::Succeeded, _) => ("retirable", once, ""),
            Source::State(JobState::Cancelled, _) | Source::Settled => ("settled", once, ""),
            Source::State(_, destinations) => ("due", destinations, ""),
            Source::Parked(destinations) => ("parked", destinations, ""),
            Source::KeyPrefix(prefix) => ("key", once, prefix),
            Source::IdPrefix(prefix) => ("id", once, prefix),
            Source::Ids(_) => ("ids", once, ""),
        };
        let ids = if let Source::Ids(ids) = source { ids } else { &[] };
        let part = filter.contains.as_deref().map(str::trim);
        let (state, part) = match source {
            Source::State(state, _) => (Some(state), part),
            Source::Parked(_) => (Some(JobState::Queued), part),
            Source::Settled => (Some(JobState::Dead), part),
            Source::KeyPrefix(_) | Source::IdPrefix(_) | Source::Ids(_) => (filter.state, None),
        };
        let most = if part.is_some() && index == "retirable" { SEARCHED_MAX } else { SCAN_MAX };
        let rows = sqlx::query_file!(
            "src/api/jobs.sql",
            index,
            places as &[&str],
            prefix,
            if prefix.is_empty() { String::new() } else { format!("{prefix}{}", char::MAX) },
            ids as &[&str],
            state.map(JobState::as_str),
            filter.destination,
            i64::from(most),
            i64::from(filter.limit()) + 1,
            filter.job_type,
            part,
            filter.group,
        )
        .fetch_all(db)
        .fault_point("pipeline::jobs")
        .await?;
        let partial = rows.iter().any(|row| row.is_last);
        let jobs = rows.into_iter().filter(|row| row.matches).filter_map(|row| {
            Some(ListedJob {
                job_id: row.job_id,
                job_type: row.job_type,
                key: row.key,
                group: row.group,
                destination: row.destination,
                state: JobState::parse(&row.state)?,
                attempts: row.attempts,
                max_attempts: row.max_attempts,
                at: row.at,
                error: row.error,
                dead_reason: row.dead_reason,
                dismissed: row.dismissed,
            })
        });
        let mut jobs: Vec<_> = jobs.collect();
        match source {
            Source::State(JobState::Dead | JobState::Succeeded | JobState::Cancelled, _)
            | Source::Settled => {
                jobs.sort_by_key(|job| Reverse(job.at));
            }
            Source::State(..) | Source::Ids(_) => jobs.sort_by_key(|job| job.at),
            Source::Parked(_) | Source::KeyPrefix(_) | Source::IdPrefix(_) => {}
        }
        Ok(Self { jobs, more: false, partial })
    }
}
