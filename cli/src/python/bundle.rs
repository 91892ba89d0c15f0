//! Builds the *bundle*, which is the code of all Lambda functions of a Python pipeline except its consumers.
//!
//! A bundle consists of this program, built for Lambda, and the pipeline's description. At its start the
//! program looks for that description, and if it finds one, it serves as a Lambda function.

use std::path::{Path, PathBuf};
use std::{env, fs};

use tailcar::foreign;

use super::{App, bytecode, dotenv};
use crate::Error;

/// The name of the executable that Lambda starts in a custom runtime.
const PROGRAM: &str = "bootstrap";
/// The file in which the Lambda functions find the pipeline's description. An environment variable could not hold it, since
/// Lambda allows only 4 KB for those.
const DESCRIPTION: &str = "pipeline.json";
/// The name of a second executable, built for Lambda. The wheels for platforms whose own `tailcar` would not run in Lambda,
/// such as macOS, install it beside the command.
const PROGRAM_IN_WHEEL: &str = "tailcar-bootstrap";
/// The Lambda function that SAM builds after all consumers. Building it also checks the consumers and compiles them to bytecode,
/// since SAM offers no hook that runs after a consumer's build.
const BUILT_LAST: &str = "OperatorFunction";
/// Lambda's runtime `provided.al2023` has glibc 2.34, so the program must not need a newer one.
const GLIBC_MINOR_MAX: u32 = 34;

/// Runs `tailcar bundle`: writes the program and the pipeline's description into `folder`.
pub fn write(app: &App, folder: &Path) -> Result<(), Error> {
    let build = folder.parent().filter(|_| folder.ends_with(BUILT_LAST));
    build.map_or(Ok(()), dotenv::refuse)?;
    let description = app.describe()?;
    foreign::needs(&description)?;
    let program = program()?;
    fs::create_dir_all(folder)?;
    fs::copy(program, folder.join(PROGRAM))?;
    fs::write(folder.join(DESCRIPTION), description)?;
    if let Some(Err(error)) = build.map(bytecode::add) {
        eprintln!(
            "warning: the consumers will have no precompiled bytecode and will start more slowly: {error}"
        );
    }
    Ok(())
}

/// Returns the pipeline's description if this process runs as a Lambda function, from a folder that [`write()`] has filled.
pub fn own_description() -> Option<String> {
    let own = env::current_exe().ok().filter(|own| own.ends_with(PROGRAM))?;
    fs::read_to_string(own.with_file_name(DESCRIPTION)).ok()
}

fn program() -> Result<PathBuf, Error> {
    let own = fs::canonicalize(env::current_exe()?)?;
    let fitting = [own.with_file_name(PROGRAM_IN_WHEEL), own]
        .into_iter()
        .find(|path| fs::read(path).is_ok_and(|bytes| runs_in_lambda(&bytes)));
    Ok(fitting.ok_or("this build of tailcar would not run in Lambda: install the tailcar-cli Python package, which includes a \
        compatible build")?)
}

/// Whether `program` is an ELF file for x86-64 that needs no newer glibc than Lambda has.
fn runs_in_lambda(program: &[u8]) -> bool {
    const MACHINE_AT: usize = 18;
    const X86_64: [u8; 2] = [0x3e, 0];
    /// The names of the glibc versions that a program needs are in the tables within its first 64 KiB.
    const TABLES_END: usize = 1 << 16;
    let minor = |name: &[u8]| str::from_utf8(name.strip_prefix(b"GLIBC_2.")?).ok()?.parse::<u32>().ok();
    let mut needed = program[..program.len().min(TABLES_END)].split(|byte| *byte == 0).filter_map(minor);
    program.starts_with(b"\x7fELF")
        && program.get(MACHINE_AT..MACHINE_AT + 2) == Some(&X86_64)
        && needed.all(|minor| minor <= GLIBC_MINOR_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn program_for_another_processor_or_a_newer_c_library_does_not_run_in_lambda() {
        let elf = |machine: u8, versions: &[u8]| [b"\x7fELF", &[0; 14][..], &[machine, 0], versions].concat();

        assert!(runs_in_lambda(&elf(0x3e, b"GLIBC_2.2.5\0GLIBC_2.34\0")));
        assert!(!runs_in_lambda(&elf(0x3e, b"GLIBC_2.34\0GLIBC_2.39\0")));
        assert!(!runs_in_lambda(&elf(0xb7, b"GLIBC_2.17\0")));
        assert!(!runs_in_lambda(b"\xcf\xfa\xed\xfe"));
    }
}
