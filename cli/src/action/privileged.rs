//! `tailcar delete` and `tailcar copy`: each previews, asks, and does exactly what was previewed.
//!
//! Both are *privileged*, since they erase data or run work with a new payload. So they need a `Permission`
//! that other actions do not.

use axum::Extension;
use clap::Args;
use tailcar::JobId;
use tailcar::repair::operator::order::JOBS_MAX;
use tailcar::repair::operator::privileged::{Action, Permission, Report, Request};

use super::by_name;
use super::order::Confirmation;
use crate::destinations::Destinations;
use crate::output::Format;
use crate::stack::checked;
use crate::target::Target;
use crate::{Error, jobs, table};

#[derive(Args)]
pub struct Deletion {
    /// The ids or keys of up to 1,000 jobs, or the ids of sent events. 32 or 64 hexadecimal digits are always an id.
    #[arg(required = true)]
    jobs: Vec<String>,
    #[command(flatten)]
    confirmation: Confirmation,
}

impl Deletion {
    pub async fn run(self, target: &Target, format: Format) -> Result<bool, Error> {
        if self.jobs.len() > JOBS_MAX {
            return Err(format!("a single action is limited to {JOBS_MAX} jobs").into());
        }
        let mut job_ids = Vec::new();
        for name in &self.jobs {
            job_ids.push(id_to_delete(target, name).await?);
        }
        carry_out(Request::new(Action::Delete), job_ids, self.confirmation, target, format).await
    }
}

/// Resolves `name` as other subcommands do, but never takes a whole id for a key. A follow-up job often has another job's id as
/// its key, and would be erased in that job's place once a deletion or retention has removed it.
async fn id_to_delete(target: &Target, name: &str) -> Result<JobId, Error> {
    let Ok(id) = name.to_ascii_lowercase().parse::<JobId>() else {
        return Ok(jobs::resolve(target, name).await?.try_into()?);
    };
    let candidates = jobs::candidates(target, name).await?;
    // A short id can also be the first half of a long one.
    if candidates.iter().any(|found| found.starts_with(id.as_str())) {
        return Ok(jobs::only(name, &candidates)?.try_into()?);
    }
    for other in candidates {
        eprintln!(
            "No job has the id {name}. It is the key of {other}, which was left alone: check that job with `tailcar show`, and \
             delete it by its id."
        );
    }
    Ok(id)
}

#[derive(Args)]
pub struct Copying {
    /// The job's id, id prefix or key.
    job: String,
    /// The copy's full payload, as a JSON object. Defaults to the original's payload.
    #[arg(long, value_name = "JSON")]
    payload: Option<String>,
    #[command(flatten)]
    confirmation: Confirmation,
}

impl Copying {
    pub async fn run(self, target: &Target, format: Format) -> Result<bool, Error> {
        let mut request = Request::new(Action::Copy);
        request.payload = self.payload;
        let job_ids = by_name(target, &[self.job]).await?;
        carry_out(request, job_ids, self.confirmation, target, format).await
    }
}

/// Previews, confirms and applies `request`. Returns whether it was done to every job in `job_ids`.
async fn carry_out(
    mut request: Request,
    job_ids: Vec<JobId>,
    confirmation: Confirmation,
    target: &Target,
    format: Format,
) -> Result<bool, Error> {
    request.job_ids = Some(job_ids);
    let preview = send(target, &request).await?;
    if preview.done().is_empty() {
        format.print(&preview, outcomes)?;
        return Ok(false);
    }
    if preview.action == Action::Copy {
        Destinations::read(target).await.warn_if_paused(&preview.jobs, "the copy waits until it resumes");
    }
    let shown = table::with_jobs(&preview.jobs, preview.done().len(), &outcomes(&preview));
    if confirmation.dry_run {
        format.print(&preview, |_| shown.clone())?;
        return Ok(preview.left_alone().next().is_none());
    }
    if !confirmation.is_given(&shown)? {
        return Ok(false);
    }
    if confirmation.yes {
        // With `--yes` nobody has seen the preview, and the final report has neither its warnings nor the
        // jobs that it left out. So print those here.
        eprintln!("{}", details(&preview).join("\n"));
    }
    (request.job_ids, request.preview, request.why) = (None, Some(preview.action_id), confirmation.why);
    let report = send(target, &request).await?;
    format.print(&report, outcomes)?;
    Ok(preview.left_alone().chain(report.left_alone()).next().is_none())
}

async fn send(target: &Target, request: &Request) -> Result<Report, Error> {
    let (path, content_type, body) =
        ("/v1/pipeline/actions", "application/json", serde_json::to_string(request)?);
    let response = match target {
        Target::Stack(_) => target.post(path, content_type, &body).await?,
        Target::Database(routes) => {
            let routes = routes.clone().layer(Extension(Permission::of_command()));
            Target::Database(routes).post(path, content_type, &body).await?
        }
    };
    Ok(serde_json::from_str(&checked(response).await?.text().await?)?)
}

fn outcomes(report: &Report) -> String {
    let count = format!("{} {}", report.done().len(), report.action.done());
    [vec![count], details(report)].concat().join("\n")
}

/// Returns a line for each job that was left unchanged, and for each note of the report.
fn details(report: &Report) -> Vec<String> {
    let left_alone = report.left_alone().flat_map(|(outcome, job_ids)| {
        job_ids.iter().map(move |id| format!("{id:.*}: {}", table::ID_SHOWN, outcome.replace('_', " ")))
    });
    left_alone.chain(report.notes.iter().cloned()).map(|line| table::plain(&line)).collect()
}
