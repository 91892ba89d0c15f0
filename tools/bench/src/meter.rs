//! Measures how long some work takes, its CPU time, the WAL it writes, and how often a client waits for the server.

use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::json;
use sqlx::PgPool;

use crate::cpu;

/// No work takes as long. Something was lost.
const TOO_LONG: Duration = Duration::from_mins(3);

#[derive(Clone)]
pub struct Meter {
    name: String,
    db: PgPool,
    is_silent: bool,
}

impl Meter {
    pub fn new(name: &str, db: PgPool) -> Self {
        Self { name: name.to_owned(), db, is_silent: false }
    }

    /// For work that only tidies up.
    pub fn silent(&self) -> Self {
        Self { is_silent: true, ..self.clone() }
    }

    pub fn part(&self, part: &str) -> Self {
        Self { name: format!("{}/{part}", self.name), ..self.clone() }
    }

    /// Does `work` on `jobs` jobs.
    pub async fn measure(&self, jobs: usize, work: impl Future<Output = ()>) {
        let work = async {
            let limited = tokio::time::timeout(TOO_LONG, work);
            limited.await.unwrap_or_else(|_| panic!("{} does not end", self.name));
        };
        if self.is_silent {
            return work.await;
        }
        // Read in one order before the work and in the opposite order after it, so that none counts the others.
        let (wal, database) = (self.wal().await, cpu::of_database(&self.db).await);
        let (trips, client, began) = (self.round_trips(), cpu::of_client(), Instant::now());
        work.await;
        let (took, client, trips) = (began.elapsed(), cpu::of_client() - client, self.round_trips() - trips);
        let (database, wal) = (cpu::of_database(&self.db).await.since(&database), self.wal().await - wal);

        let jobs = jobs as f64;
        let (rate, micros) = (jobs / took.as_secs_f64(), |time: Duration| time.as_secs_f64() * 1e6 / jobs);
        self.note("rate", rate);
        self.note("database CPU", micros(database));
        self.note("client CPU", micros(client));
        self.note("WAL", wal / jobs);
        self.note("round trips", trips / jobs);
        eprintln!("  {:<44} {rate:>6.0}/s {:>6.0} µs of database CPU", self.name, micros(database));
    }

    pub fn note(&self, unit: &str, value: f64) {
        println!("{}", json!([self.name, unit, value]));
    }

    async fn wal(&self) -> f64 {
        let sql = "select (pg_current_wal_insert_lsn() - '0/0'::pg_lsn)::float8";
        sqlx::query_scalar(sql).fetch_one(&self.db).await.unwrap()
    }

    /// The packets with data that clients have sent to the server. A client waits after each.
    fn round_trips(&self) -> f64 {
        let port = format!("dport = :{}", self.db.connect_options().get_port());
        let sockets = Command::new("ss").args(["-tinH", &port]).output();
        let text = String::from_utf8(sockets.expect("`ss` of iproute2 counts packets").stdout).unwrap();
        let counts = text.split_whitespace().filter_map(|word| word.strip_prefix("data_segs_out:"));
        counts.map(|count| count.parse::<f64>().unwrap()).sum()
    }
}
