//! Decides whose declarations are in force for each destination, from who runs it now.
//!
//! A *host* is a worker, a local run, or the reconciler of a stack. It has a *hold* on each destination of its pipeline, which says
//! what it declares there: limits, job types, schedules and failure jobs. Among the hosts that run a destination, the declarations
//! whose unbroken hold began last are in force. Earlier deploys play no part, so a rollback is a deploy like any other. The rules
//! are in `schema/outbox/functions/holds`.

use std::sync::OnceLock;
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use sqlx::PgExecutor;
use sqlx::types::Uuid;

use super::{Declarations, limits};
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::identity::sha256_hex;
use crate::job::values::{interval, milliseconds};
use crate::process::function;

/// The holds of one host.
#[derive(Debug)]
pub struct Holds {
    host: Uuid,
    /// A row of `tailcar_hold` for each destination.
    declared: Vec<Value>,
    /// The database's time at the first renewal.
    began_at: OnceLock<DateTime<Utc>>,
    limits: Vec<limits::Declaration>,
    lasting: Duration,
    worker_retention: Option<Duration>,
}

/// What a host learns about its share of the work when it renews its holds.
#[derive(Clone, Debug, Default)]
pub struct Assignment {
    /// The destinations that the relay of a stack serves. A worker takes none of their jobs.
    pub relayed: Vec<String>,
    /// How long ago a relay last ran for any destination, if one ever has.
    pub since_relay: Option<Duration>,
    /// The job types whose ticks this host enqueues, because its schedules for them are in force.
    pub scheduled: Vec<String>,
    /// How many hosts run each of this host's destinations at least. It is 1 until the second renewal.
    pub fleet_size: u32,
}

impl Holds {
    /// For a stack or a local run, which runs all its destinations. The holds have to be renewed within `lasting`.
    pub fn of_whole_pipeline(declarations: Declarations, lasting: Duration) -> Self {
        Self::new(declarations, |_| true, lasting)
    }

    /// For a worker that runs `destinations`. Its `retention` is zero if it states none.
    pub fn of_worker(
        declarations: Declarations,
        destinations: &[&str],
        lasting: Duration,
        retention: Duration,
    ) -> Self {
        Self {
            worker_retention: Some(retention),
            ..Self::new(declarations, |name| destinations.contains(&name), lasting)
        }
    }

    fn new(
        Declarations { mut job_types, limits }: Declarations,
        runs: impl Fn(&str) -> bool,
        lasting: Duration,
    ) -> Self {
        // The order in which a pipeline has added its handlers must not change the digest.
        job_types.sort_by_key(|each| each.job_type);
        let host_name = function::host_name();
        let hold = |limits: &limits::Declaration| {
            let name = &limits.destination;
            let job_types: Vec<_> = job_types.iter().filter(|each| each.destination == name).collect();
            let digest = sha256_hex(json!([limits, job_types]).to_string().as_bytes());
            json!({
                "destination": name, "runs": runs(name), "digest": digest, "limits": limits, "job_types": job_types,
                "host_name": host_name,
            })
        };
        let (host, declared) = (Uuid::from_u128(fastrand::u128(..)), limits.iter().map(hold).collect());
        Self { host, declared, began_at: OnceLock::new(), limits, lasting, worker_retention: None }
    }

    /// Begins or renews the holds. A host takes no job before this has succeeded once.
    pub async fn renew(&self, db: impl PgExecutor<'_>) -> Result<Assignment, Error> {
        let mut declared = self.declared.clone();
        for hold in &mut declared {
            hold["began_at"] = json!(self.began_at.get().map(DateTime::to_rfc3339));
        }
        self.write(db, &declared.into(), self.lasting).await
    }

    /// Ends the holds, which puts the declarations of the remaining hosts into force at once.
    pub async fn end(&self, db: impl PgExecutor<'_>) -> Result<(), Error> {
        self.write(db, &json!([]), Duration::ZERO).await.map(drop)
    }

    async fn write(
        &self,
        db: impl PgExecutor<'_>,
        declared: &Value,
        lasting: Duration,
    ) -> Result<Assignment, Error> {
        let row = sqlx::query!(
            r#"
            -- holds::write
            select relayed as "relayed!", relayed_ms_ago, scheduled as "scheduled!", changed_limits as "changed_limits!",
                   now() as "now!",
                   (select count(*)::integer
                      from tailcar_outbox.tailcar_hold
                     where runs
                     group by destination
                    having bool_or(host_id = $1)
                     order by 1
                     limit 1) as fleet_size
              from tailcar_outbox.tailcar_renew_holds($1, $2, $3, $4)
            "#,
            self.host,
            declared,
            interval(lasting),
            self.worker_retention.map(interval),
        );
        let row = row.fetch_one(db).fault_point("holds::write").await?;
        self.began_at.get_or_init(|| row.now);
        for changed in self.limits.iter().filter(|limits| row.changed_limits.contains(&limits.digest)) {
            changed.log();
        }
        Ok(Assignment {
            relayed: row.relayed,
            since_relay: row.relayed_ms_ago.map(milliseconds),
            scheduled: row.scheduled,
            fleet_size: row.fleet_size.map_or(1, i32::unsigned_abs),
        })
    }
}
