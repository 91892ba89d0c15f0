//! A Citus coordinator and two workers for one test, which can crash them.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use sqlx::{AssertSqlSafe, PgPool};
use tailcar::database::pool;

use crate::database::fixtures::execute;

pub const COORDINATOR: usize = 0;
pub const NODES: [usize; 3] = [COORDINATOR, 1, 2];

pub struct Cluster {
    process: Arc<Mutex<Child>>,
    /// By node.
    pub superuser: Vec<PgPool>,
    /// By node. The owner of the database is no superuser.
    pub owner: Vec<PgPool>,
}

impl Cluster {
    pub async fn start() -> Self {
        let cluster = Self::unconnected().await;
        for node in NODES {
            cluster.add(node).await;
        }
        cluster
    }

    /// Three servers that have the extension, but do not know each other.
    pub async fn unconnected() -> Self {
        let mut process = Command::new("python3")
            .args(["-m", "tools.stack", "cluster"])
            .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let urls = read_line(&mut process);
        let mut cluster = Self { process: Arc::new(Mutex::new(process)), superuser: vec![], owner: vec![] };
        for (node, url) in urls.split_whitespace().enumerate() {
            cluster.superuser.push(pool::connect(url, 2).await.unwrap());
            let owner = "create role owner login createrole; alter database postgres owner to owner";
            execute(&cluster.superuser[node], owner).await;
            cluster.owner.push(cluster.login(node, "owner"));
        }
        cluster
    }

    pub async fn add(&self, node: usize) {
        let function = if node == COORDINATOR { "citus_set_coordinator_host" } else { "citus_add_node" };
        execute(&self.superuser[COORDINATOR], &format!("select {function}({})", self.address(node))).await;
    }

    /// Host and port, as arguments of Citus's functions.
    pub fn address(&self, node: usize) -> String {
        format!("'127.0.0.1', {}", self.superuser[node].connect_options().get_port())
    }

    pub fn login(&self, node: usize, user: &str) -> PgPool {
        pool::lazy((*self.superuser[node].connect_options()).clone().username(user), 4)
    }

    pub async fn crash(&self, node: usize) {
        self.command(format!("crash {node}")).await;
    }

    pub async fn restart(&self, node: usize) {
        self.command(format!("start {node}")).await;
    }

    /// Ends the transactions that a crash left prepared, as Citus does each minute.
    pub async fn recover(&self) {
        for db in &self.superuser {
            execute(db, "select recover_prepared_transactions()").await;
        }
    }

    async fn command(&self, command: String) {
        let process = Arc::clone(&self.process);
        let run = move || {
            let mut process = process.lock().unwrap();
            writeln!(process.stdin.as_ref().unwrap(), "{command}").unwrap();
            read_line(&mut process)
        };
        tokio::task::spawn_blocking(run).await.unwrap();
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // Closes its standard input first, which ends it.
        self.process.lock().unwrap().wait().unwrap();
    }
}

fn read_line(process: &mut Child) -> String {
    let mut lines = BufReader::new(process.stdout.as_mut().unwrap()).lines();
    lines.next().expect("the cluster has ended").unwrap()
}

/// Returns when the SQL `condition` is true.
pub async fn until(db: &PgPool, condition: &str) {
    let started = Instant::now();
    let query = format!("select {condition}");
    while !sqlx::query_scalar::<_, bool>(AssertSqlSafe(&*query)).fetch_one(db).await.unwrap() {
        assert!(started.elapsed() < Duration::from_mins(3), "still false: {condition}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
