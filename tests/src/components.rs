//! Builds the functions with fault points, and keeps them apart from other builds.
//!
//! The build shares its compiled crates with the others, and has a folder of its own for the executables.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::Result;

const PROGRAMS: [&str; 13] = [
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
    "starter",
    "subject",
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
        // The same as `ALL_FEATURES` in the Makefile, so that no library is compiled again.
        cargo.args(["build", "--quiet", "--workspace", "--features", "tailcar/fault-points"]);
        cargo.args(PROGRAMS.map(|name| format!("--bin={name}")));
        let target = workspace.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()));
        let folder = target.join("faults");
        cargo.current_dir(&workspace).env("CARGO_BUILD_BUILD_DIR", &target).env("CARGO_TARGET_DIR", &folder);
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
        let components = Self { folder };
        let roots = include_str!("../../shared/tailcar/certificates/rds.pem");
        let first = roots.split_inclusive("-----END CERTIFICATE-----").next().unwrap_or_default();
        if !components.root_certificate().exists() {
            std::fs::write(components.root_certificate(), first)?;
        }
        Ok(components)
    }

    /// Nothing here uses TLS, but HTTP clients need some root. Reading all of the system's slows down each start.
    pub fn root_certificate(&self) -> PathBuf {
        self.folder.join("root.pem")
    }

    pub fn path(&self, component: &str) -> PathBuf {
        self.folder.join("debug").join(component)
    }
}

pub fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().map_or_default(Path::to_owned)
}
