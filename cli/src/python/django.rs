//! Asks Django for its current database credentials, if the command was started by `manage.py tailcar`.
//!
//! Each request starts a new Python process, which reads Django's settings again. So no idle Django has to stay in memory
//! between requests.

use std::process::Stdio;
use std::time::Duration;

use serde::Deserialize;
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::timeout;

use super::app::{Handover, local_command};
use crate::Error;

/// How long the command waits for a new Python process to report Django's database credentials. The process may have to import
/// a large service, and then try each of the database's hosts in turn.
const ANSWER_TIME: Duration = Duration::from_mins(2);

#[derive(Deserialize)]
#[serde(untagged)]
enum Answer {
    Login { url: String, settings: String },
    Failure { error: String },
}

pub struct Django {
    /// A digest of the database credentials in Django's settings.
    settings: watch::Sender<String>,
}

impl Django {
    pub fn of_manage_py() -> Option<Self> {
        Some(Self { settings: watch::Sender::new(Handover::read()?.settings?) })
    }

    /// Returns a receiver for a digest of the database credentials in Django's settings. The digest changes when `url` finds
    /// that the settings have new credentials, which the Python processes that are already running do not know.
    pub fn settings(&self) -> watch::Receiver<String> {
        self.settings.subscribe()
    }

    pub async fn url(&self) -> Result<String, Error> {
        let mut command = Command::from(local_command("login"));
        let process = command.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let ended = timeout(ANSWER_TIME, process.wait_with_output()).await;
        let ended = ended.map_err(|_| {
            format!("Django did not provide its database credentials within {ANSWER_TIME:?}")
        })??;
        // Drop serde's error, since it might quote the password.
        match serde_json::from_slice(&ended.stdout)
            .map_err(|_| "failed to get the database credentials from Django")?
        {
            Answer::Failure { error } => {
                Err(format!("Django cannot connect either: {}", error.trim()).into())
            }
            Answer::Login { url, settings } => {
                self.settings.send_if_modified(|known| std::mem::replace(known, settings) != *known);
                Ok(url)
            }
        }
    }
}
