//! Compiles the consumers that SAM has built to bytecode. Their folder in Lambda is read-only, so Python
//! would otherwise compile them again at each cold start.
//!
//! The bytecode is validated by a hash of its source, since SAM's zip files keep no modification times. So
//! stale bytecode is never used.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use super::app::interpreter;
use crate::Error;

/// A consumer that would be larger than this gets no bytecode. Lambda allows 250 MiB, and the rest is left
/// for layers.
const BYTES_MAX: u64 = 200 << 20;

/// Adds bytecode to each Python consumer in `build`, which is SAM's build folder and has a folder for each
/// function.
pub(super) fn add(build: &Path) -> Result<(), Error> {
    let consumers = consumers(build)?;
    let Some((first, others)) = consumers.split_first() else { return Ok(()) };
    compile(first)?;
    // Copy the bytecode to the other consumers. They all have the same code, and each compilation takes
    // seconds.
    for file in files(first)?.iter().filter(|file| has_extension(file, "pyc")) {
        for other in others {
            let copy = other.join(file.strip_prefix(first)?);
            fs::create_dir_all(copy.with_file_name(""))?;
            fs::write(copy, fs::read(file)?)?;
        }
    }
    Ok(())
}

/// Returns the folders of the Python consumers in SAM's build folder.
pub(super) fn consumers(build: &Path) -> io::Result<Vec<PathBuf>> {
    let mut consumers = entries(build)?;
    consumers.retain(|folder| {
        folder.to_string_lossy().ends_with("ConsumerFunction") && folder.join("tailcar/function.py").exists()
    });
    Ok(consumers)
}

fn compile(folder: &Path) -> Result<(), Error> {
    let files = files(folder)?;
    if size_with_bytecode(&files)? > BYTES_MAX {
        return Err("it would bring them close to Lambda's 250 MiB size limit".into());
    }
    let compile_with = |python: PathBuf| {
        Command::new(python)
            .args(["-I", "-m", "compileall", "-qq", "-f", "--invalidation-mode=checked-hash", "."])
            .current_dir(folder)
            .output()
    };
    let python = files.iter().find_map(|file| python_of(file)).unwrap_or_else(interpreter);
    // Ignore the exit status of `compileall`, since many packages have a file that is not meant to be
    // compiled.
    compile_with(python).or_else(|_| compile_with(interpreter()))?;
    if !folder.join("tailcar/__pycache__").exists() {
        return Err("Python failed to compile them".into());
    }
    Ok(())
}

/// Estimates the size of `files` after compilation. Bytecode is up to twice as long as its source, so a
/// source file counts three times.
fn size_with_bytecode(files: &[PathBuf]) -> io::Result<u64> {
    let size =
        |file: &PathBuf| Ok(file.symlink_metadata()?.len() * if has_extension(file, "py") { 3 } else { 1 });
    files.iter().map(size).sum()
}

/// If `file` is pydantic's native module, returns the Python for which SAM has installed it. That is the
/// template's runtime, which need not be the project's own Python.
fn python_of(file: &Path) -> Option<PathBuf> {
    let (minor, _) = file.file_name()?.to_str()?.strip_prefix("_pydantic_core.cpython-3")?.split_once('-')?;
    Some(format!("python3.{minor}").into())
}

fn has_extension(file: &Path, wanted: &str) -> bool {
    file.extension().is_some_and(|extension| extension == wanted)
}

pub(super) fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in entries(folder)? {
        if entry.symlink_metadata()?.is_dir() {
            found.extend(files(&entry)?);
        } else {
            found.push(entry);
        }
    }
    Ok(found)
}

fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_consumer_is_compiled_beside_a_broken_file_unless_it_would_become_too_large() {
        let build = std::env::temp_dir().join(format!("tailcar-build-{}", uuid::Uuid::new_v4()));
        let folders = ["AConsumerFunction", "BConsumerFunction", "OwnFunction"]
            .map(|name| build.join(name).join("tailcar"));
        let compiled_with_data = |bytes| {
            for folder in &folders {
                fs::create_dir_all(folder).unwrap();
                fs::write(folder.join("broken.py"), "print 'old'").unwrap();
                fs::write(folder.join("function.py"), "handler = None").unwrap();
                fs::File::create(folder.join("data")).unwrap().set_len(bytes).unwrap();
            }
            (add(&build).is_ok(), folders.each_ref().map(|folder| folder.join("__pycache__").exists()))
        };

        assert_eq!(compiled_with_data(BYTES_MAX), (false, [false; 3]));
        assert_eq!(compiled_with_data(1), (true, [true, true, false]));
        fs::remove_dir_all(build).unwrap();
    }
}
