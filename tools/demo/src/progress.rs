//! Shows progress: on a terminal a bar that is removed at the end, otherwise a line now and then.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// A log shows that a long replay is alive, and a short one adds no line to it.
const BETWEEN_LINES: Duration = Duration::from_secs(30);

/// Written to standard error; standard output is for the report.
#[derive(Debug)]
pub struct Progress {
    bar: ProgressBar,
    last_line_at: Instant,
}

impl Progress {
    pub fn new(label: &'static str, total: usize) -> Self {
        let style = ProgressStyle::with_template("  {prefix} [{bar:24}] {pos} of {len}, {elapsed}");
        let style = style.unwrap_or_else(|_| ProgressStyle::default_bar()).progress_chars("#.");
        let bar = ProgressBar::new(total as u64).with_style(style).with_prefix(label);
        Self { bar: bar.with_finish(ProgressFinish::AndClear), last_line_at: Instant::now() }
    }

    pub fn reach(&mut self, done: usize) {
        // Jobs enqueue further jobs, so the total can grow.
        self.bar.set_length(self.bar.length().unwrap_or_default().max(done as u64));
        self.bar.set_position(done as u64);
        if self.bar.is_hidden() && self.last_line_at.elapsed() >= BETWEEN_LINES {
            eprintln!("  {}: {done} of {}", self.bar.prefix(), self.bar.length().unwrap_or_default());
            self.last_line_at = Instant::now();
        }
    }
}
