//! Writes the JSON text that is stored for a payload, and checks its two size limits. One applies to the compact JSON, and the
//! other to the longer text that PostgreSQL returns for a `jsonb`.

use std::io::{self, Write};

use serde::Serialize;
use serde_json::Value;
use serde_json::ser::{CompactFormatter, Formatter, Serializer};
use serde_json::value::RawValue;

use super::Refusal;
use crate::job::PAYLOAD_BYTES_MAX;

/// The largest size of a payload in the text form in which PostgreSQL returns it when the job is claimed. That text is longer
/// than compact JSON, because `jsonb` adds spaces and writes numbers without exponents.
pub(crate) const EXPANDED_BYTES_MAX: usize = 2 * PAYLOAD_BYTES_MAX;

/// Returns the text to send to PostgreSQL for `payload`. Refuses a payload that is not an object or is too large.
pub(in crate::job) fn stored(payload: &Value) -> Result<Box<RawValue>, Refusal> {
    if !payload.is_object() {
        return Err(Refusal("its payload is not a JSON object".to_owned()));
    }
    let bytes = serde_json::to_vec(payload).map_or(usize::MAX, |compact| compact.len());
    let too_long = |more| {
        Refusal(format!(
            "its payload exceeds 1 MiB ({bytes} bytes{more}); store the data elsewhere and pass a reference"
        ))
    };
    if bytes > PAYLOAD_BYTES_MAX {
        return Err(too_long(""));
    }
    // Whole floats of 1e16 and more are first written with `.0`, so that they are read back as floats. If only those extra bytes
    // push the payload over the limit, write it without them instead of refusing it.
    let text = expanded(payload, true).or_else(|| expanded(payload, false));
    text.ok_or_else(|| too_long(", and over 2 MiB as text without exponents"))
}

/// Returns the text to send to PostgreSQL for a result or a checkpoint. Its size is measured with numbers as `jsonb` writes them,
/// since the database checks it in that form.
pub(super) fn stored_output(output: &Value) -> Result<String, Refusal> {
    let text = expanded(output, true).filter(|text| text.get().len() <= crate::job::OUTPUT_BYTES_MAX);
    text.map(|text| text.get().to_owned())
        .ok_or_else(|| Refusal("it exceeds 64 KiB; store the data elsewhere and refer to it".to_owned()))
}

fn expanded(payload: &Value, keeps_fractions: bool) -> Option<Box<RawValue>> {
    let (mut text, mut spaces) = (Vec::new(), 0);
    let formatter = Expanded { spaces: &mut spaces, keeps_fractions };
    payload.serialize(&mut Serializer::with_formatter(&mut text, formatter)).ok()?;
    (text.len() + spaces <= EXPANDED_BYTES_MAX)
        .then(|| RawValue::from_string(String::from_utf8(text).ok()?).ok())?
}

/// Writes numbers as `jsonb` will, and counts the spaces that it will add.
struct Expanded<'a> {
    spaces: &'a mut usize,
    /// Whether whole floats from 1e16 up to 2e19 are written with `.0`, as smaller ones always are. Such a number may fit a
    /// 64-bit integer, so without the `.0` it would be read back as one.
    keeps_fractions: bool,
}

impl Formatter for Expanded<'_> {
    fn write_f64<W: Write + ?Sized>(&mut self, writer: &mut W, number: f64) -> io::Result<()> {
        let integers_end = if self.keeps_fractions { 2e19 } else { 1e16 };
        let fraction = if number.fract() == 0.0 && number.abs() < integers_end { ".0" } else { "" };
        write!(writer, "{number}{fraction}")
    }

    fn begin_array_value<W: Write + ?Sized>(&mut self, writer: &mut W, first: bool) -> io::Result<()> {
        *self.spaces += usize::from(!first);
        CompactFormatter.begin_array_value(writer, first)
    }

    fn begin_object_key<W: Write + ?Sized>(&mut self, writer: &mut W, first: bool) -> io::Result<()> {
        *self.spaces += usize::from(!first) + 1;
        CompactFormatter.begin_object_key(writer, first)
    }
}
