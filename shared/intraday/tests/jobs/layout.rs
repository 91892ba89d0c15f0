//! The order of the stages in `lib.rs` holds in the source.

use std::fs;
use std::path::{Path, PathBuf};

use regex_lite::Regex;

fn sources(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        _ if path.file_stem().unwrap() == "tests" => Vec::new(),
        Ok(entries) => entries.flat_map(|entry| sources(&entry.unwrap().path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

#[test]
fn each_stage_uses_only_those_below_it() {
    let rows = include_str!("../../src/lib.rs").lines().filter(|line| line.starts_with("//! | ["));
    let stages: Vec<_> = rows.filter_map(|row| row.split('`').nth(1)).collect();
    assert_eq!(stages.len(), 9);
    let path = Regex::new(r"crate::(\w+|\{)").unwrap();
    for (rank, stage) in stages.iter().enumerate() {
        let allowed = [&stages[rank..], &["instant", "job_types", "MIGRATIONS"]].concat();
        for file in sources(&Path::new("src").join(stage)) {
            let text = fs::read_to_string(&file).unwrap();
            let code = text.split("mod tests {").next().unwrap().lines();
            for used in code
                .filter(|line| !line.ends_with("// A released path."))
                .flat_map(|line| path.captures_iter(line))
            {
                assert!(allowed.contains(&&used[1]), "{} uses {}", file.display(), &used[0]);
            }
        }
    }
}
