//! Reads the groups whose jobs are held back by a limit on concurrency, order or rate, and reads those limits.

use chrono::{DateTime, Utc};
use sqlx::types::Json;
use sqlx::{PgExecutor, PgPool};

use crate::Error;
use crate::fault::FaultPoint;
use crate::monitor::gauges::COUNT_MAX;
use crate::repair::operator::turn::Turn;

/// How many groups of each kind are listed: the blocked ones, the paused ones, and the longest.
pub const LISTED_MAX: i32 = 25;

/// An ordered group whose jobs wait behind a dead job.
#[derive(Debug)]
pub struct Blocked {
    pub destination: String,
    pub group: String,
    /// The id of the group's first dead job.
    pub holder: String,
}

pub struct Group {
    pub destination: String,
    /// The group's name. It is `NO_GROUP` for the jobs without a group, and empty for failure jobs.
    pub name: String,
    /// How many of the group's jobs wait, up to [`COUNT_MAX`].
    pub waiting: i64,
    /// The id of the first waiting job.
    pub next: String,
    /// When the job `next` was enqueued.
    pub since: DateTime<Utc>,
    pub turn: Json<Turn>,
}

/// The limits of a destination. All times are in milliseconds.
pub struct Limit {
    pub destination: String,
    pub concurrency: Option<i32>,
    pub in_order: bool,
    pub quiet: Option<i64>,
    pub at_most: Option<i64>,
    pub group_rate: Option<i32>,
    pub group_period: Option<i64>,
    pub rate: Option<i32>,
    pub period: Option<i64>,
}

/// Reads the groups that a dead job blocks. Only the first [`COUNT_MAX`] dead jobs of each destination are examined.
pub async fn blocked(db: impl PgExecutor<'_>) -> Result<Vec<Blocked>, Error> {
    let blocked = sqlx::query_as!(
        Blocked,
        r#"
        -- pipeline::blocked_groups
        select distinct on (1, 2) rule.destination, dead.group_name as "group", dead.job_id as holder
          from tailcar_outbox.tailcar_limit as rule
         cross join lateral (select job_id, group_name, place
                               from tailcar_outbox.tailcar_turn
                              where destination = rule.destination and state = 'dead' and group_name <> ''
                              order by group_name, place
                              limit (select $1::bigint)) as dead
         cross join lateral (select place
                               from tailcar_outbox.tailcar_turn
                              where destination = rule.destination and state = 'waiting' and group_name = dead.group_name
                              order by place
                              limit 1) as next
         where in_order and dead.place < next.place
         order by 1, 2, dead.place
        "#,
        COUNT_MAX,
    );
    Ok(blocked.fetch_all(db).fault_point("pipeline::blocked_groups").await?)
}

/// Reads the groups for the console's page: first those that a dead job blocks, then the paused ones, and then those with the
/// most waiting jobs.
pub async fn listed(db: &PgPool) -> Result<Vec<Group>, Error> {
    let (destinations, names): (Vec<_>, Vec<_>) =
        blocked(db).await?.into_iter().map(|each| (each.destination, each.group)).unzip();
    let groups = sqlx::query_as!(
        Group,
        r#"
        -- pipeline::groups
        with listed as (
            select destination, group_name, min(rank) as rank
              from (select destination collate "C", group_name collate "C", 0 as rank
                      from unnest(($1::text[])[:$3], ($2::text[])[:$3]) as blocked (destination, group_name)
                    union all
                    select rule.destination, group_name, 1
                      from tailcar_outbox.tailcar_limit as rule
                     cross join lateral (select group_name
                                           from tailcar_outbox.tailcar_turn
                                          where destination = rule.destination and state = 'pausing'
                                          order by group_name
                                          limit $3) as paused
                    union all
                    select destination, group_name, 1 + ordinality from tailcar_outbox.tailcar_long_groups($3) with ordinality) as found
             group by 1, 2
        )
        select listed.destination as "destination!", listed.group_name as "name!", waiting as "waiting!", job_id as "next!",
               enqueued_at as "since!", turn as "turn!: _"
          from listed
         cross join lateral (select job_id, enqueued_at, count(*) over () as waiting
                               from (select job_id, enqueued_at, place
                                       from tailcar_outbox.tailcar_turn
                                      where (destination, state, group_name) = (listed.destination, 'waiting', listed.group_name)
                                      order by place
                                      limit (select $4::bigint)) as first
                              order by place
                              limit 1) as next
         cross join tailcar_outbox.tailcar_turn_of(job_id) as turn
         where turn is not null
         order by least(rank, 2), waiting desc, rank, 1, 2
        "#,
        &destinations,
        &names,
        LISTED_MAX,
        COUNT_MAX,
    );
    Ok(groups.fetch_all(db).fault_point("pipeline::groups").await?)
}

pub async fn limits(db: &PgPool) -> Result<Vec<Limit>, Error> {
    let limits = sqlx::query_as!(
        Limit,
        r#"
        -- pipeline::limits
        select destination, concurrency, in_order, (extract(epoch from quiet) * 1000)::bigint as quiet,
               (extract(epoch from at_most) * 1000)::bigint as at_most, group_rate,
               (extract(epoch from group_period) * 1000)::bigint as group_period, rate,
               (extract(epoch from period) * 1000)::bigint as period
          from tailcar_outbox.tailcar_limit
         where is_limited
         order by destination
        "#
    );
    Ok(limits.fetch_all(db).fault_point("pipeline::limits").await?)
}
