//! Names a Python pipeline, and finds the interpreter that loads it.

use std::fmt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::Error;

/// The name of a Python pipeline, as `MODULE:NAME`. The user may leave out `:NAME` if it is `pipeline`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct App(String);

impl App {
    /// Imports the pipeline in a new Python process, and returns its description as JSON.
    pub fn describe(&self) -> Result<String, Error> {
        let output = self.command("describe").stdin(Stdio::null()).stderr(Stdio::inherit()).output();
        let python = interpreter();
        let output = output.map_err(|error| format!("cannot start {}: {error}", python.display()))?;
        if !output.status.success() || output.stdout.is_empty() {
            return Err(format!("{} failed to load the pipeline {self}", python.display()).into());
        }
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Returns the command that starts a child process of `tailcar worker`.
    pub fn child(&self) -> Command {
        let mut command = Command::new(interpreter());
        command.args(["-m", "tailcar._child", &self.0]);
        command
    }

    pub(super) fn command(&self, task: &str) -> Command {
        let mut command = local_command(task);
        command.arg(&self.0);
        command
    }
}

/// Returns the command that runs `task` in `tailcar._local`, the Python half of this command.
pub(super) fn local_command(task: &str) -> Command {
    let mut command = Command::new(interpreter());
    command.args(["-m", "tailcar._local", task]);
    command
}

/// The fields that this command reads from the JSON in `TAILCAR_MANAGE`. Django's `manage.py tailcar` sets that variable when
/// it starts the command.
#[derive(Deserialize)]
pub(super) struct Handover {
    python: PathBuf,
    /// A digest of the database credentials in Django's settings. If it is missing, the command never asks Django for new
    /// credentials.
    pub settings: Option<String>,
}

impl Handover {
    pub fn read() -> Option<Self> {
        serde_json::from_str(&std::env::var("TAILCAR_MANAGE").ok()?).ok()
    }
}

/// Returns the Python to run. The first choice is that of `manage.py`, then that of the active virtual
/// environment, then the one beside this command, and last `python3` on the path.
pub(super) fn interpreter() -> PathBuf {
    if let Some(Handover { python, .. }) = Handover::read() {
        return python;
    }
    let active = std::env::var_os("VIRTUAL_ENV").map(|folder| PathBuf::from(folder).join("bin/python3"));
    let own =
        std::env::current_exe().and_then(std::fs::canonicalize).map(|own| own.with_file_name("python3"));
    active.into_iter().chain(own.ok()).find(|path| path.exists()).unwrap_or_else(|| "python3".into())
}

impl FromStr for App {
    type Err = String;

    /// Accepts only Python identifiers, since the name is written into a template and a Makefile without
    /// quoting.
    #[expect(clippy::case_sensitive_file_extension_comparisons, reason = "Python minds the case too")]
    fn from_str(text: &str) -> Result<Self, String> {
        let (module, name) = text.split_once(':').unwrap_or((text, "pipeline"));
        let is_name = |part: &str| {
            part.starts_with(|first: char| !first.is_numeric())
                && part.chars().all(|letter| letter.is_alphanumeric() || letter == '_')
        };
        if module.split('.').all(is_name) && is_name(name) && !module.ends_with(".py") {
            Ok(Self(format!("{module}:{name}")))
        } else {
            Err("expected a dotted module path, such as shop.jobs or shop.jobs:pipeline".to_owned())
        }
    }
}

impl TryFrom<String> for App {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl fmt::Display for App {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_python_can_import_names_a_pipeline() {
        assert_eq!("shop.jobs".parse::<App>().unwrap().to_string(), "shop.jobs:pipeline");
        assert_eq!("läden:_all".parse::<App>().unwrap().to_string(), "läden:_all");
        for wrong in ["", "jobs.py", "shop/jobs", "a:", ":a", "a..b", "a:b:c", "1a", "a; rm", "$(a)"] {
            assert!(wrong.parse::<App>().is_err(), "{wrong}");
        }
    }
}
