//! Carries the explanation of an [`Error::Payload`](super::Error::Payload) inside the job's id.
//!
//! That variant was released with the id as its only field, and the enum is exhaustive. Adding a field or a variant for the
//! explanation would break users' code.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

/// An optional text inside a `JobId` that says why the job is invalid, for `Error::Payload`, which has no other field to hold it.
/// All remarks compare and hash as equal, so that two ids with the same digits stay equal.
#[derive(Clone, Default)]
pub(super) struct Remark(Option<Box<str>>);

impl Remark {
    pub(super) fn of(text: String) -> Self {
        Self(Some(text.into()))
    }

    pub(super) fn text(&self) -> Option<&str> {
        self.0.as_deref()
    }
}

impl PartialEq for Remark {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Remark {}

impl PartialOrd for Remark {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Remark {
    fn cmp(&self, _: &Self) -> Ordering {
        Ordering::Equal
    }
}

impl Hash for Remark {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
