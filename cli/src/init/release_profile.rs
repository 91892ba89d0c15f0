//! Sets Cargo's release profile, with which `sam build` compiles the user's binary.
//!
//! cargo-lambda has its own values for the settings that the profile leaves out. No setting of the user's is changed.

use std::fs;
use std::path::Path;

use crate::{Error, output};

const UNWIND: &str = "\
# Cargo's default. cargo-lambda would choose \"abort\", and a job that panics would end its whole batch.
panic = \"unwind\"
";

/// The rest of a new profile. It leaves the user's own crates, and all dependencies that it does not name, fully optimised.
const QUICK_BUILDS: &str = "\
# Cargo's default. With cargo-lambda's \"thin\", each build would optimise all dependencies again.
lto = false

# These crates take long to optimise, and mostly wait for the network. Delete a line to optimise its crate fully.
[profile.release.package]
aws-sdk-s3.opt-level = 0
aws-sdk-secretsmanager.opt-level = 0
aws-sdk-sts.opt-level = 0
tailcar = { opt-level = \"s\", codegen-units = 16 }
";

/// Adds a release profile to a manifest that has none, and otherwise only `panic = "unwind"`.
pub(super) fn complete(path: &Path) -> Result<(), Error> {
    let manifest = fs::read_to_string(path)?;
    if let Some(changed) = with_new_profile(&manifest) {
        super::write(path, &changed)?;
        output::line(format_args!("{} now has a release profile for `sam build`", path.display()))?;
    } else if let Some(changed) = with_unwinding(&manifest) {
        super::write(path, &changed)?;
        output::line(format_args!("{} now sets panic = \"unwind\" for releases", path.display()))?;
    } else if !manifest.contains("unwind") {
        eprintln!(
            "warning: without panic = \"unwind\" in [profile.release], a job that panics aborts its whole batch"
        );
    }
    Ok(())
}

/// Returns `None` if the manifest has any setting for releases.
fn with_new_profile(manifest: &str) -> Option<String> {
    let tables: toml::Table = manifest.parse().ok()?;
    if tables.get("profile").is_some_and(|profiles| profiles.get("release").is_some()) {
        return None;
    }
    if_valid(format!("{manifest}\n[profile.release]\n{UNWIND}{QUICK_BUILDS}"))
}

/// Returns `None` if the profile sets `panic` already, since a repeated key is invalid TOML.
fn with_unwinding(manifest: &str) -> Option<String> {
    if_valid(match manifest.split_inclusive('\n').find(|line| line.starts_with("[profile.release]")) {
        Some(header) => manifest.replacen(header, &format!("{header}{UNWIND}"), 1),
        None => format!("{manifest}\n[profile.release]\n{UNWIND}"),
    })
}

fn if_valid(manifest: String) -> Option<String> {
    manifest.parse::<toml::Table>().is_ok().then_some(manifest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn release(manifest: &str) -> toml::Value {
        manifest.parse::<toml::Table>().unwrap()["profile"]["release"].clone()
    }

    #[test]
    fn new_profile_is_added_only_to_a_manifest_without_settings_for_releases() {
        for manifest in ["[package]\nname = 'a'", "[profile.dev]\r\ndebug = 1\r\n"] {
            let changed = with_new_profile(manifest).unwrap();
            assert_eq!(release(&changed)["panic"].as_str(), Some("unwind"));
            assert_eq!(release(&changed)["lto"].as_bool(), Some(false));
            assert_eq!((with_new_profile(&changed), with_unwinding(&changed)), (None, None));
        }
        for manifest in ["[profile.release]\nstrip = true", "[profile.release.package.'*']\nopt-level = 2"] {
            assert_eq!(with_new_profile(manifest), None);
        }
    }

    #[test]
    fn unwinding_is_added_once_and_overrides_no_choice() {
        for manifest in [
            "[profile.release.package.a]\nopt-level = 1",
            "[profile.release] # fast\r\nlto = true\r\n[profile.dev]\r\n",
        ] {
            let changed = with_unwinding(manifest).unwrap();
            assert_eq!(release(&changed)["panic"].as_str(), Some("unwind"));
            assert_eq!(with_unwinding(&changed), None);
        }
        assert_eq!(with_unwinding("[profile.release]\npanic = 'abort'\n"), None);
    }
}
