//! Describes the user's Python project, which is in the current folder, and writes the Makefile that SAM
//! needs for it.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::render::{Description, Kind};
use crate::Error;
use crate::python::App;

/// The Makefile's path, relative to the template. It has a folder to itself, because SAM copies a function's
/// whole folder before it builds the function.
const MAKEFILE: &str = "tailcar-functions/Makefile";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Python {
    pub app: App,
    /// Lambda's name for the version of Python, such as `python3.12`.
    runtime: String,
}

#[derive(Deserialize)]
struct Interpreter {
    runtime: String,
}

impl Python {
    /// Imports the pipeline, and returns its description.
    ///
    /// If there is a template already, the name and the Python runtime are taken from its description, `old`. Otherwise they
    /// would change with the folder name and the Python version of whoever runs `tailcar init`.
    pub fn describe(app: App, old: Option<&Description>, template: &Path) -> Result<Description, Error> {
        let (described, here) = (app.describe()?, std::env::current_dir()?);
        let (name, runtime) = if let Some(Description { name, python: Some(old), .. }) = old {
            (name.clone(), old.runtime.clone())
        } else {
            let folder = here.file_name().unwrap_or_default().to_string_lossy();
            let name = folder.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
            (name, serde_json::from_str::<Interpreter>(&described)?.runtime)
        };
        Ok(Description {
            timeouts: BTreeMap::new(),
            kind: Kind::Pipeline,
            name,
            code_uri: super::path_from(&here, template)?,
            python: Some(Self { app, runtime }),
            needs: tailcar::foreign::needs(&described)?,
        })
    }

    pub fn write_makefile(&self, template: &Path) -> Result<(), Error> {
        let text = include_str!("../../templates/Makefile").replace("@PIPELINE@", &self.app.to_string());
        super::write(&template.with_file_name(MAKEFILE), &text)
    }

    pub fn has_makefile(template: &Path) -> bool {
        template.with_file_name(MAKEFILE).exists()
    }

    /// Whether the current folder looks more like a Python project than a Cargo package.
    pub fn is_here() -> bool {
        let has = |name: &&str| Path::new(name).exists();
        let here = std::env::current_dir().unwrap_or_default();
        let is_within_cargo = here.ancestors().any(|folder| folder.join("Cargo.toml").exists());
        let has_python = ["pyproject.toml", "requirements.txt", "manage.py"].iter().any(has);
        !has(&"Cargo.toml") && (has_python || !is_within_cargo)
    }
}
