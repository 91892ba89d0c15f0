//! Implements the fault points when the feature `fault-points` is on.
//!
//! A *passage* is one time that the process reaches a point. Passages are counted for each point's name, within this process. An
//! invalid `TAILCAR_FAULT` aborts the process with a message, because a test that asks for a fault and gets none would prove
//! nothing.

use std::collections::HashMap;
use std::env;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::Path;
use std::pin::Pin;
use std::process::abort;
use std::sync::{LazyLock, Mutex, PoisonError};
use std::task::{Context, Poll};

use rustix::process::{Signal, getpid, kill_process};

static FAULT: LazyLock<Option<ArmedFault>> =
    LazyLock::new(|| Some(ArmedFault::parse(&env::var("TAILCAR_FAULT").ok()?)));
static PASSAGES: LazyLock<Mutex<HashMap<String, u32>>> = LazyLock::new(Mutex::default);

/// The fault that a test has asked for in `TAILCAR_FAULT`. The process sends itself `signal` when it reaches the named `point` in
/// the code for the n-th time, where n is `passage`.
struct ArmedFault {
    point: String,
    signal: Signal,
    passage: u32,
}

impl ArmedFault {
    fn parse(text: &str) -> Self {
        let mut parts = text.rsplitn(3, ':');
        let passage = parts.next().and_then(|number| number.parse().ok());
        let signal = match parts.next() {
            Some("kill") => Some(Signal::KILL),
            Some("stop") => Some(Signal::STOP),
            _ => None,
        };
        let (Some(passage), Some(signal), Some(point)) = (passage, signal, parts.next()) else {
            eprintln!("TAILCAR_FAULT={text} is not point:kill|stop:passage");
            abort();
        };
        Self { point: point.to_owned(), signal, passage }
    }
}

/// Marks a place in the code, called `name`, at which a test can have this process killed or frozen by setting `TAILCAR_FAULT`.
pub fn point(name: &'static str) {
    pass(name);
}

fn pass(name: &str) {
    log(name);
    let mut passages = PASSAGES.lock().unwrap_or_else(PoisonError::into_inner);
    let count = passages.entry(name.to_owned()).or_insert(0);
    *count += 1;
    let count = *count;
    drop(passages);
    if let Some(fault) = FAULT.as_ref()
        && fault.point == name
        && fault.passage == count
        && kill_process(getpid(), fault.signal).is_err()
    {
        abort();
    }
}

fn log(name: &str) {
    let Ok(path) = env::var("TAILCAR_FAULT_LOG") else { return };
    if append_line(Path::new(&path), name).is_err() {
        eprintln!("{path} cannot be written");
        abort();
    }
}

/// Appends the line with a single write. `writeln!` would make two, and another thread could append its line between them.
fn append_line(path: &Path, line: &str) -> io::Result<()> {
    OpenOptions::new().create(true).append(true).open(path)?.write_all(format!("{line}\n").as_bytes())
}

/// Wraps a future in two places at which a test can kill or freeze the process: `name.before` when the future is first polled,
/// and `name.after` when it is done.
pub struct Guarded<F> {
    name: &'static str,
    started: bool,
    future: Pin<Box<F>>,
}

impl<F> Guarded<F> {
    pub(crate) fn new(name: &'static str, future: F) -> Self {
        Self { name, started: false, future: Box::pin(future) }
    }
}

impl<F: Future> Future for Guarded<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        if !self.started {
            self.started = true;
            pass(&format!("{}.before", self.name));
        }
        let polled = self.future.as_mut().poll(context);
        if polled.is_ready() {
            pass(&format!("{}.after", self.name));
        }
        polled
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, process, thread};

    use super::*;

    #[test]
    fn lines_of_threads_that_log_at_once_stay_apart() {
        let path = env::temp_dir().join(format!("tailcar-passages-{}", process::id()));

        thread::scope(|threads| {
            for _ in 0..4 {
                threads.spawn(|| (0..5_000).for_each(|_| append_line(&path, "point").unwrap()));
            }
        });

        let log = fs::read_to_string(&path).unwrap();
        fs::remove_file(&path).unwrap();
        assert_eq!(log.lines().filter(|line| *line == "point").count(), 20_000);
    }
}
