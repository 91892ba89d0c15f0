//! The command `tailcar`: what the pages show and do, for terminals and scripts.

mod open;
mod stack;
mod table;

use std::io::{IsTerminal, stdin, stdout};
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};
use serde_json::{Value, json};
use tailcar::lambda::telemetry::Chain;

use stack::{Error, Stack};

/// Shows what a stack of Tailcar is doing, and acts on its dead jobs.
///
/// Prints tables on a terminal and JSON elsewhere. Signs its requests with your AWS credentials.
///
/// Exits with 1 if something needs a person: dead jobs, a queue in trouble, jobs that could not be changed. Exits
/// with 2 if it failed.
#[derive(Parser)]
#[command(name = "tailcar")]
struct Arguments {
    /// The stack's name.
    #[arg(long, default_value = "tailcar", global = true)]
    stack: String,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show what waits, and what is in trouble.
    Status,
    /// List dead jobs by cause.
    Dead,
    /// Show a job and its failed attempts.
    Show { job: String },
    /// Run dead jobs again.
    Redrive(Chosen),
    /// Accept dead jobs as dead.
    Dismiss(Chosen),
    /// List what people did with jobs.
    Audit,
    /// Serve the pages on this machine until you press Ctrl-C.
    Open {
        /// The alarms' links lead to the default.
        #[arg(long, default_value_t = 4780)]
        port: u16,
    },
}

#[derive(Args)]
struct Chosen {
    /// A cause from `tailcar dead`, or the ids of jobs.
    #[arg(required = true)]
    jobs: Vec<String>,
    /// The reason, for the record.
    #[arg(long)]
    why: String,
    /// Only for redrive: how many jobs a second.
    #[arg(long)]
    rate: Option<f64>,
    /// Do not ask.
    #[arg(long)]
    yes: bool,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match run(Arguments::parse()).await {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            eprintln!("tailcar: {}", table::plain(&Chain(error.as_ref()).to_string()));
            ExitCode::from(2)
        }
    }
}

/// Returns `false` if something needs a person.
async fn run(Arguments { stack, command }: Arguments) -> Result<bool, Error> {
    let stack = Stack::find(&stack).await?;
    match command {
        Command::Status => {
            let now = stack.read("/v1/pipeline").await?;
            print(&now, table::status);
            let is_well = |each: &Value| each["dead"] == 0 && each["trouble"].is_null();
            Ok(now["destinations"].as_array().is_none_or(|all| all.iter().all(is_well)))
        }
        Command::Dead => {
            let causes = stack.read("/v1/pipeline").await?["causes"].take();
            print(&causes, table::causes);
            Ok(causes == json!([]))
        }
        Command::Show { job } => {
            print(&stack.read(&format!("/v1/pipeline/jobs/{job}")).await?, table::job);
            Ok(true)
        }
        Command::Redrive(chosen) => act(&stack, "redrive", "redriven", chosen).await,
        Command::Dismiss(chosen) => act(&stack, "dismiss", "dismissed", chosen).await,
        Command::Audit => {
            print(&stack.read("/v1/pipeline/actions").await?, table::actions);
            Ok(true)
        }
        Command::Open { port } => open::open(stack, port).await.map(|()| true),
    }
}

/// Previews the action, asks, and carries out exactly that preview. Returns whether all jobs were changed.
async fn act(stack: &Stack, action: &str, done: &str, chosen: Chosen) -> Result<bool, Error> {
    let Chosen { jobs, why, rate, yes } = chosen;
    let selection = match &jobs[..] {
        // A job's id has 64 characters.
        [cause] if cause.len() < 64 => {
            json!({ "action": action, "filter": { "cause": cause }, "limit": 1000 })
        }
        job_ids => json!({ "action": action, "job_ids": job_ids }),
    };
    let preview = stack.act(&selection).await?;
    let count = |report: &Value| report["result"][done].as_array().map_or(0, Vec::len);
    let wanted = count(&preview);
    if !yes && wanted > 0 {
        if !stdin().is_terminal() {
            return Err("there is no terminal on which to ask you: add --yes".into());
        }
        eprint!("{}\n{action} {wanted} jobs? [y/N] ", table::outcomes(&preview));
        let mut answer = String::new();
        stdin().read_line(&mut answer)?;
        if !matches!(answer.trim(), "y" | "yes") {
            return Ok(false);
        }
    }
    if wanted == 0 {
        print(&preview, table::outcomes);
        return Ok(false);
    }
    let mut request = json!({ "action": action, "preview": preview["action_id"], "why": why });
    if let Some(rate) = rate {
        request["rate_per_second"] = json!(rate);
    }
    let report = stack.act(&request).await?;
    print(&report, table::outcomes);
    let over_limit = preview["result"]["over_limit"].as_array().map_or(0, Vec::len);
    if over_limit > 0 {
        eprintln!(
            "{over_limit} are still dead, because earlier events of their keys came first: run this again"
        );
    }
    Ok(count(&report) == wanted && over_limit == 0)
}

fn print(value: &Value, table: impl Fn(&Value) -> String) {
    if stdout().is_terminal() { println!("{}", table(value)) } else { println!("{value:#}") }
}
