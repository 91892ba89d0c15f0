//! Reads the text files that users edit.

use std::io::{Error, ErrorKind, Result};
use std::path::Path;

/// Reads a file in UTF-8, or in the encoding that its byte order mark names. Windows PowerShell's `>` writes UTF-16.
pub(super) fn read(path: impl AsRef<Path>) -> Result<String> {
    match encoding_rs::UTF_8.decode(&std::fs::read(path)?) {
        (text, _, false) => Ok(text.into_owned()),
        (_, encoding, true) => Err(Error::new(
            ErrorKind::InvalidData,
            format!("it is not valid {}: save it as UTF-8", encoding.name()),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_mark_chooses_the_encoding_and_malformed_text_is_refused() {
        let file = std::env::temp_dir().join(format!("tailcar-text-{}", uuid::Uuid::new_v4()));
        let saved_as = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            read(&file).map_err(|error| error.to_string())
        };

        for bytes in [&b"-r \xc3\xa4"[..], b"\xef\xbb\xbf-r \xc3\xa4", b"\xff\xfe-\0r\0 \0\xe4\0"] {
            assert_eq!(saved_as(bytes).unwrap(), "-r ä");
        }
        assert_eq!(saved_as(b"-r \xe4").unwrap_err(), "it is not valid UTF-8: save it as UTF-8");
        std::fs::remove_file(&file).unwrap();
    }
}
