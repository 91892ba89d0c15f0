//! Builds the functions with fault points, and keeps them apart from other builds.
//!
//! The build uses the common target folder, so that only the product's own crates are compiled again. The
//! executables are copied at once, because the next normal build replaces them.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::Result;

const PACKAGES: [&str; 11] = [
    "collector",
    "relay",
    "news-consumer",
    "price-consumer",
    "explain-consumer",
    "dead-letter",
    "reconciler",
    "operator",
    "migrator",
    "sweeper",
    "janitor",
];

#[derive(Clone, Debug)]
pub struct Components {
    /// Also holds the logs of runs.
    pub folder: PathBuf,
}

impl Components {
    pub fn build() -> Result<Self> {
        let workspace = workspace();
        let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        // Selects the whole workspace, so that dependencies get the same features as in other builds.
        cargo.args(["build", "--quiet", "--workspace", "--bins", "--features", "tailcar/fault-points"]);
        cargo.current_dir(&workspace);
        // Build scripts watch the variables that cargo has set for this program: half of all crates would compile again.
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
                cargo.env_remove(name);
            }
        }
        let built = cargo.status()?;
        if !built.success() {
            return Err("the components do not compile with fault points".into());
        }
        Self::keep(&workspace, PACKAGES.into_iter().chain(["starter", "subject"]))
    }

    fn keep<'a>(workspace: &Path, names: impl Iterator<Item = &'a str>) -> Result<Self> {
        let target =
            std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| workspace.join("target"), PathBuf::from);
        let folder = target.join("faults");
        std::fs::create_dir_all(&folder)?;
        for name in names {
            let kept = folder.join(name);
            // Renamed, not overwritten: an older process may still be running it.
            let fresh = folder.join(format!("{name}.new"));
            std::fs::copy(target.join("debug").join(name), &fresh)?;
            std::fs::rename(fresh, kept)?;
        }
        Ok(Self { folder })
    }

    pub fn path(&self, component: &str) -> PathBuf {
        self.folder.join(component)
    }
}

pub fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().map(Path::to_owned).unwrap_or_default()
}
