//! Lets the crate compile anywhere: in this repository, from git and from a package. It also lists the files of the SQL functions.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn main() -> io::Result<()> {
    // DATABASE_URL names the database of whoever depends on us. Our statements are checked against .sqlx/.
    println!("cargo::rustc-env=SQLX_OFFLINE=true");

    // `migrations` and `schema` are links, which `cargo package` follows. Git on Windows may check them out as plain files.
    println!("cargo::rustc-check-cfg=cfg(unlinked)");
    let (migrations, schema) = if Path::new("migrations").is_dir() {
        ("migrations", "schema")
    } else {
        println!("cargo::rustc-cfg=unlinked");
        ("../../migrations", "../../schema/outbox")
    };
    // The macros that embed the files cannot ask to be run again when one is added.
    println!("cargo::rerun-if-changed={migrations}");
    println!("cargo::rerun-if-changed={schema}/functions");
    println!("cargo::rustc-env=TAILCAR_SCHEMA_FOLDER={schema}");

    let mut files = Vec::new();
    add_sql_files(&Path::new(schema).join("functions"), &mut files)?;
    files.sort();
    let includes = files.iter().map(|file| {
        format!(r#"include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/", {:?}))"#, file.to_string_lossy())
    });
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or(io::ErrorKind::NotFound)?);
    fs::write(out.join("functions.rs"), format!("[{}]", includes.collect::<Vec<_>>().join(",\n")))
}

fn add_sql_files(folder: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            add_sql_files(&path, files)?;
        } else if path.extension().is_some_and(|extension| extension == "sql") {
            files.push(path);
        }
    }
    Ok(())
}
