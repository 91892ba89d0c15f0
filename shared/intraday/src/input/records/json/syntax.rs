//! From text to JSON values, within the memory of a function.

use serde::de::IgnoredAny;
use serde_json::Value;

use crate::input::error::quoted;

/// A value takes about a hundred bytes of memory, an object six times as much, however short they are in the text.
const VALUES_MAX: usize = 2_000_000;
const VALUES_OF_OBJECT: usize = 6;

/// Parses `text` unless its values would take too much memory.
pub fn parse(text: &str) -> Result<Value, String> {
    let values = text.bytes().map(|byte| match byte {
        b'{' => VALUES_OF_OBJECT,
        b',' | b'[' => 1,
        _ => 0,
    });
    if values.sum::<usize>() > VALUES_MAX {
        return Err("has too many values to fit in memory; request less data at a time".to_owned());
    }
    serde_json::from_str(text).or_else(|error| {
        let mended = error.is_syntax().then(|| serde_json::from_str(&without_nan(text)).ok()).flatten();
        mended.ok_or_else(|| {
            format!("is not complete JSON: {error}; it begins with {}", quoted(text.trim_start()))
        })
    })
}

/// Python writes `NaN` and `Infinity`, which JSON lacks. As `null` they affect only their row. The `json5` crate reads them,
/// but has no limit on nesting, so a response of brackets would overflow the stack.
fn without_nan(text: &str) -> String {
    let (mut mended, mut rest) = (String::with_capacity(text.len()), text);
    loop {
        let (outside, string) = rest.split_at(rest.find('"').unwrap_or(rest.len()));
        mended += &outside.replace("-Infinity", "null").replace("Infinity", "null").replace("NaN", "null");
        let mut strings = serde_json::Deserializer::from_str(string).into_iter::<IgnoredAny>();
        let Some(Ok(_)) = strings.next() else { return mended + string };
        mended += &string[..strings.byte_offset()];
        rest = &string[strings.byte_offset()..];
    }
}

/// Whether `text` is JSON Lines with more than one line. The first may be broken.
pub(super) fn has_a_value_per_line(text: &str) -> bool {
    let is_value = |line: &str| line.trim_start().starts_with(['{', '[']) && parse(line).is_ok();
    let Some((first, others)) = text.trim().split_once(['\n', '\r']) else { return false };
    // The last line of one long document closes more than it opens.
    is_value(first)
        || !first.trim_end().ends_with(['{', '[']) && others.rsplit(['\n', '\r']).take(1).any(is_value)
}

/// If `text` is JSON below a comment or in a code fence, the same with those lines left blank.
pub fn uncommented(text: &str) -> Option<String> {
    let is_comment = |line: &str| ["//", "#", "```"].iter().any(|mark| line.starts_with(mark));
    let lines = text.lines().map(|line| if is_comment(line) { "" } else { line.trim() });
    let first = lines.clone().find(|line| !line.is_empty())?;
    first.starts_with(['{', '[']).then(|| lines.flat_map(|line| [line, "\n"]).collect())
}
