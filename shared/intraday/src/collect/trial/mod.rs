//! Tries a configuration before it is deployed: fetches each source once and shows what would be stored.

mod bars;
mod news;
mod paging;

use std::fmt;
use std::ops::Range;
use std::time::{Duration, Instant};

use chrono::{DateTime, TimeDelta, Utc};
use tailcar::lambda::aws;
use tailcar::lambda::telemetry::Chain;
use tailcar::serve::Failed;

use super::plan::LOOK_BACK;
use crate::config::calendar::{WINDOW, floor};
use crate::config::{Dataset, InputSource, location};
use crate::input::error::{InputError, InputErrors, Severity};
use crate::input::printable::printable;
use crate::input::sources::{Fetcher, FileKind, Wanted, WantedFiles};
use crate::instant;

/// Rows and errors shown of each source.
const SHOWN: usize = 5;
/// Long enough to hold a session, even after holidays.
const SEARCHED: TimeDelta = TimeDelta::days(14);

/// Tries the configuration that `TAILCAR_CONFIG` names. Returns whether each source was complete and brought something
/// that would be stored.
pub async fn run() -> bool {
    try_sources().await.unwrap_or_else(|error| {
        eprintln!("{}", Chain(&*error));
        false
    })
}

async fn try_sources() -> Result<bool, Failed> {
    let config = location::load().await?;
    let fetcher = Fetcher::new(aws::s3(&aws::load().await))?;
    let (now, mut is_good) = (Utc::now(), true);
    config.warnings().for_each(|warning| println!("! {warning}"));
    for dataset in &config.datasets {
        let hour = last_hour(dataset, now);
        println!("{}, from {} to {}", dataset.name, instant::text(hour.start), instant::text(hour.end));
        show_listing(dataset);
        let bars = dataset.bars.iter().map(|source| (source, FileKind::Bars));
        for (source, kind) in bars.chain(dataset.news.iter().map(|source| (source, FileKind::News))) {
            let trial = Trial::run(dataset, source, kind, now, &fetcher).await;
            print!("\n{trial}");
            is_good &= trial.is_good();
        }
    }
    Ok(is_good)
}

/// The hour up to the end of the newest window.
fn last_hour(dataset: &Dataset, now: DateTime<Utc>) -> Range<DateTime<Utc>> {
    let last = dataset.windows_between(now - SEARCHED, now - WINDOW).last();
    let until = last.map_or(floor(now), |start| start + WINDOW);
    until - LOOK_BACK..until
}

fn show_listing(dataset: &Dataset) {
    let Some(listing) = &dataset.listing else { return };
    let listed = dataset.instruments.iter().filter(|instrument| instrument.is_listed);
    println!("\n  instruments_from: {} instruments", listed.clone().count());
    for instrument in listed.take(SHOWN) {
        println!("    {}", printable(&format!("{}: {}", instrument.symbol, instrument.names.join("; "))));
    }
    listing.warnings.iter().for_each(|warning| println!("    ! {}", printable(warning)));
}

/// What one fetch of one source would store.
struct Trial<'d> {
    dataset: &'d Dataset,
    source: &'d InputSource,
    /// What the source was asked for.
    hour: Range<DateTime<Utc>>,
    took: Duration,
    rows: usize,
    /// The first rows, and sums.
    lines: Vec<String>,
    /// About the source as a whole. All are shown, however many `errors` its rows have.
    remarks: Vec<InputError>,
    errors: InputErrors,
    has_failed: bool,
}

impl<'d> Trial<'d> {
    async fn run(
        dataset: &'d Dataset,
        source: &'d InputSource,
        kind: FileKind,
        now: DateTime<Utc>,
        fetcher: &Fetcher,
    ) -> Self {
        let until = if kind == FileKind::Bars { now - source.pace.delay } else { now };
        let (started, hour) = (Instant::now(), last_hour(dataset, until));
        let wanted = Wanted { files: WantedFiles { kind, since: hour.start }, until: hour.end, dataset };
        let fetched = fetcher.fetch(source, wanted, source.timeout).await;
        let mut trial = Self {
            dataset,
            source,
            hour,
            took: Duration::ZERO,
            rows: 0,
            lines: Vec::new(),
            remarks: Vec::new(),
            errors: InputErrors::default(),
            has_failed: false,
        };
        paging::examine(&mut trial, &fetched);
        match kind {
            FileKind::Bars => bars::examine(&mut trial, fetched),
            FileKind::News => news::examine(&mut trial, fetched, now),
        }
        for symbol in source.shape.symbols.respelled().filter(|symbol| dataset.symbol(symbol).is_none()) {
            trial.remark(format!("`symbols` has an entry for {symbol}, which is not an instrument"));
        }
        Self { took: started.elapsed(), ..trial }
    }

    fn remark(&mut self, message: String) {
        self.remarks.push(InputError::of_source(Severity::Noted, &self.source.name, message));
    }

    fn is_good(&self) -> bool {
        !self.has_failed && self.rows > 0
    }
}

impl fmt::Display for Trial<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "  {}: {} rows in {:.1} s", self.source.name, self.rows, self.took.as_secs_f32())?;
        for line in &self.lines {
            writeln!(f, "    {}", printable(line))?;
        }
        for error in self.errors.kept.iter().take(SHOWN) {
            writeln!(f, "    ! {}", printable(&error.to_string()))?;
        }
        if self.errors.total > SHOWN {
            writeln!(f, "    ! and {} more", self.errors.total - SHOWN)?;
        }
        self.remarks.iter().try_for_each(|remark| writeln!(f, "    ! {}", printable(&remark.to_string())))
    }
}

#[cfg(test)]
mod tests;
