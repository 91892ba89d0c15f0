//! The kinds of event that news can report about a company.

use serde::{Deserialize, Serialize};

/// Stored as text and never parsed back, so a release can read rows with kinds that it does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum EventKind {
    /// Results of a quarter or a year.
    Earnings,
    /// A company's forecast of its own results.
    Guidance,
    /// Companies that merge, or call a merger off.
    Merger,
    /// Analysts' ratings.
    Rating,
    /// Courts, regulators, investigations.
    Legal,
    /// A product that is new, changed, tested, approved or recalled.
    Product,
    /// Dividends, buybacks, splits, stakes, new shares or debt.
    Capital,
    /// Executives and directors who come or go.
    Management,
    /// Jobs, plants, contracts, strikes, outages, export bans.
    Operations,
    /// Bankruptcy, default, delisting, a trading halt.
    Distress,
    /// A mention without an event.
    Other,
}

impl EventKind {
    /// Every kind but [`Self::Other`].
    pub const EVENTS: [Self; 10] = [
        Self::Earnings,
        Self::Guidance,
        Self::Merger,
        Self::Rating,
        Self::Legal,
        Self::Product,
        Self::Capital,
        Self::Management,
        Self::Operations,
        Self::Distress,
    ];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Earnings => "EARNINGS",
            Self::Guidance => "GUIDANCE",
            Self::Merger => "MERGER",
            Self::Rating => "RATING",
            Self::Legal => "LEGAL",
            Self::Product => "PRODUCT",
            Self::Capital => "CAPITAL",
            Self::Management => "MANAGEMENT",
            Self::Operations => "OPERATIONS",
            Self::Distress => "DISTRESS",
            Self::Other => "OTHER",
        }
    }
}
