//! Reads what `sam deploy` would use by default.

use std::path::Path;

pub const FILE: &str = "samconfig.toml";

/// A missing or invalid file has no parameters.
pub fn parameter(file: &Path, name: &str) -> Option<String> {
    let config: toml::Table = std::fs::read_to_string(file).ok()?.parse().ok()?;
    let of = |command| config.get("default")?.get(command)?.get("parameters")?.get(name)?.as_str();
    of("deploy").or_else(|| of("global")).map(str::to_owned)
}
