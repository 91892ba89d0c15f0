//! Gives a filing at EDGAR a headline. Its title is only the name of its form, and its summary lists what it reports.

use super::text;

/// Nearly every report has this item, which only lists its attachments.
const EXHIBITS: &str = "9.01";

/// `title` with the subjects of the lines of `summary` that read like `Item 1.03: Bankruptcy or Receivership`. `None`
/// without such a line.
pub(super) fn headline(title: &str, summary: &str) -> Option<String> {
    let summary = text::plain(summary);
    let subjects: Vec<&str> = summary.lines().filter_map(subject).collect();
    let joined = format!("{title}: {}", subjects.join("; "));
    text::headline(&super::entry::escaped(&joined), "").filter(|_| !subjects.is_empty())
}

fn subject(line: &str) -> Option<&str> {
    let (number, subject) = line.strip_prefix("Item ")?.split_once(": ")?;
    let is_number = matches!(number.as_bytes(), [b'1'..=b'9', b'.', b'0'..=b'9', b'0'..=b'9']);
    (is_number && number != EXHIBITS).then_some(subject)
}
