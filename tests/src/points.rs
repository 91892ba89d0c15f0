//! Finds every fault point in the source, so that new points are tested automatically, and every statement or
//! AWS call without one.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::Result;
use crate::components::workspace;

/// Folders that may contain fault points.
pub const ROOTS: [&str; 3] = ["shared/tailcar/src", "shared/intraday/src", "functions/src"];

/// Both passages of each point in these `folders` of the workspace, `….before` and `….after`.
pub fn passages(folders: &[&str]) -> Result<BTreeSet<String>> {
    let mut passages = BTreeSet::new();
    let is_wanted = |file: &PathBuf| folders.iter().any(|folder| file.starts_with(workspace().join(folder)));
    for file in sources()?.into_iter().filter(is_wanted) {
        let text = code(&std::fs::read_to_string(&file)?);
        for name in arguments(&text, ".fault_point(\"") {
            passages.insert(format!("{name}.before"));
            passages.insert(format!("{name}.after"));
        }
        passages.extend(arguments(&text, "fault::point(\"").map(str::to_owned));
    }
    Ok(passages)
}

/// The methods that run a statement, a COMMIT or an AWS call. Their number of arguments tells them from others of the name.
const CALLS: [(&str, usize); 10] = [
    ("execute", 1),
    ("execute_many", 1),
    ("fetch", 1),
    ("fetch_all", 1),
    ("fetch_many", 1),
    ("fetch_one", 1),
    ("fetch_optional", 1),
    ("copy_in_raw", 1),
    ("commit", 0),
    ("send", 0),
];

/// Statements and AWS calls without a fault point, as `path: code (line N)`. Ignores tests.
pub fn unguarded() -> Result<Vec<String>> {
    let mut found = Vec::new();
    for file in sources()? {
        let text = std::fs::read_to_string(&file)?;
        let path = file.strip_prefix(workspace()).unwrap_or(&file).display().to_string();
        let lines: Vec<_> = text.lines().map(str::trim).collect();
        found.extend(
            bare_calls(&text).into_iter().map(|line| format!("{path}: {} (line {line})", lines[line - 1])),
        );
    }
    Ok(found)
}

/// The lines in `text` with a call that gets no fault point before the next `await`, call or function.
fn bare_calls(text: &str) -> Vec<usize> {
    let code = code(text);
    let calls: Vec<usize> =
        code.match_indices(['.', ':']).map(|(at, _)| at).filter(|at| is_call(&code[*at..])).collect();
    let ends = calls.iter().copied().skip(1).chain([code.len()]);
    let bare = calls.iter().zip(ends).filter(|&(&start, end)| {
        let point = code[start..end].split_once(".fault_point(\"");
        point.is_none_or(|(between, _)| between.contains(".await") || between.contains("fn "))
    });
    bare.map(|(&start, _)| code[..=start].lines().count()).collect()
}

/// Whether `code` begins with one of [`CALLS`], as `.method(…)` or as `::method(receiver, …)`.
fn is_call(code: &str) -> bool {
    CALLS.iter().any(|(method, count)| {
        let arguments = code[1..].strip_prefix(method).and_then(|rest| rest.strip_prefix('('));
        arguments.is_some_and(|list| count_arguments(list) == count + usize::from(code.starts_with(':')))
    })
}

/// `list` begins after the opening parenthesis.
fn count_arguments(list: &str) -> usize {
    let (mut depth, mut commas, mut last) = (0, 0, ',');
    let outside_strings = list.split('"').step_by(2).flat_map(|code| code.chars().chain(['"']));
    for sign in outside_strings.filter(|sign| !sign.is_whitespace()) {
        match sign {
            ')' if depth == 0 => break,
            ',' if depth == 0 => commas += 1,
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
        last = sign;
    }
    commas + usize::from(last != ',')
}

/// `text` with empty lines in place of comments and of the items that only tests have. It relies on rustfmt's indents.
fn code(text: &str) -> String {
    let mut is_test = false;
    let lines = text.lines().map(|line| {
        is_test |= line == "#[cfg(test)]";
        let is_code = !is_test && !line.trim_start().starts_with("//");
        let ends_item = !line.starts_with(' ') && line.ends_with([';', '}']);
        is_test &= !ends_item;
        if is_code { line } else { "" }
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Every source file of the product, except tests and the fault points themselves.
pub fn sources() -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for root in ROOTS {
        walk(&workspace().join(root), &mut found)?;
    }
    found.retain(|file| !file.starts_with(workspace().join("shared/tailcar/src/fault")));
    found.sort();
    Ok(found)
}

fn walk(folder: &Path, found: &mut Vec<PathBuf>) -> Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.file_stem().is_some_and(|stem| stem == "tests") {
            continue;
        }
        if path.is_dir() {
            walk(&path, found)?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    Ok(())
}

/// The texts between `opening` and the next quotation mark.
fn arguments<'a>(text: &'a str, opening: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(opening).skip(1).filter_map(|rest| rest.split('"').next())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Code whose calls need no fault point, with the reason.
    const EXCUSED: [(&str, &str); 13] = [
        (
            "shared/tailcar/src/attempt/session.rs: self.lent.commit()",
            "commits only the session's reset, after the job's own commit or rollback, which have points",
        ),
        (
            "shared/tailcar/src/lambda/deploy/default_privileges.rs",
            "one statement, which each run of the migrator repeats",
        ),
        (
            "shared/tailcar/src/database/index_build.rs",
            "the migrator's next run replaces an index that is half built",
        ),
        ("shared/tailcar/src/database/version.rs", "only reads the catalog"),
        ("shared/tailcar/src/database/pooler.rs", "only asks which server process the migrator has"),
        ("shared/tailcar/src/database/permissions.rs", "only reads the catalog"),
        (
            "shared/tailcar/src/database/pool.rs",
            "checks an idle connection, within the point of the statement that needs it",
        ),
        (
            "shared/tailcar/src/database/migrate.rs",
            "one transaction per migration, before any component starts",
        ),
        (
            "shared/tailcar/src/database/session.rs",
            "the migrator's lock and timeouts, which end with its connection",
        ),
        (
            "shared/tailcar/src/database/own_migrations.rs",
            "one transaction per migration, before any component starts",
        ),
        ("shared/tailcar/src/lambda/signed.rs", "only the command and the demo use it"),
        ("shared/tailcar/src/lambda/deploy/custom_resource.rs", "CloudFormation has its own timeout"),
        ("shared/intraday/src/input/location.rs", "reads the configuration before the first invocation"),
    ];

    #[test]
    fn every_statement_and_every_aws_call_has_a_fault_point() {
        let bare = unguarded().unwrap();
        let left: Vec<_> =
            bare.iter().filter(|place| !EXCUSED.iter().any(|(path, _)| place.starts_with(path))).collect();
        assert!(left.is_empty(), "without a fault point: {left:#?}");
    }

    #[test]
    fn every_excuse_is_still_needed() {
        let bare = unguarded().unwrap();
        for (path, _) in EXCUSED {
            assert!(bare.iter().any(|place| place.starts_with(path)), "remove {path} from EXCUSED");
        }
    }

    #[test]
    fn call_without_a_point_is_found_and_one_with_a_point_is_not() {
        let guarded = "query!()\n    .execute(tx)\n    .fault_point(\"a::b\")\n    .await?;\n";
        let bare = "let a = 1;\nquery!()\n    .execute(tx)\n    .await?;\ntx.commit().await?;\n";
        let apart = "let call = s3.head_object().send();\nmatch call.fault_point(\"a::b\").await {";
        let comment = "/// tx.commit().await?;\n";
        let tests = "#[cfg(test)]\nmod tests { fn a() { s3.send().await } }";
        assert_eq!(bare_calls(guarded).len(), 0);
        assert_eq!(bare_calls(bare), [3, 5]);
        for fine in [apart, comment, tests] {
            assert_eq!(bare_calls(fine).len(), 0, "{fine}");
        }
    }

    #[test]
    fn statement_is_found_whatever_runs_it() {
        for call in [
            "query.execute(&self.db)",
            "query.fetch(connection)",
            "query.fetch_one(\n    pool(a, b),\n)",
            "connection.execute(\"select 1, ')'\")",
            "Executor::execute(db, query)",
        ] {
            assert_eq!(bare_calls(&format!("{call}.await")), [1], "{call}");
        }
        assert_eq!(bare_calls("self.fetch(source, asks).await; sender.send(report)").len(), 0);
    }

    #[test]
    fn neither_a_neighbours_point_nor_a_module_of_tests_hides_a_statement() {
        assert_eq!(bare_calls("join(a.execute(db),\nb.execute(db).fault_point(\"b\")).await"), [1]);
        assert_eq!(bare_calls("a.execute(db)\n}\nfn b() { c().fault_point(\"c\").await"), [1]);
        assert_eq!(bare_calls("#[cfg(test)]\nmod tests;\nfn a() { a.execute(db).await }"), [3]);
    }
}
