//! Runs the user's binary as Lambda would start it: in an empty folder, and without the developer's environment variables.
//!
//! A `main` that fails there cannot even tell CloudFormation why, so the deploy would wait for 16 minutes. This only warns, since a
//! function may get a file or a variable in ways that `init` cannot see, such as from a layer.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, io, thread};

use tailcar::deploy::Needs;

use super::cargo::printed_needs;

/// Lambda allows a function this long to start.
const START_TIMEOUT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(10);
/// The beginnings of the variables that Lambda sets itself, or without which this machine could not load the program.
const SYSTEM: [&str; 7] = ["AWS_", "PATH", "LANG", "TZ", "LD_", "DYLD_", "SYSTEMROOT"];
const LINES_SHOWN: usize = 5;

type Variables = BTreeMap<String, String>;

/// Warns unless `executable` describes the same `needs` without the developer's surroundings. It gets the variables that are
/// `in_template`, with the developer's own value where there is one.
pub(super) fn warn(executable: &Path, needs: &Needs, in_template: &Variables) {
    match warning(executable, needs, in_template) {
        Ok(None) => {}
        Ok(Some(warning)) => eprintln!("warning: {warning}"),
        Err(error) => eprintln!("warning: cannot test {} in an empty folder: {error}", executable.display()),
    }
}

fn warning(executable: &Path, needs: &Needs, in_template: &Variables) -> io::Result<Option<String>> {
    let folder = env::temp_dir().join(format!("tailcar-init-{}", uuid::Uuid::new_v4()));
    fs::create_dir(&folder)?;
    let output = run(executable, &folder, in_template);
    fs::remove_dir_all(&folder)?;
    let output = output?;
    let trouble = match printed_needs(&output) {
        Some(bare) if bare == *needs => return Ok(None),
        Some(_) => "its pipeline needs different queues than those in this template.".to_owned(),
        None => {
            let lines: Vec<_> = output.lines().filter(|line| !line.is_empty()).collect();
            let last = &lines[lines.len().saturating_sub(LINES_SHOWN)..];
            format!("it does not reach Pipeline::run. Its last output:\n    {}", last.join("\n    "))
        }
    };
    Ok(Some(format!(
        "the deploy will probably fail. Lambda has none of your environment variables and files, and without them {trouble}\n\
         Read such settings in handler_from rather than in main, or add the variables to the template's \
         `environment of all functions` section."
    )))
}

/// Returns all that the program has printed. A pipe would not do, since a process that the program starts could keep it open.
fn run(executable: &Path, folder: &Path, in_template: &Variables) -> io::Result<String> {
    let is_kept = |name: &str| {
        in_template.contains_key(name)
            || SYSTEM.iter().any(|start| name.to_ascii_uppercase().starts_with(start))
    };
    let variables = env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_kept));
    let path = folder.join(".output");
    let output = File::create(&path)?;
    let mut program = Command::new(executable)
        .current_dir(folder)
        .env_clear()
        .envs(in_template)
        .envs(variables)
        .env("TAILCAR_FUNCTION", "describe")
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .spawn()?;
    let began = Instant::now();
    while program.try_wait()?.is_none() {
        if began.elapsed() > START_TIMEOUT {
            program.kill()?;
        }
        thread::sleep(POLL);
    }
    Ok(String::from_utf8_lossy(&fs::read(path)?).into_owned())
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    const NEEDS: &str = r#"{"destinations": {"mail": {"max_receives": 20}}}"#;

    #[test]
    fn program_that_needs_a_variable_or_file_of_the_developer_is_warned_of_unless_the_template_has_it() {
        let program = env::temp_dir().join(format!("tailcar-main-{}", uuid::Uuid::new_v4()));
        // Cargo sets this variable for a test, and runs it beside its manifest.
        let variable = ": ${CARGO_PKG_NAME:?is missing}";
        for (main, in_template, words) in [
            (":", None, None),
            (variable, None, Some("CARGO_PKG_NAME: is missing")),
            (variable, Some("CARGO_PKG_NAME"), None),
            (": ${MAIL_TOKEN:?}", Some("MAIL_TOKEN"), None),
            ("cat Cargo.toml", None, Some("Cargo.toml")),
            (r#"test -f Cargo.toml || exec echo '{"destinations": {}}'"#, None, Some("different queues")),
        ] {
            fs::write(&program, format!("#!/bin/sh -e\n{main}\necho '{NEEDS}'\n")).unwrap();
            fs::set_permissions(&program, fs::Permissions::from_mode(0o700)).unwrap();
            let in_template =
                Variables::from_iter(in_template.map(|name: &str| (name.to_owned(), "set".to_owned())));

            let said = warning(&program, &printed_needs(NEEDS).unwrap(), &in_template).unwrap();

            assert_eq!(said.is_some(), words.is_some(), "{main}: {said:?}");
            assert!(said.unwrap_or_default().contains(words.unwrap_or_default()), "{main}");
        }
        fs::remove_file(program).unwrap();
    }
}
