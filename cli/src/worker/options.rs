//! The flags of `tailcar worker`. Those that are settings of `tailcar::Worker` are validated there.

use std::fmt::Display;
use std::net::{Ipv4Addr, SocketAddr};
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};
use tailcar::Worker;

use crate::python::App;

#[derive(Args)]
#[expect(clippy::doc_markdown, reason = "these comments are the help text")]
pub struct Options {
    /// The pipeline's module, such as shop.jobs. Add :NAME if its variable is not called pipeline.
    pub(super) pipeline: App,
    /// The number of processes that run handlers.
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = value_parser!(u16).range(1..=1000))]
    pub(super) processes: u16,
    /// The number of non-transactional jobs, sync or async, that each process runs concurrently.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u16).range(1..=1000))]
    pub(super) threads: u16,
    /// Import the pipeline once and fork the processes, so that they share most of their memory. Linux only.
    #[arg(long)]
    pub(super) preload: bool,
    /// Run jobs for these destinations only.
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    destinations: Option<Vec<String>>,
    /// Limit a destination to N concurrent jobs.
    #[arg(long, value_name = "NAME=N", value_parser = of_destination::<usize>)]
    concurrency: Vec<(String, usize)>,
    /// Run alongside a stack, taking a destination's jobs from its SQS queue.
    #[arg(long, value_name = "NAME=URL", value_parser = of_destination::<String>)]
    queue: Vec<(String, String)>,
    /// The URL of a queue that the pipeline receives from.
    #[arg(long, value_name = "NAME=URL", value_parser = of_queue)]
    receive_from: Vec<(String, String)>,
    /// Send the events for one of the pipeline's event queues to this SQS queue.
    #[arg(long, value_name = "NAME=URL", value_parser = of_queue)]
    send_to: Vec<(String, String)>,
    /// Replace a process after N jobs.
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    pub(super) max_jobs: Option<u64>,
    /// Replace a process once its peak memory exceeds N MB and its running jobs have finished.
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    pub(super) max_megabytes: Option<u64>,
    /// How long a handler may run if it states no timeout. A job that reaches this is dead.
    #[arg(long, value_name = "SECONDS", default_value_t = 900, value_parser = value_parser!(u32).range(1..))]
    default_timeout: u32,
    /// How long running jobs may continue after a shutdown signal.
    #[arg(long, value_name = "SECONDS", default_value_t = 20)]
    grace: u32,
    /// How long a claim lasts without renewal, after which another worker may take over the job.
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    pub(super) lease: u32,
    /// How long to keep finished jobs, and therefore their keys. Defaults to the outbox's stored retention, at first 35 days.
    #[arg(long, value_name = "DAYS")]
    retention: Option<u16>,
    /// Serve /pipeline/health and /pipeline/metrics on this address, such as 0.0.0.0:9000.
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub(super) listen: Option<SocketAddr>,
    /// Serve the console on this port, by default at 127.0.0.1. A non-loopback address requires a key in TAILCAR_CONSOLE_KEY.
    #[arg(long, value_name = "[ADDRESS:]PORT", value_parser = address_or_port)]
    pub(super) console: Option<SocketAddr>,
    /// Make the console reject all actions and hide their buttons.
    #[arg(long, requires = "console")]
    pub(super) read_only: bool,
    /// The log format for the worker and its processes.
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub(super) log_format: LogFormat,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub(super) enum LogFormat {
    Text,
    Json,
}

impl Options {
    pub(super) fn apply(&self, worker: Worker) -> Worker {
        let mut worker = worker.grace(self.grace()).lease(self.lease());
        if let Some(days) = self.retention {
            worker = worker.retention(Duration::from_hours(24) * days.into());
        }
        if let Some(chosen) = &self.destinations {
            worker = worker.destinations(chosen);
        }
        let worker =
            self.concurrency.iter().fold(worker, |worker, (name, jobs)| worker.concurrency(name, *jobs));
        let worker =
            self.receive_from.iter().fold(worker, |worker, (name, url)| worker.receive_from(name, url));
        let worker = self.send_to.iter().fold(worker, |worker, (name, url)| worker.send_to(name, url));
        self.queue.iter().fold(worker, |worker, (name, url)| worker.queue(name, url))
    }

    pub(super) fn runs(&self, destination: &str) -> bool {
        self.destinations.as_ref().is_none_or(|chosen| chosen.iter().any(|name| name == destination))
    }

    pub(super) fn default_timeout(&self) -> Duration {
        Duration::from_secs(self.default_timeout.into())
    }

    pub(super) fn grace(&self) -> Duration {
        Duration::from_secs(self.grace.into())
    }

    pub(super) fn lease(&self) -> Duration {
        Duration::from_secs(self.lease.into())
    }
}

fn address_or_port(text: &str) -> Result<SocketAddr, &'static str> {
    let on_loopback = text.parse::<u16>().map(|port| (Ipv4Addr::LOCALHOST, port).into());
    on_loopback
        .or_else(|_| text.parse())
        .map_err(|_| "expected a port, or an IP address and port, such as 0.0.0.0:4780")
}

fn of_queue(text: &str) -> Result<(String, String), &'static str> {
    of_destination(text).map_err(|_| "expected NAME=URL, where NAME is the pipeline's name for the queue")
}

fn of_destination<T: FromStr<Err: Display>>(text: &str) -> Result<(String, T), String> {
    let (name, value) = text.split_once('=').ok_or("expected DESTINATION=VALUE")?;
    Ok((name.to_owned(), value.parse().map_err(|error| format!("{error}"))?))
}
