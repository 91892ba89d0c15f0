//! An import in steps, like that of docs/jobs/long.md. `steps.py` runs the same in Python.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use tailcar::{Failed, Failure, Job, JobType, Payload, Pipeline, Progress, Returns, Step, Steps};

#[derive(Serialize, Deserialize)]
struct Contacts {
    rows: u64,
}

impl Payload for Contacts {
    const TYPE: JobType = JobType::new("contacts").destination("work");
}

impl Steps for Contacts {
    type Checkpoint = u64;
}

impl Returns for Contacts {
    type Output = u64;
}

pub fn add_to(pipeline: Pipeline) -> Pipeline {
    if std::env::var("WITHOUT_STEPS").is_ok() {
        // The release before the import had steps. It must not take a job that has a checkpoint for a new one.
        return pipeline.external(async |_: Job<Contacts>| Ok::<(), Failed>(()));
    }
    pipeline.transaction(import_contacts)
}

async fn import_contacts(tx: &mut PgConnection, job: Job<Contacts>) -> Result<Step<u64, u64>, Failed> {
    let offset = job.checkpoint().unwrap_or(0);
    let emails = read_page(offset).await?;
    if emails.is_empty() {
        return Ok(Step::Done(offset));
    }
    sqlx::query("insert into contact select unnest($1::text[])").bind(&emails).execute(tx).await?;
    let end = offset + emails.len() as u64;
    Ok(Step::ContinueWith(end, Progress::new(end, job.payload.rows)))
}

/// Stands for a slow source of `IMPORT_ROWS` rows, which refuses its later pages during an outage. It logs its process's id.
async fn read_page(offset: u64) -> Result<Vec<String>, Failed> {
    let setting = |name| Ok::<u64, Failed>(std::env::var(name)?.parse()?);
    println!("READS {}", std::process::id());
    if offset > 0 && std::path::Path::new(&std::env::var("OUTAGE_FILE")?).exists() {
        return Err(Failure::permanent("REFUSED", "the source has refused").into());
    }
    tokio::time::sleep(Duration::from_millis(300)).await;
    let end = setting("IMPORT_ROWS")?.min(offset + setting("PAGE_ROWS")?);
    Ok((offset..end).map(|row| format!("{row}@example.com")).collect())
}
