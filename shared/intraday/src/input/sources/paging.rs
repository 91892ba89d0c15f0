//! Reads a page of a provider's response only as far as needed to know whether another follows.

use serde_json::Value;

use super::intake::FileKind;
use super::request::Request;
use crate::input::records::{self, Shape};
use crate::input::{bars, feeds};

#[derive(Clone, Copy)]
pub(super) struct Paging<'p> {
    pub request: &'p Request,
    pub shape: &'p Shape,
    pub kind: FileKind,
}

impl Paging<'_> {
    /// Whether pages are counted from 1, so that only a request beyond the last finds the end.
    pub(super) fn is_numbered(self) -> bool {
        self.request.next_page.is_none() && self.request.url.contains("{page}")
    }

    /// The number, token or address of the page after `page`, which has this `number`; `None` after the last.
    pub(super) fn after(self, page: &[u8], number: usize) -> Option<String> {
        if self.is_numbered() {
            return self.has_rows(page).then(|| (number + 1).to_string());
        }
        match self.request.next_page.as_ref()?.query(&records::document(page, self.shape)?).first()? {
            Value::String(text) if !text.is_empty() => Some(text.clone()),
            Value::Number(number) => Some(number.to_string()),
            _ => None,
        }
    }

    /// A page that cannot be read is not empty: its reader has to report it.
    pub(super) fn is_empty(self, page: &[u8]) -> bool {
        (self.is_numbered() && page.trim_ascii().is_empty()) || self.count(page) == Some(0)
    }

    fn has_rows(self, page: &[u8]) -> bool {
        match (self.count(page), &self.shape.rows) {
            (Some(count), _) => count > 0,
            // Unusable rows may be followed by good ones, but an error page by nothing.
            (None, Some(rows)) => {
                records::document(page, self.shape).is_some_and(|document| !rows.query(&document).is_empty())
            }
            (None, None) => false,
        }
    }

    fn count(self, page: &[u8]) -> Option<u64> {
        match self.kind {
            FileKind::Bars => bars::count(page, self.shape),
            FileKind::News => feeds::count(page, self.shape),
        }
    }
}
