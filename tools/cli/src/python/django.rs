//! Under `manage.py tailcar`, asks Django how it logs in now.
//!
//! Each question starts a new process, which reads the settings again. No idle Django stays in memory for it.

use std::process::Stdio;
use std::time::Duration;

use serde::Deserialize;
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::timeout;

use super::app::{Handover, local_command};
use crate::Error;

/// This covers importing a large service, and trying each of its hosts.
const ANSWER_TIME: Duration = Duration::from_mins(2);

#[derive(Deserialize)]
#[serde(untagged)]
enum Answer {
    Login { url: String, settings: String },
    Failure { error: String },
}

pub struct Django {
    /// A digest of the login in Django's settings.
    settings: watch::Sender<String>,
}

impl Django {
    pub fn of_manage_py() -> Option<Self> {
        Some(Self { settings: watch::Sender::new(Handover::read()?.settings?) })
    }

    /// It changes when a new process has other settings than those that are running.
    pub fn settings(&self) -> watch::Receiver<String> {
        self.settings.subscribe()
    }

    pub async fn url(&self) -> Result<String, Error> {
        let mut command = Command::from(local_command("login"));
        let process = command.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let ended = timeout(ANSWER_TIME, process.wait_with_output()).await;
        let ended = ended.map_err(|_| format!("Django has not named its login within {ANSWER_TIME:?}"))??;
        // serde's error might quote the password.
        match serde_json::from_slice(&ended.stdout).map_err(|_| "Django could not be asked for its login")? {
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
