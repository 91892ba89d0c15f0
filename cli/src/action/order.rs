//! Carries out an action on jobs in three steps: it previews the action, asks for confirmation, and then does
//! exactly what was previewed.
//!
//! One action takes a limited number of jobs. With `--all` the steps repeat, without asking again, until no
//! matching job is left.

use std::io::{IsTerminal, stdin};
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use tailcar::repair::operator::order::JOBS_MAX;
use tailcar::repair::operator::wire::{Action, Outcome, Report, Request};

use crate::destinations::Destinations;
use crate::output::Format;
use crate::target::Target;
use crate::{Error, jobs, table};

/// A redrive with `--all` and `--rate` is sent in several requests. Each takes only as many jobs as the rate starts in this
/// many seconds. If the user interrupts the command and runs it again, few jobs of the first run are still scheduled, so the
/// two runs together do not double the rate.
const PACED_SECONDS: f64 = 10.0;

#[derive(Args)]
pub struct Consent {
    #[command(flatten)]
    confirmation: Confirmation,
    /// Continue past the first 1,000 jobs, through all jobs that currently match. Safe to interrupt and rerun.
    #[arg(long)]
    all: bool,
}

impl From<Confirmation> for Consent {
    fn from(confirmation: Confirmation) -> Self {
        Self { confirmation, all: false }
    }
}

#[derive(Args)]
pub struct Confirmation {
    /// The reason, for the audit log.
    #[arg(long, required_unless_present = "dry_run", value_parser = NonEmptyStringValueParser::new())]
    why: Option<String>,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
    /// Print the preview without applying it.
    #[arg(long)]
    dry_run: bool,
}

impl Confirmation {
    /// Returns whether the user agrees, either with `--yes` or by answering a prompt that shows `preview`.
    fn is_given(&self, preview: &str) -> Result<bool, Error> {
        if self.yes {
            return Ok(true);
        }
        if !stdin().is_terminal() {
            return Err(
                "cannot ask for confirmation without a terminal: add --yes, or --dry-run for a preview"
                    .into(),
            );
        }
        eprint!("{preview}\nContinue? [y/N] ");
        let mut answer = String::new();
        stdin().read_line(&mut answer)?;
        Ok(matches!(answer.trim(), "y" | "yes"))
    }
}

/// An action as the user has asked for it: which jobs, how it is confirmed, and at what rate.
pub struct Order {
    pub selection: Request,
    pub consent: Consent,
    pub rate: Option<f64>,
}

impl Order {
    /// Previews, confirms and applies the action. Returns whether it was done to all selected jobs.
    pub async fn carry_out(mut self, target: &Target, format: Format) -> Result<bool, Error> {
        if self.selection.filter.is_some() {
            self.selection.limit = Some(self.limit().try_into()?);
        }
        let preview = act_and_print_notes(target, &self.selection).await?;
        let (wanted, goes_on) = (preview.done().len(), self.consent.all && self.may_have_more(&preview));
        if wanted == 0 && !goes_on {
            let action = preview.action.as_str().replace('_', " ");
            eprintln!(
                "Nothing to {action}. `tailcar jobs` lists the jobs, and `tailcar dead` shows why some are dead."
            );
            if let Some(filter) = self.selection.filter {
                jobs::warn_of_unknown_names(target, filter.destination, filter.job_type).await;
            }
            format.print(&preview, table::outcomes)?;
            return Ok(false);
        }
        self.warn_of_pause(target, &preview).await;
        if goes_on {
            eprintln!("The preview counts only the first {} jobs.", self.limit());
        }
        let more = if goes_on { "\nand likewise for all remaining matching jobs" } else { "" };
        let shown = table::preview(&preview) + more;
        if self.consent.confirmation.dry_run {
            format.print(&preview, |_| shown.clone())?;
            self.warn_of_limit(&preview);
            return Ok(refuses_nothing(&preview) && preview.with(Outcome::OverLimit).is_empty());
        }
        if !self.consent.confirmation.is_given(&shown)? {
            return Ok(false);
        }
        let (mut report, mut is_whole) = self.apply(target, &preview).await?;
        if goes_on {
            self.selection.filter.get_or_insert_default().as_of = Some(preview.action_id);
            is_whole &= self.apply_to_the_rest(target, &mut report).await?;
        }
        format.print(&report, table::outcomes)?;
        let over_limit = preview.with(Outcome::OverLimit).len();
        if over_limit > 0 {
            eprintln!(
                "{over_limit} are still dead, because earlier events of their keys came first: run this command again"
            );
        } else {
            self.warn_of_limit(&preview);
        }
        Ok(is_whole && over_limit == 0)
    }

    fn warn_of_limit(&self, preview: &Report) {
        if self.may_have_more(preview) && !self.consent.all {
            eprintln!("A single action is limited to {JOBS_MAX} jobs: add --all for the rest");
        }
    }

    async fn warn_of_pause(&self, target: &Target, preview: &Report) {
        let effect = match preview.action {
            Action::Redrive if self.rate.is_some() => {
                "jobs that become due in the meantime all start when it resumes, regardless of the rate"
            }
            Action::Redrive | Action::RunNow => "its jobs wait until it resumes",
            Action::Copy => "the copy waits until it resumes",
            _ => return,
        };
        Destinations::read(target).await.warn_if_paused(preview.jobs.as_deref().unwrap_or_default(), effect);
    }

    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
    fn limit(&self) -> usize {
        let paced = self.rate.filter(|_| self.consent.all);
        paced.map_or(JOBS_MAX, |rate| ((rate * PACED_SECONDS) as usize).clamp(1, JOBS_MAX))
    }

    /// Whether the preview lists as many jobs as one request may take, so that further jobs may match the filter.
    fn may_have_more(&self, preview: &Report) -> bool {
        self.selection.filter.is_some()
            && preview.done().len() + preview.with(Outcome::Stale).len() >= self.limit()
    }

    /// Carries out `preview`. Returns the report, and whether the action did all that the preview announced.
    async fn apply(&self, target: &Target, preview: &Report) -> Result<(Report, bool), Error> {
        let request = Request {
            preview: Some(preview.action_id),
            why: self.consent.confirmation.why.clone(),
            rate_per_second: self.rate,
            payload: self.selection.payload.clone(),
            signal: self.selection.signal.clone(),
            ..Request::new(preview.action)
        };
        let report = act_and_print_notes(target, &request).await?;
        // The final report lacks the jobs that the preview has left out. With `--yes`, nobody has seen the preview's notes either.
        let refused =
            if self.consent.confirmation.yes { table::details(preview) } else { table::left_alone(preview) };
        if !refused.is_empty() {
            eprintln!("{refused}");
        }
        let is_whole = report.done().len() == preview.done().len() && refuses_nothing(preview);
        Ok((report, is_whole))
    }

    /// Repeats the action until no job matches, and adds the changed jobs to `total`. Returns whether each repetition has
    /// changed all the jobs of its preview.
    ///
    /// Each action is a transaction of its own, so an interruption keeps what has been done.
    async fn apply_to_the_rest(&self, target: &Target, total: &mut Report) -> Result<bool, Error> {
        let (mut is_whole, mut last) = (true, total.done().len());
        loop {
            eprintln!("{} {} so far", total.done().len(), total.action.done());
            // The first preview has shown the notes.
            let preview = Report { notes: None, ..target.act(&self.selection).await? };
            if preview.done().len() + preview.with(Outcome::Stale).len() == 0 {
                return Ok(is_whole);
            }
            if let Some(rate) = self.rate {
                // The rate spreads out only the jobs within one request. So wait until the jobs of the previous request are
                // due. Otherwise the jobs of both requests would start side by side, at twice the rate.
                tokio::time::sleep(Duration::from_secs_f64(f64::from(u32::try_from(last)?) / rate)).await;
            }
            let (report, was_whole) = self.apply(target, &preview).await?;
            (is_whole, last) = (is_whole && was_whole, report.done().len());
            total.action_id = report.action_id;
            for (outcome, entries) in report.result {
                total.result.entry(outcome).or_default().extend(entries);
            }
        }
    }
}

/// Whether each job that `preview` leaves alone is already as the user wants it. A deletion or a copy has to reach every job.
fn refuses_nothing(preview: &Report) -> bool {
    if preview.action.needs_permission() {
        return preview.left_alone().next().is_none();
    }
    let refusals = [
        Outcome::AlreadyFinished,
        Outcome::ParentReleased,
        Outcome::ParentCancelled,
        Outcome::WaitsForParts,
        Outcome::UnknownType,
        Outcome::Undone,
        Outcome::Forgotten,
    ];
    refusals.into_iter().all(|outcome| preview.with(outcome).is_empty())
        && (preview.action != Action::Move || preview.with(Outcome::NotWaiting).is_empty())
}

/// Sends `request`, and prints the notes of its report. They go to standard error, so that a person sees them
/// with `--yes` and with JSON output too. The notes of a deletion or a copy describe its result, so they stay in the report.
async fn act_and_print_notes(target: &Target, request: &Request) -> Result<Report, Error> {
    let mut report = target.act(request).await?;
    if !report.action.needs_permission() {
        for note in report.notes.take().unwrap_or_default() {
            eprintln!("{}", table::plain(&note));
        }
    }
    Ok(report)
}
