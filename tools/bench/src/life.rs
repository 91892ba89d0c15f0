//! A job's whole life beside a history, from its enqueuing to the vacuum after its removal.
//!
//! A step stands for the five minutes between two checkpoints, at ten jobs a second. It takes new jobs to their end, ten
//! at a time, removes as many old ones, and vacuums what autovacuum would. A queue is measured from one vacuum of its
//! history to the next, since that is a large part of the cost.

use std::sync::Arc;
use std::time::Instant;

use futures::StreamExt;
use futures::stream::{self, LocalBoxStream};
use sqlx::{AssertSqlSafe, PgPool};

use crate::entrant::{Entrant, Keeper, Network, SIDE_BY_SIDE, create_database, side_by_side};
use crate::history::{self, RETENTION};
use crate::job::Small;
use crate::meter::Meter;
use crate::plan::BATCH;

const STEP: usize = 3_000;
/// Enough for Tailcar to keep as many events as it ever will.
const WARM_UP: usize = 4;

/// The tables that autovacuum would choose now, by their own settings or else the server's.
const TO_VACUUM: &str = "
    select relid::regclass::text
      from pg_stat_user_tables
      join pg_class on oid = relid
     cross join lateral (
           select jsonb_object_agg(substr(name, 19), coalesce(option_value, setting)::float8)
             from pg_settings
             left join pg_options_to_table(reloptions) on option_name = name
            where name ~ '^autovacuum_vacuum_(insert_)?(threshold|scale_factor)$') as vacuum (at)
     where n_dead_tup > (at -> 'threshold')::float8 + (at -> 'scale_factor')::float8 * reltuples
        or n_ins_since_vacuum > (at -> 'insert_threshold')::float8 + (at -> 'insert_scale_factor')::float8 * reltuples";
const BYTES: &str = "select sum(pg_total_relation_size(relid))::bigint from pg_stat_user_tables";

pub struct Life {
    pub name: String,
    steps: LocalBoxStream<'static, ()>,
}

impl Life {
    /// Nothing is created before the first step.
    pub fn new<Q: Keeper>(what: &str, history: usize) -> Self {
        let name = format!("{what}/{}", Q::NAME);
        let set_up = stream::once(Course::<Q>::new(name.clone(), history));
        let steps = set_up.flat_map(|course| stream::unfold(course, Course::next));
        Self { name, steps: steps.fuse().boxed_local() }
    }

    /// Returns `false` once it is over.
    pub async fn step(&mut self) -> bool {
        self.steps.next().await.is_some()
    }
}

struct Course<Q> {
    entrant: Entrant<Q>,
    history: usize,
    written_at: Instant,
    steps: usize,
}

impl<Q: Keeper> Course<Q> {
    async fn new(name: String, history: usize) -> Self {
        let database = name.replace(['/', '-', ' '], "_");
        create_database(&database).await;
        let entrant = Entrant::<Q>::new(&name, &database, Network::Near, STEP).await;
        let written_at = Instant::now();
        history::write(&entrant.db, Q::HISTORY, history).await;
        entrant.queue.remove(2 * RETENTION).await;
        entrant.vacuum().await;
        let mut course = Self { entrant, history, written_at, steps: 0 };
        for _ in 0..WARM_UP {
            course.step(&course.entrant.meter.silent()).await;
        }
        course.entrant.vacuum().await;
        course
    }

    async fn next(mut self) -> Option<((), Self)> {
        let meter = self.entrant.meter.clone();
        if !self.step(&meter).await.iter().any(|table| table == Q::TABLE) {
            return Some(((), self));
        }
        let jobs = AssertSqlSafe(format!("select count(*) from {}", Q::TABLE));
        let jobs: i64 = sqlx::query_scalar(jobs).fetch_one(&self.entrant.db).await.unwrap();
        let is_steady = (jobs as usize).abs_diff(self.history) < STEP;
        assert!(is_steady, "{jobs} jobs are left of a history of {}", self.history);
        meter.note("bytes kept", self.entrant.count(BYTES).await as f64 / jobs as f64);
        None
    }

    /// Returns the tables that it has vacuumed.
    async fn step(&mut self, meter: &Meter) -> Vec<String> {
        self.steps += 1;
        let Entrant { db, queue, .. } = &self.entrant;
        sqlx::query("checkpoint").execute(db).await.unwrap();
        meter.part("enqueue").measure(STEP, send(queue)).await;
        queue.work(meter, STEP).await;
        self.entrant.all_are_done().await;

        let left = 1.0 - (self.steps * STEP) as f64 / self.history as f64;
        let age = RETENTION.mul_f64(left) + self.written_at.elapsed();
        meter.part("retention").measure(STEP, queue.remove(age)).await;

        let tables: Vec<String> = sqlx::query_scalar(TO_VACUUM).fetch_all(db).await.unwrap();
        meter.part("vacuum").measure(STEP, vacuum(db, &tables)).await;
        tables
    }
}

async fn send<Q: Keeper>(queue: &Arc<Q>) {
    let writer = |writer| {
        let queue = queue.clone();
        async move {
            for _ in (writer..STEP / BATCH).step_by(SIDE_BY_SIDE) {
                queue.send_all((0..BATCH).map(|_| Small::new()).collect()).await;
            }
        }
    };
    side_by_side(writer).await;
}

async fn vacuum(db: &PgPool, tables: &[String]) {
    for table in tables {
        sqlx::query(AssertSqlSafe(format!("vacuum (parallel 0) {table}"))).execute(db).await.unwrap();
    }
}
