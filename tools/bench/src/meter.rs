//! Measures how long some work takes, its CPU time, the WAL it writes, and how often a client waits for the server.

use std::collections::HashMap;
use std::process::Command;
use std::time::{Duration, Instant};

use serde::Serialize;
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
        let (took, client) = (began.elapsed(), cpu::of_client() - client);
        let trips: f64 =
            self.round_trips().iter().map(|(socket, now)| now - trips.get(socket).unwrap_or(&0.0)).sum();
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

    pub fn note(&self, unit: &str, value: impl Serialize) {
        println!("{}", json!([self.name, unit, value]));
    }

    async fn wal(&self) -> f64 {
        let sql = "select (pg_current_wal_insert_lsn() - '0/0'::pg_lsn)::float8";
        sqlx::query_scalar(sql).fetch_one(&self.db).await.unwrap()
    }

    /// The packets with data that each open socket has sent to the server. A client waits after each.
    fn round_trips(&self) -> HashMap<String, f64> {
        let port = format!("dport = :{}", self.db.connect_options().get_port());
        let sockets = Command::new("ss").args(["-tinHO", &port]).output();
        let text = String::from_utf8(sockets.expect("`ss` of iproute2 counts packets").stdout).unwrap();
        let count = |line: &str| {
            let mut words = line.split_whitespace();
            let address = words.nth(3)?.to_owned();
            Some((address, words.find_map(|word| word.strip_prefix("data_segs_out:"))?.parse().ok()?))
        };
        text.lines().filter_map(count).collect()
    }
}
