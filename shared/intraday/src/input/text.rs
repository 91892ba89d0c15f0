//! Unpacks documents and decodes their text: by the configured encoding, else the declared one, else as UTF-8.

use std::borrow::Cow;
use std::io::Read;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use flate2::read::MultiGzDecoder;

/// An XML declaration is at the very beginning.
const DECLARATION_BYTES_MAX: usize = 256;

/// `bytes`, or what they hold if they are gzip. Never unpacks much more than `bytes_max`.
pub fn unpacked(bytes: Vec<u8>, bytes_max: u64) -> Result<Vec<u8>, String> {
    if !bytes.starts_with(&[0x1f, 0x8b]) {
        return Ok(bytes);
    }
    let mut unpacked = Vec::new();
    let read = MultiGzDecoder::new(&bytes[..]).take(bytes_max + 1).read_to_end(&mut unpacked);
    match read {
        Ok(length) if length as u64 > bytes_max => {
            Err(format!("is larger than {bytes_max} bytes when unpacked"))
        }
        Ok(_) => Ok(unpacked),
        Err(error) => Err(format!("cannot be unpacked: {error}")),
    }
}

/// `bytes` as text, without a byte order mark. Such a mark decides the encoding.
pub fn decode<'b>(bytes: &'b [u8], configured: Option<&'static Encoding>) -> Result<Cow<'b, str>, String> {
    decode_as(bytes, configured, declared(bytes))
}

fn decode_as<'b>(
    bytes: &'b [u8],
    configured: Option<&'static Encoding>,
    declared: Option<&'static Encoding>,
) -> Result<Cow<'b, str>, String> {
    let (text, used, is_malformed) = configured.or(declared).unwrap_or(UTF_8).decode(bytes);
    // UTF-16 without its mark is valid UTF-8.
    if is_malformed || text.chars().take(2).any(|c| c == '\0') {
        let line = text.split(['\u{fffd}', '\0']).next().unwrap_or_default().matches('\n').count() + 1;
        return Err(format!(
            "is not valid {} at line {line}; save it as UTF-8, or set `encoding`, as in encoding = \"euc-kr\" or \"windows-1252\"",
            used.name()
        ));
    }
    // Any bytes are valid in an encoding such as Latin-1, so a wrong declaration or setting would garble the text unnoticed.
    if used != UTF_8 && !bytes.is_ascii() && str::from_utf8(bytes).is_ok() {
        let name = used.name();
        return Err(if configured.is_some() {
            format!(
                "is UTF-8, but `encoding` is {name}; save all files of this source as UTF-8, and set encoding = \"utf-8\""
            )
        } else {
            format!(
                "is declared as {name} but is also valid UTF-8; set `encoding`, as in encoding = \"utf-8\""
            )
        });
    }
    Ok(text)
}

/// Only for telling what kind of document `bytes` are, so that the right reader refuses malformed ones.
pub(super) fn decode_lossy<'b>(bytes: &'b [u8], configured: Option<&'static Encoding>) -> Cow<'b, str> {
    configured.or(declared(bytes)).unwrap_or(UTF_8).decode(bytes).0
}

/// The encoding in the XML declaration.
fn declared(bytes: &[u8]) -> Option<&'static Encoding> {
    let start = String::from_utf8_lossy(&bytes[..bytes.len().min(DECLARATION_BYTES_MAX)]);
    let declaration = start.split_once("<?xml")?.1.split_once("?>")?.0;
    let value = declaration.split_once("encoding")?.1.trim_start().strip_prefix('=')?.trim_start();
    let quote = value.chars().next()?;
    let label = value[quote.len_utf8()..].split(quote).next()?;
    // A declaration that can be read as ASCII is not in UTF-16, whatever it says.
    Encoding::for_label(label.trim().as_bytes()).map(Encoding::output_encoding)
}

/// Converts a response to UTF-8 if only its `Content-Type` declares its encoding.
pub fn from_response(
    bytes: Vec<u8>,
    content_type: &str,
    configured: Option<&'static Encoding>,
) -> Result<Vec<u8>, String> {
    let content_type = content_type.to_ascii_lowercase();
    let label = content_type.split(';').find_map(|parameter| parameter.trim().strip_prefix("charset="));
    match label.and_then(|label| Encoding::for_label_no_replacement(label.trim_matches('"').as_bytes())) {
        Some(sent) if sent != UTF_8 && configured.or(declared(&bytes)).is_none() => {
            Ok(decode_as(&bytes, None, Some(sent))?.into_owned().into_bytes())
        }
        _ => Ok(bytes),
    }
}

/// Ends the last line of a document that is known to be whole, so that its last row does not count as cut off.
pub fn end_last_line(bytes: &mut Vec<u8>, configured: Option<&'static Encoding>) {
    let end: &[u8] = match Encoding::for_bom(bytes).map(|(marked, _)| marked).or(configured) {
        _ if matches!(bytes[..], [] | [0x1f, 0x8b, ..]) => return,
        Some(encoding) if encoding == UTF_16BE => b"\0\n",
        Some(encoding) if encoding == UTF_16LE => b"\n\0",
        _ => b"\n",
    };
    if !bytes.ends_with(end) {
        bytes.extend_from_slice(end);
    }
}

#[cfg(test)]
mod tests {
    use encoding_rs::{EUC_KR, WINDOWS_1251};

    use super::*;

    #[test]
    fn byte_order_mark_decides_the_encoding() {
        let marked = "\u{feff}Börse";
        let utf16 =
            |bytes_of: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes_of).collect::<Vec<u8>>();
        for mut bytes in [marked.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
            assert_eq!(decode(&bytes, Some(EUC_KR)).unwrap(), "Börse");
            end_last_line(&mut bytes, None);
            end_last_line(&mut bytes, None);
            assert_eq!(decode(&bytes, None).unwrap(), "Börse\n");
        }
    }

    #[test]
    fn configuration_goes_before_declaration_and_that_before_the_response_header() {
        let is_read = |declaration: &str, header: &str, configured| {
            let bytes = WINDOWS_1251.encode(&format!("<?xml {declaration}?>Биржа")).0.into_owned();
            let bytes = from_response(bytes, header, configured).unwrap();
            decode(&bytes, configured).is_ok_and(|text| text.ends_with("Биржа"))
        };
        assert!(is_read("encoding='big5'", "text/xml; charset=big5", Some(WINDOWS_1251)));
        assert!(is_read("encoding='windows-1251'", "text/xml; charset=big5", None));
        assert!(is_read("", "text/xml; Charset=\"Windows-1251\"", None));
        assert!(!is_read("", "text/xml", None));
    }

    #[test]
    fn encoding_that_was_set_for_another_file_garbles_no_utf8() {
        assert!(decode("Nestlé".as_bytes(), Some(WINDOWS_1251)).unwrap_err().contains("is UTF-8"));
        assert_eq!(decode(b"Nestle", Some(WINDOWS_1251)).unwrap(), "Nestle");
    }

    #[test]
    fn malformed_or_mislabelled_text_is_refused_until_its_encoding_is_set() {
        let mislabelled = "<?xml encoding='iso-8859-1'?>Börse";
        for (bytes, cause, encoding, text) in [
            (&EUC_KR.encode("a\n배당").0[..], "not valid UTF-8 at line 2", EUC_KR, "a\n배당"),
            (b"a\0b\0", "not valid UTF-8 at line 1", UTF_16LE, "ab"),
            (mislabelled.as_bytes(), "also valid UTF-8", UTF_8, mislabelled),
        ] {
            let error = decode(bytes, None).unwrap_err();
            assert!(error.contains(cause) && error.contains("`encoding`"), "{error}");
            assert_eq!(decode(bytes, Some(encoding)).unwrap(), text);
        }
    }
}
