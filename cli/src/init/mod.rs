//! `tailcar init`: writes the SAM template of the pipeline in the current folder, or brings it up to date.
//!
//! 1. `cargo` or `python` asks the user's pipeline for its description.
//! 2. `render` makes a new template from that description.
//! 3. `template_file` copies the user's own settings over from the old template.
//! 4. `check`, `requirements` and `bare_run` look for mistakes that would show only during or after a deploy.
//! 5. This module writes the files, and `next_steps` prints the commands that deploy them.

mod bare_run;
mod cargo;
mod check;
mod next_steps;
mod python;
mod release_profile;
mod render;
mod requirements;
mod template_file;
mod text;

use std::collections::BTreeMap;
use std::fs;
use std::io::{ErrorKind, Write, stdout};
use std::path::{Path, PathBuf};

use clap::Args;

use self::cargo::Package;
use self::next_steps::NextSteps;
use self::python::Python;
pub use self::render::logical;
use self::render::{Description, Kind};
use self::template_file::TemplateFile;
use crate::python::App;
use crate::{Error, output, samconfig};

/// Lambda allows a function's name 64 characters. The template makes each name from the CloudFormation stack's name, a hyphen
/// and the function's role, such as `dead-letter`.
const FUNCTION_NAME_MAX: usize = 64;
/// The name of the template that SAM uses by default.
const TEMPLATE: &str = "template.yaml";

#[derive(Args)]
pub struct Init {
    /// The module of a Python pipeline, such as shop.jobs. Add :NAME if its variable is not called pipeline.
    #[arg(conflicts_with = "bin")]
    pipeline: Option<App>,
    /// The binary whose main runs the Pipeline, if the package has several. It is built and run up to that call.
    #[arg(long)]
    bin: Option<String>,
    /// The file to write. samconfig.toml is written to the same directory.
    #[arg(long, default_value = TEMPLATE)]
    template: PathBuf,
    /// Overwrite edits outside the template's editable sections, or a template that tailcar did not write.
    #[arg(long)]
    force: bool,
    /// Write nothing, and exit with 1 if the template is out of date.
    #[arg(long)]
    check: bool,
    /// Print the template for this description, given in the format of a template's last lines.
    #[arg(long, hide = true)]
    print: Option<String>,
}

impl Init {
    /// Writes or checks the template. Returns `false` if `--check` has found it out of date.
    pub fn run(self, stack: Option<String>) -> Result<bool, Error> {
        if let Some(description) = &self.print {
            let description: Description = serde_json::from_str(description)?;
            stdout().write_all(TemplateFile::new(&description)?.to_string().as_bytes())?;
            return Ok(true);
        }
        let old = self.read_old()?;
        let (mut description, package) = self.describe(old.as_ref().map(TemplateFile::description))?;
        let shown = self.template.display();
        let refusal = |mistake| format!("{shown}: {mistake}; nothing was written");
        if let Some(old) = &old {
            description.timeouts =
                check::own_timeouts(old, description.needs.destinations.keys()).map_err(refusal)?;
        }
        let mut new = TemplateFile::new(&description)?;
        let lost = old.as_ref().map(|old| new.keep_regions_of(old)).transpose()?.unwrap_or_default();
        if !lost.is_empty() && !self.force {
            return Err(self.would_lose(&format!(
                "no longer has a section for your {}: copy those settings elsewhere and delete them here",
                lost.join(", ")
            )));
        }
        let is_current = old.as_ref() == Some(&new)
            && (description.python.is_none() || Python::has_makefile(&self.template));
        check::check(&new.to_string(), description.needs.destinations.keys()).map_err(refusal)?;
        if description.python.is_some() && !description.needs.destinations.is_empty() {
            requirements::warn();
            if let Some(warning) = check::runtime_warning(&new.to_string()) {
                eprintln!("warning: {warning} in {shown}");
            }
        }
        if let Some(package) = &package {
            let variables = check::shared_variables(&new.to_string());
            bare_run::warn(&package.executable, &description.needs, &variables);
        }
        if self.check {
            output::line(format_args!(
                "{shown} is {}",
                if is_current { "up to date" } else { "out of date: run `tailcar init`" }
            ))?;
            return Ok(is_current);
        }
        if let Some(package) = package {
            self.write_samconfig(stack, &package.name, &description)?;
            release_profile::complete(&package.workspace_manifest())?;
        } else if let Some(python) = &description.python {
            self.write_samconfig(stack, &description.name, &description)?;
            python.write_makefile(&self.template)?;
        }
        write(&self.template, &new.to_string())?;
        ignore_builds(&self.template)?;
        require_a_build(&self.template.with_file_name(samconfig::FILE))?;
        let steps = NextSteps::new(&self.template, &new, old.as_ref());
        output::write(format_args!("{shown} is up to date. Next:\n\n{steps}"))?;
        Ok(true)
    }

    fn read_old(&self) -> Result<Option<TemplateFile>, Error> {
        let text = match text::read(&self.template) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            text => text.map_err(|error| format!("cannot read {}: {error}", self.template.display()))?,
        };
        match TemplateFile::parse(&text) {
            Ok(old) if old.was_edited() && !self.force => {
                let place =
                    old.first_foreign_line().map_or(String::new(), |line| format!(", first at `{line}`"));
                Err(self
                    .would_lose(&format!("was edited outside the sections marked with >>> and <<<{place}")))
            }
            Err(reason) if !self.force => Err(self.would_lose(&reason)),
            old => Ok(old.ok()),
        }
    }

    fn would_lose(&self, reason: &str) -> Error {
        format!(
            "{} {reason}; nothing was written. Choose another file with --template, or add --force",
            self.template.display()
        )
        .into()
    }

    /// Asks the user's program to describe its pipeline, which is the input for rendering the template. Returns that
    /// description, and the Cargo package if the program is in Rust.
    ///
    /// Only a program that runs a `Pipeline` can describe itself. If the existing template was made for separate binaries (any
    /// other `Kind`), the description that is stored in it, `old`, is used again.
    fn describe(&self, old: Option<&Description>) -> Result<(Description, Option<Package>), Error> {
        let old_app =
            old.and_then(|old| old.python.as_ref()).filter(|_| self.bin.is_none()).map(|old| &old.app);
        if let Some(app) = self.pipeline.as_ref().or(old_app) {
            return Ok((Python::describe(app.clone(), old, &self.template)?, None));
        }
        if old.is_none() && self.bin.is_none() && Python::is_here() {
            return Err("there is no Cargo.toml here. For Python, pass the module that defines the pipeline, as in `tailcar init \
                shop.jobs`".into());
        }
        if let Some(old) = old.filter(|old| old.kind != Kind::Pipeline && self.bin.is_none()) {
            return Ok((old.clone(), None));
        }
        let package = Package::with_binary(self.bin.as_deref().or(old.map(|old| &*old.name)))?;
        let description = Description {
            kind: Kind::Pipeline,
            name: package.binary.clone(),
            code_uri: path_from(&package.folder(), &self.template)?,
            python: None,
            timeouts: BTreeMap::new(),
            needs: package.needs()?,
        };
        Ok((description, Some(package)))
    }

    /// Writes `samconfig.toml`, unless it exists.
    ///
    /// An existing file is kept, since it has the user's settings. But it is an error if that file seems to belong to another
    /// template, because `sam deploy` would then overwrite the other template's CloudFormation stack.
    fn write_samconfig(
        &self,
        stack: Option<String>,
        project: &str,
        description: &Description,
    ) -> Result<(), Error> {
        let path = self.template.with_file_name(samconfig::FILE);
        if path.exists() {
            let named = samconfig::parameter(&path, "stack_name");
            if stack.is_some_and(|stack| named != Some(stack)) || !(self.template.exists() || self.force) {
                return Err(format!(
                    "{} already specifies a stack, which a deploy would replace; nothing was written. \
                     Remove it, or choose another folder with --template jobs/template.yaml",
                    path.display()
                )
                .into());
            }
            return Ok(());
        }
        let stack = stack.unwrap_or_else(|| format!("{}-jobs", project.replace('_', "-")));
        let consumers = description.needs.destinations.keys().map(|name| format!("-{name}-consumer").len());
        let longest = FUNCTION_NAME_MAX - consumers.fold("-dead-letter".len(), usize::max);
        let is_valid = stack.starts_with(|first: char| first.is_ascii_alphabetic())
            && stack.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        if !is_valid || stack.len() > longest {
            return Err(format!(
                "{stack:?} is not a valid stack name: pass --stack with up to {longest} letters, digits and hyphens"
            )
            .into());
        }
        write(&path, &include_str!("../../templates/samconfig.toml").replace("@STACK@", &stack))?;
        output::line(format_args!("{} names the stack {stack}", path.display()))?;
        Ok(())
    }
}

/// Keeps `sam deploy` from uploading the source folder, if the `samconfig.toml` at `path` is the user's own or an older one.
fn require_a_build(path: &Path) -> Result<(), Error> {
    if let Some(changed) =
        fs::read_to_string(path).ok().and_then(|config| samconfig::requiring_a_build(&config))
    {
        write(path, &changed)?;
        output::line(format_args!("{} now deploys only what `sam build` has built", path.display()))?;
    }
    Ok(())
}

/// Adds SAM's build folder, which has a copy of each function, to the `.gitignore` beside the template.
///
/// A `.gitignore` inside the build folder would not do, since it would be gone after `rm -r .aws-sam`.
fn ignore_builds(template: &Path) -> Result<(), Error> {
    let folder = std::path::absolute(template)?.with_file_name("");
    let ignores = |folder: &Path| {
        fs::read_to_string(folder.join(".gitignore")).is_ok_and(|text| text.contains(".aws-sam"))
    };
    if folder.ancestors().any(ignores) {
        return Ok(());
    }
    let path = template.with_file_name(".gitignore");
    let is_open_ended = fs::read(&path).is_ok_and(|bytes| bytes.last().is_some_and(|last| *last != b'\n'));
    let mut file = fs::File::options().create(true).append(true).open(&path)?;
    writeln!(file, "{}.aws-sam/", if is_open_ended { "\n" } else { "" })?;
    Ok(output::line(format_args!("{} now ignores .aws-sam/", path.display()))?)
}

/// Returns the path of `folder` relative to the template's folder, with forward slashes.
fn path_from(folder: &Path, template: &Path) -> Result<String, Error> {
    let path = pathdiff::diff_paths(folder, std::path::absolute(template)?.with_file_name(""));
    let path = path.ok_or("the --template path must not contain `..`")?.to_string_lossy().replace('\\', "/");
    Ok(if path.is_empty() { ".".to_owned() } else { path })
}

/// Replaces the file by a rename, so that an interruption cannot leave the user's file half written. If `path` is a symbolic
/// link, the file that it leads to is replaced, so that the link stays one.
fn write(path: &Path, text: &str) -> Result<(), Error> {
    let file = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let draft = file.with_added_extension("new");
    fs::create_dir_all(file.with_file_name(""))
        .and_then(|()| fs::write(&draft, text))
        .and_then(|()| fs::rename(&draft, &file))
        .map_err(|error| format!("cannot write {}: {error}", path.display()).into())
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn file_behind_a_symbolic_link_is_replaced_and_the_link_stays() {
        let folder = std::env::temp_dir().join(format!("tailcar-init-{}", uuid::Uuid::new_v4()));
        let (file, link) = (folder.join("shared.yaml"), folder.join("template.yaml"));
        write(&file, "old").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();

        write(&link, "new").unwrap();

        assert!(link.is_symlink());
        assert_eq!(fs::read_to_string(&file).unwrap(), "new");
        fs::remove_dir_all(folder).unwrap();
    }
}
