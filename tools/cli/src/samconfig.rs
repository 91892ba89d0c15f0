//! Reads `samconfig.toml`, which holds the default arguments of `sam deploy`.

use std::path::Path;

pub const FILE: &str = "samconfig.toml";

/// Returns the value that `sam deploy` would take from `file` for the parameter `name`. Returns `None` if the
/// parameter is not set, or if the file is missing or invalid.
pub fn parameter(file: &Path, name: &str) -> Option<String> {
    let config: toml::Table = std::fs::read_to_string(file).ok()?.parse().ok()?;
    let of = |command| config.get("default")?.get(command)?.get("parameters")?.get(name)?.as_str();
    of("deploy").or_else(|| of("global")).map(str::to_owned)
}
