//! The Python processes that run the handlers of `tailcar run`. Like a Lambda sandbox, each takes one event
//! at a time, and is killed at the timeout.
//!
//! A request is a line on the process's standard input, and the response is a line on its standard output. A
//! process exits when its input closes, so none outlives the command.

use std::cell::RefCell;
use std::pin::Pin;
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tailcar::foreign;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use super::App;
use crate::Error;

/// How long a new Python process may take to import the pipeline. As in Lambda, that time does not count towards the timeout of
/// the invocation.
const START_MAX: Duration = Duration::from_mins(1);
/// How long idle processes may take to exit the pipeline's lifespan when the command ends.
const EXIT_MAX: Duration = Duration::from_secs(3);

pub(super) struct Consumers {
    app: App,
    idle: RefCell<Vec<Process>>,
}

impl Consumers {
    pub fn of(app: App) -> Self {
        Self { app, idle: RefCell::default() }
    }

    async fn take(&self) -> Result<Process, Error> {
        self.idle.borrow_mut().retain_mut(Process::is_running);
        if let Some(process) = self.idle.borrow_mut().pop() {
            return Ok(process);
        }
        Process::start(&self.app).await
    }
}

impl Drop for Consumers {
    /// Closes the input of the idle processes, and lets them exit before they are killed.
    fn drop(&mut self) {
        let mut children: Vec<Child> = self.idle.take().into_iter().map(|process| process.child).collect();
        let began = Instant::now();
        while !children.is_empty() && began.elapsed() < EXIT_MAX {
            std::thread::sleep(Duration::from_millis(10));
            children.retain_mut(|child| matches!(child.try_wait(), Ok(None)));
        }
    }
}

impl foreign::Consumers for Consumers {
    fn invoke(
        &self,
        destination: &str,
        event: Value,
        limit: Duration,
    ) -> Pin<Box<dyn Future<Output = Result<(), Error>> + '_>> {
        let request = json!({ "destination": destination, "event": event, "seconds": limit.as_secs_f64() });
        Box::pin(async move {
            let mut process = self.take().await?;
            process.requests.write_all(format!("{request}\n").as_bytes()).await?;
            process.response(limit).await?;
            self.idle.borrow_mut().push(process);
            Ok(())
        })
    }
}

struct Process {
    child: Child,
    requests: ChildStdin,
    responses: BufReader<ChildStdout>,
}

impl Process {
    async fn start(app: &App) -> Result<Self, Error> {
        let mut command = Command::from(app.command("consume"));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let (requests, responses) = child
            .stdin
            .take()
            .zip(child.stdout.take())
            .ok_or("failed to open pipes to the Python process")?;
        let mut process = Self { child, requests, responses: BufReader::new(responses) };
        process.response(START_MAX).await?;
        Ok(process)
    }

    fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    async fn response(&mut self, limit: Duration) -> Result<(), Error> {
        let read = async {
            match self.responses.read_line(&mut String::new()).await? {
                0 => Err(format!("its Python process ended with {}", self.child.wait().await?).into()),
                _ => Ok(()),
            }
        };
        timeout(limit, read)
            .await
            .map_err(|_| format!("its Python process was killed after {} s", limit.as_secs()))?
    }
}
