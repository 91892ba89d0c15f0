//! Writes to standard output, which may be a terminal, a file, or a pipe that nobody reads any more.

use std::fmt::Display;
use std::io::{self, ErrorKind, IsTerminal, Write, stdout};

use serde::Serialize;

/// Writes `text`, and ignores a closed pipe. A reader such as `head` may exit early, and the command should
/// then still finish with its usual exit code.
pub fn write(text: impl Display) -> io::Result<()> {
    match write!(stdout(), "{text}") {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

pub fn line(text: impl Display) -> io::Result<()> {
    write(format_args!("{text}\n"))
}

/// Whether a terminal may act on the character instead of showing it: a control character, a line break, or a
/// change of the text's direction.
pub fn is_terminal_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns the same JSON with `\u` escapes for the characters that a terminal may act on. JSON itself demands
/// escapes only for those below U+0020.
pub fn escaped(json: &str) -> String {
    let mut safe = String::with_capacity(json.len());
    for character in json.chars() {
        if character > ' ' && is_terminal_control(character) {
            safe.extend([format!("\\u{:04x}", u32::from(character))]);
        } else {
            safe.push(character);
        }
    }
    safe
}

#[derive(Clone, Copy)]
pub enum Format {
    Tables,
    Json,
}

impl Format {
    pub fn choose(json: bool, table: bool) -> Self {
        if json || !(table || stdout().is_terminal()) { Self::Json } else { Self::Tables }
    }

    pub fn print<T: Serialize>(self, value: &T, table: impl Fn(&T) -> String) -> io::Result<()> {
        match self {
            Self::Tables => line(table(value)),
            Self::Json => line(escaped(&serde_json::to_string_pretty(value)?)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_keeps_its_value_and_passes_no_control_to_a_terminal() {
        let name = "ü\\\u{202e}\u{9b}2J\u{7f}\u{2066}\u{1b}";

        let shown = escaped(&serde_json::to_string(name).unwrap());

        assert_eq!(shown, r#""ü\\\u202e\u009b2J\u007f\u2066\u001b""#);
        assert_eq!(serde_json::from_str::<String>(&shown).unwrap(), name);
    }
}
