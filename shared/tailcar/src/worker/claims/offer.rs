//! What some jobs need before a worker may claim them, and what the worker *offers* in each statement that claims.
//!
//! The SQL function `tailcar_worker_needs` decides what a job needs, and says why.

use std::sync::Arc;

use serde::Serialize;

use crate::job::words::words;

words! {
    /// One thing that a job may need.
    Need {
        /// Its lease has ended, so the worker must have been in contact with the database for a while.
        Takeover = "takeover",
        /// It may kill its process, so it runs beside no other suspect and no last attempt.
        Suspect = "suspect",
        /// It has crashed even as a suspect.
        Culprit = "culprit",
        /// No suspect may be running.
        LastAttempt = "last_attempt",
        /// A permit to use a connection.
        Connection = "connection",
        /// Its type is not declared for its destination.
        Handler = "handler",
        /// Memory for a large payload.
        Memory = "memory",
        /// A child process to itself.
        Process = "process",
    }
}

/// A set of [`Need`]s, as the database writes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Needs(pub(in crate::worker) String);

impl Needs {
    pub(in crate::worker) fn has(&self, need: Need) -> bool {
        self.words().any(|word| word == need.as_str())
    }

    pub(in crate::worker) fn includes(&self, other: &Self) -> bool {
        other.words().all(|word| self.words().any(|own| own == word))
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        self.0.split_whitespace()
    }
}

impl FromIterator<Need> for Needs {
    fn from_iter<I: IntoIterator<Item = Need>>(needs: I) -> Self {
        Self(needs.into_iter().map(Need::as_str).collect::<Vec<_>>().join(" "))
    }
}

/// The argument `offer` of the SQL functions with which a worker claims. `tailcar_claim_offered` describes its fields.
#[derive(Clone, Default, Serialize)]
pub struct Offer {
    pub granted: Needs,
    pub skipped: Vec<Needs>,
    pub grace: f64,
    #[serde(flatten, serialize_with = "serialize_terms")]
    pub(in crate::worker) terms: Arc<Terms>,
}

/// The part of an offer that never changes.
#[derive(Default, Serialize)]
pub(in crate::worker) struct Terms {
    pub job_types: Vec<&'static str>,
    pub transaction_types: Vec<&'static str>,
    pub solo_types: Vec<&'static str>,
}

impl Offer {
    pub(in crate::worker) fn json(&self) -> sqlx::Result<String> {
        serde_json::to_string(self).map_err(|error| sqlx::Error::Encode(error.into()))
    }
}

fn serialize_terms<S: serde::Serializer>(terms: &Arc<Terms>, serializer: S) -> Result<S::Ok, S::Error> {
    terms.as_ref().serialize(serializer)
}
