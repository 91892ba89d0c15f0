//! Decides which files of a folder or prefix belong to its source, since bars and news may lie side by side.
//!
//! A file with the usual extension of the source's kind stays unless it has the other kind, so that a broken one is an error. Any
//! other file stays only if it is [detected](crate::input::detect) to have the source's kind.

use std::borrow::Cow;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::{Document, Fetched, FileKind};
use crate::config::{Dataset, InputSource, Shape};
use crate::input::bars::ambiguous_files;
use crate::input::detect::{self, COMPANIES};
use crate::input::error::Origin;
use crate::input::feeds;
use crate::input::text::{decode, unpacked};

const ROWS: [&str; 6] = ["csv", "tsv", "txt", "json", "jsonl", "ndjson"];
const FEEDS: [&str; 5] = ["xml", "rss", "atom", "rdf", "json"];
pub(super) const EXTENSIONS: [&str; 10] =
    ["csv", "tsv", "txt", "json", "jsonl", "ndjson", "xml", "rss", "atom", "rdf"];

/// Whether any reader takes a file of this name.
pub fn may_have_data(name: &str) -> bool {
    ends_in(name, &EXTENSIONS)
}

pub(super) fn has_usual_extension(name: &str, kind: FileKind, shape: &Shape) -> bool {
    match kind {
        _ if shape.is_declared() => ends_in(name, &ROWS),
        FileKind::Bars => ends_in(name, &["csv"]),
        FileKind::News => ends_in(name, &FEEDS),
    }
}

/// Removes the documents that `source` is not to read, and reports those that no other source would read either.
pub(super) fn retain_own(fetched: &mut Fetched, kind: FileKind, source: &InputSource, dataset: &Dataset) {
    let Fetched { documents, errors, .. } = fetched;
    let origin = |name: &str| Origin::new(&source.name, name);
    let mut is_own = |document: &Document| {
        let (name, bytes) = (&document.name, content(document, source));
        if is_for_neighbour(name, &bytes, kind, source, dataset) {
            return false;
        }
        let is_listing = name.rsplit('/').next().is_some_and(|name| name.eq_ignore_ascii_case(COMPANIES));
        let fits = detect::fits(kind, &bytes, &source.shape);
        if has_usual_extension(name, kind, &source.shape) {
            return fits
                || !is_listing && detect::kind(name, &bytes, dataset).is_none_or(|found| found == kind);
        }
        let found = detect::kind(name, &bytes, dataset);
        if !is_listing && !fits && ends_in(name, &ROWS) && found.is_none_or(|found| found == kind) {
            let lacks = || format!("lacks the columns of {}; use `fields` to map other names", kind.name());
            let message =
                format!("ignored; it {}", decode(&bytes, source.shape.encoding).err().unwrap_or_else(lacks));
            errors.push(origin(name).noted(None, None, message));
        }
        fits && found == Some(kind)
    };
    // A document that makes a parser panic stays, and `read_each` reports it.
    documents.retain(|document| catch_unwind(AssertUnwindSafe(|| is_own(document))).unwrap_or(true));

    if kind == FileKind::Bars {
        let files = documents
            .iter()
            .map(|document| (document.name.as_str(), content(document, source), &source.shape));
        let ambiguous =
            catch_unwind(AssertUnwindSafe(|| ambiguous_files(files, dataset))).unwrap_or_default();
        documents.retain(|document| !ambiguous.contains_key(&document.name));
        errors
            .extend(ambiguous.into_iter().map(|(name, message)| origin(&name).left_out(None, None, message)));
    }
}

/// Whether another source of the same kind and place is meant for this file. If a source for feeds guessed at the rows that its
/// neighbour declares, it could store each item again under another id.
fn is_for_neighbour(
    name: &str,
    bytes: &[u8],
    kind: FileKind,
    source: &InputSource,
    dataset: &Dataset,
) -> bool {
    let is_meant_for = |InputSource { shape, .. }: &InputSource| {
        has_usual_extension(name, kind, shape)
            && match kind {
                FileKind::News if !shape.is_declared() => feeds::is_feed(bytes, shape),
                _ => detect::fits(kind, bytes, shape),
            }
    };
    let all = if kind == FileKind::Bars { &dataset.bars } else { &dataset.news };
    let mut neighbours =
        all.iter().filter(|other| other.location == source.location && other.name != source.name);
    neighbours.any(is_meant_for) && !is_meant_for(source)
}

/// Returns the uncompressed bytes. They are empty if the document cannot be uncompressed, which its reader reports.
fn content<'d>(document: &'d Document, source: &InputSource) -> Cow<'d, [u8]> {
    if document.name.to_lowercase().rsplit('.').next() == Some("gz") {
        unpacked(document.bytes.clone(), source.max_bytes).unwrap_or_default().into()
    } else {
        Cow::Borrowed(&document.bytes)
    }
}

fn ends_in(name: &str, extensions: &[&str]) -> bool {
    let name = name.to_lowercase();
    let uncompressed = name.strip_suffix(".gz").unwrap_or(&name);
    uncompressed.rsplit_once('.').is_some_and(|(_, extension)| extensions.contains(&extension))
}
