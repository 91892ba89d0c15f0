//! Fails a `sam build` that has copied a file such as `.env.production` into a consumer, since a deploy would upload its secrets.
//!
//! SAM itself leaves out only the exact name `.env`, and has no setting for further names.

use std::fs;
use std::path::{Path, PathBuf};

use super::bytecode::{consumers, files};
use crate::Error;

/// By convention, a file with one of these words in its name shows which variables exist, and has no secrets.
const EXAMPLES: [&str; 4] = ["example", "sample", "template", "dist"];

pub(super) fn refuse(build: &Path) -> Result<(), Error> {
    for consumer in consumers(build)? {
        let files = files(&consumer)?;
        let found: Vec<_> = files
            .iter()
            .filter_map(|file| file.strip_prefix(&consumer).ok())
            .filter(|file| is_dotenv(file) && !is_of_package(file, &files))
            .map(|file| file.display().to_string())
            .collect();
        if !found.is_empty() {
            return Err(format!(
                "the build contains {}, whose secrets a deploy would upload: move such files out of the project's folder, or build \
                 from a clean clone",
                found.join(", ")
            )
            .into());
        }
    }
    Ok(())
}

fn is_dotenv(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let words: Vec<_> = name.split(['.', '-', '_']).collect();
    let is_named_so = matches!(words[..], ["", "env" | "envrc" | "flaskenv", ..])
        || file.extension().is_some_and(|extension| extension == "env");
    is_named_so && !words.iter().any(|word| EXAMPLES.contains(word))
}

/// Whether pip has installed `file`, which its user can neither move nor has put secrets into.
fn is_of_package(file: &Path, files: &[PathBuf]) -> bool {
    let entry = format!("{},", file.display());
    let mut records = files.iter().filter(|each| each.ends_with("RECORD")).flat_map(fs::read_to_string);
    records.any(|record| record.lines().any(|line| line.starts_with(&entry)))
}
