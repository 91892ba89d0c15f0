//! Extended hours: the trading before a session's open and after its close.
//!
//! Their bars are collected as a dataset of their own, such as `us8.extended`. So no statement about a session has to
//! leave them out, and they cannot change its previous close, deviations or gaps. That also holds once the setting is off
//! again, and for a release that does not know them. Their triggers belong to the configured dataset.

use chrono::{DateTime, Utc};
use serde::Serialize;
use utoipa::ToSchema;

use super::Dataset;

/// No configured name has a dot.
const ENDING: &str = ".extended";

/// On which side of its day's session a minute lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema, sqlx::Type)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[sqlx(type_name = "text", rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ExtendedHours {
    BeforeOpen,
    AfterClose,
}

impl ExtendedHours {
    pub fn words(self) -> &'static str {
        match self {
            Self::BeforeOpen => "before the open",
            Self::AfterClose => "after the close",
        }
    }
}

impl Dataset {
    /// The dataset that collects the bars of the extended hours, if those are on. News is collected around the clock
    /// anyway, so it has none.
    pub(crate) fn extended(&self) -> Option<Self> {
        let session = self.session.extended()?;
        Some(Self { name: self.extended_name(), session, news: Vec::new(), ..self.clone() })
    }

    pub(crate) fn extended_name(&self) -> String {
        format!("{}{ENDING}", self.name)
    }

    /// Whether this dataset was made by [`Self::extended`].
    pub(crate) fn is_extended(&self) -> bool {
        self.name.ends_with(ENDING)
    }

    /// The extended hours that hold the window at `start`, if any do.
    pub(crate) fn extended_hours(&self, start: DateTime<Utc>) -> Option<ExtendedHours> {
        self.session.extended_hours_at(start.with_timezone(&self.zone).naive_local())
    }
}

/// The configured dataset to which the windows that are stored under `name` belong.
pub(crate) fn configured_name(name: &str) -> &str {
    name.strip_suffix(ENDING).unwrap_or(name)
}
