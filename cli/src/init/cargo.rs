//! Inspects the user's Cargo package: finds the binary that runs the pipeline, and asks it which AWS resources it needs.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::Deserialize;
use serde_json::Value;
use tailcar::deploy::Needs;

use crate::Error;

pub(super) struct Package {
    pub name: String,
    pub binary: String,
    pub executable: PathBuf,
    manifest: PathBuf,
    workspace_root: PathBuf,
}

/// The fields that are used from the output of `cargo metadata`.
#[derive(Deserialize)]
struct Workspace {
    packages: Vec<Member>,
    workspace_root: PathBuf,
}

#[derive(Deserialize)]
struct Member {
    name: String,
    manifest_path: PathBuf,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
}

impl Package {
    /// Finds the package that has the binary `wanted`, and builds it. Without a name, there must be exactly one binary in or
    /// below the current folder.
    pub fn with_binary(wanted: Option<&str>) -> Result<Self, Error> {
        let metadata = cargo(Command::new("cargo").args(["metadata", "--format-version=1", "--no-deps"]))?;
        let Workspace { packages, workspace_root } = serde_json::from_str(&metadata)?;
        let here = std::env::current_dir()?;
        let binaries: Vec<(&Member, &str)> = (packages.iter())
            .flat_map(|member| {
                member
                    .targets
                    .iter()
                    .filter(|target| target.kind == ["bin"])
                    .map(move |target| (member, &*target.name))
            })
            .collect();
        let is_wanted = |(member, name): &&(&Member, &str)| {
            wanted.map_or(member.manifest_path.starts_with(&here), |wanted| wanted == *name)
        };
        let [(member, binary)] = binaries.iter().filter(is_wanted).collect::<Vec<_>>()[..] else {
            let names: Vec<&str> = binaries.iter().map(|(_, name)| *name).collect();
            return Err(format!(
                "use --bin to specify which binary runs the Pipeline; available binaries: {}",
                names.join(", ")
            )
            .into());
        };
        Ok(Self {
            name: member.name.clone(),
            binary: (*binary).to_owned(),
            executable: build(&member.manifest_path, binary)?,
            manifest: member.manifest_path.clone(),
            workspace_root,
        })
    }

    /// Runs the user's binary with `TAILCAR_FUNCTION=describe`. That makes its `Pipeline::run` print which AWS
    /// resources the pipeline needs, and exit.
    ///
    /// The binary gets no `DATABASE_URL`, as in Lambda, so that a `main` which depends on it fails now and
    /// not after the deploy.
    pub fn needs(&self) -> Result<Needs, Error> {
        let mut run = Command::new(&self.executable);
        run.env("TAILCAR_FUNCTION", "describe").env_remove("DATABASE_URL").stderr(Stdio::inherit());
        let output = String::from_utf8_lossy(&run.output()?.stdout).into_owned();
        Ok(printed_needs(&output).ok_or(format!(
            "{} exited before running a Pipeline, and would do the same in Lambda, where DATABASE_URL is not set: add a binary \
             whose main only runs the pipeline",
            self.binary
        ))?)
    }

    pub fn folder(&self) -> PathBuf {
        self.manifest.with_file_name("")
    }

    /// Returns the manifest whose profiles apply to this package.
    pub fn workspace_manifest(&self) -> PathBuf {
        self.workspace_root.join("Cargo.toml")
    }
}

/// Finds the description among whatever else the user's program has printed.
pub(super) fn printed_needs(output: &str) -> Option<Needs> {
    output.lines().rev().find_map(|line| serde_json::from_str(line).ok())
}

/// Builds the binary, and returns the path of its executable.
fn build(manifest: &Path, binary: &str) -> Result<PathBuf, Error> {
    let mut build = Command::new("cargo");
    build.args(["build", "--message-format=json-render-diagnostics", "--bin", binary]);
    let messages = cargo(build.arg("--manifest-path").arg(manifest))?;
    let executable =
        |line| serde_json::from_str::<Value>(line).ok()?["executable"].as_str().map(PathBuf::from);
    Ok(messages.lines().rev().find_map(executable).ok_or("cargo did not produce an executable")?)
}

fn cargo(command: &mut Command) -> Result<String, Error> {
    let output =
        command.stderr(Stdio::inherit()).output().map_err(|error| format!("failed to run cargo: {error}"))?;
    if !output.status.success() {
        return Err("cargo failed, see above; nothing was written".into());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
