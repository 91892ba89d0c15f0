//! Looks for mistakes in `requirements.txt` with which a deploy would succeed, but no consumer could start or
//! even report its error.

use std::path::Path;

const NO_LIBRARY: &str =
    "does not list the path to tailcar's wheel. SAM cannot install it from a git URL, and it is not on PyPI";
const NO_DRIVER: &str = "does not list a PostgreSQL driver, such as psycopg[binary]";
const NO_LIBPQ: &str = "lists a driver that does not bundle libpq, which Lambda does not provide: use psycopg[binary] or \
    psycopg2-binary";
const COMMAND: &str = "lists tailcar-cli, which consumers do not need";

/// Prints a warning for each mistake in `requirements.txt`. They are not errors, since a package that seems to be missing may
/// be installed as a dependency of another.
pub(super) fn warn() {
    let mistakes = match super::text::read("requirements.txt") {
        Ok(text) => mistakes(&text),
        Err(error) => {
            vec![format!("must list tailcar's wheel, a driver and your handlers' packages: {error}")]
        }
    };
    for mistake in mistakes {
        eprintln!("warning: requirements.txt (used by `sam build`) {mistake}");
    }
}

fn mistakes(text: &str) -> Vec<String> {
    let lines = text.lines().filter_map(|line| line.split('#').next());
    let lines: Vec<_> = lines.map(str::trim).collect();
    let has = |test: fn(&str) -> bool| lines.iter().any(|line| test(&line.to_lowercase()));
    // An option such as `-r` can name a further list or the user's own index, so a package that is absent
    // here need not be missing.
    let is_whole = !has(|line| line.starts_with('-') && !line.starts_with("--hash"));
    let of_list = [
        (is_whole && !has(is_library), NO_LIBRARY),
        (is_whole && !has(is_driver), NO_DRIVER),
        (is_whole && has(is_driver) && !has(brings_libpq), NO_LIBPQ),
        (has(is_command), COMMAND),
    ];
    let absent = lines.iter().map(Path::new).filter(|line| is_absent_wheel(line));
    let absent = absent.map(|wheel| format!("lists {}, which does not exist", wheel.display()));
    of_list
        .iter()
        .filter(|(is_made, _)| *is_made)
        .map(|(_, mistake)| (*mistake).to_owned())
        .chain(absent)
        .collect()
}

/// Whether the line installs psycopg or psycopg2. `psycopg-binary` and `psycopg-pool` do not bring in psycopg
/// itself.
fn is_driver(line: &str) -> bool {
    line.contains("psycopg") && !line.replace('_', "-").starts_with("psycopg-")
}

fn brings_libpq(line: &str) -> bool {
    line.contains("psycopg") && line.contains("binary")
}

fn is_command(line: &str) -> bool {
    line.replace('_', "-").contains("tailcar-cli")
}

fn is_library(line: &str) -> bool {
    line.contains("tailcar")
        && (line.contains('/') || line.contains(".whl"))
        && !line.contains("git+")
        && !is_command(line)
}

fn is_absent_wheel(line: &Path) -> bool {
    let is_plain_path = !line.to_string_lossy().contains([':', '@', '$']);
    is_plain_path && line.extension().is_some_and(|extension| extension == "whl") && !line.exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_with_which_no_consumer_starts_is_warned_of() {
        for (text, expected) in [
            (
                "tailcar @ file:///w/tailcar-1-py3-none-any.whl#sha256=0\r\nPsycopg2-binary==2.9 # ours\r\n",
                &[][..],
            ),
            ("-r base.txt\n", &[]),
            ("--find-links vendor\ntailcar\n", &[]),
            ("./vendor/tailcar\npsycopg==3.2\npsycopg_binary==3.2\n", &[]),
            ("./vendor/tailcar\npsycopg[c] # not binary\n", &[NO_LIBPQ]),
            ("./vendor/tailcar\npsycopg2\nbinaryornot\n", &[NO_LIBPQ]),
            ("", &[NO_LIBRARY, NO_DRIVER]),
            ("./vendor/tailcar\nsqlalchemy # psycopg\n", &[NO_DRIVER]),
            ("./vendor/tailcar\npsycopg-binary\npsycopg_pool\n", &[NO_DRIVER]),
            ("tailcar==0.1.1\npsycopg[pool,binary] \\\n    --hash=sha256:0\n", &[NO_LIBRARY]),
            ("git+https://example.com/tailcar#subdirectory=python\npsycopg[binary]\n", &[NO_LIBRARY]),
            ("tailcar-cli @ file:///w/tailcar_cli-1.whl\npsycopg[binary]\n", &[NO_LIBRARY, COMMAND]),
            (
                "./vendor/tailcar-0.whl\npsycopg[binary]\n",
                &["lists ./vendor/tailcar-0.whl, which does not exist"],
            ),
        ] {
            assert_eq!(mistakes(text), expected, "{text}");
        }
    }
}
