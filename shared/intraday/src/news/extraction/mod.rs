//! Extraction: finds what a news item says about which symbol.
//!
//! [`rules::RulesExtractor`] reads an item's [`segments`] and always finds the same in the same text. If the
//! configuration names a [`model`](crate::model), that reads them too, and [`reading`] checks its answer. For tests,
//! [`rehearsal`] can make extraction slow and unreliable.

use rust_decimal::Decimal;
use serde::Serialize;

mod kinds;
mod labelled;
pub mod reading;
pub mod rehearsal;
pub mod rules;
pub mod score;
pub mod segments;
mod symbols;
mod words;

pub use crate::config::EventKind;

/// What one segment says about one symbol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// Which segment, counted from 0.
    pub segment: usize,
    pub symbol: String,
    pub kind: EventKind,
    /// How sure the extractor is, from 0 to 1.
    pub confidence: Decimal,
    /// The words that the finding is based on.
    pub matched: String,
    /// [`rules::READER`], or the id of a model.
    pub read_by: String,
}

/// A company that an item may be about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Candidate {
    pub symbol: String,
    /// What the text calls it.
    pub name: String,
}
