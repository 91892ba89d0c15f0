//! Fetches sources in parallel: folders, S3 prefixes and web addresses.
//!
//! A source that fails or is late affects no other. Its configuration limits the time and size of a fetch; if
//! something may be missing, the source is marked as incomplete. Data formats are left to the readers.

mod ask;
mod batches;
mod folder;
mod http;
mod intake;
mod kept;
mod key;
mod paging;
mod pauses;
mod public;
pub mod request;
mod s3;
mod sorting;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use futures::future::join_all;

use crate::config::{Dataset, InputSource, Location};
use crate::input::error::{InputErrors, Origin};
use crate::input::records::text::unpacked;
pub use ask::{Ask, Outcome, Reply};
pub use folder::files_below;
use intake::FetchError;
pub(crate) use intake::Limit;
pub use intake::{Document, Fetched, FileKind, Wanted, WantedFiles};
use kept::Kept;
pub(crate) use key::secret;
pub(crate) use pauses::retry_after;
pub use sorting::may_have_data;

/// Create it once per process: it keeps documents until they change, and remembers which hosts asked for a pause.
pub struct Fetcher {
    s3: aws_sdk_s3::Client,
    objects: Kept,
    http: http::Http,
}

impl Fetcher {
    /// Fails if this machine has no usable TLS root certificates.
    pub fn new(s3: aws_sdk_s3::Client) -> Result<Self, reqwest::Error> {
        Ok(Self { s3, objects: Kept::default(), http: http::Http::new()? })
    }

    /// Fetches all `sources` at once and returns the results in their order.
    ///
    /// Each fetch may take its source's own timeout, but at most `most`, the time the caller has left.
    pub async fn fetch_all(
        &self,
        sources: &[InputSource],
        wanted: Wanted<'_>,
        most: Duration,
    ) -> Vec<Fetched> {
        join_all(sources.iter().map(|source| self.fetch(source, wanted, most))).await
    }

    pub async fn fetch(&self, source: &InputSource, wanted: Wanted<'_>, most: Duration) -> Fetched {
        let instruments: Vec<usize> = (0..wanted.dataset.instruments.len()).collect();
        let asks = Ask::in_batches(source, &instruments, wanted.files.since..wanted.until);
        self.ask(source, wanted.dataset, wanted.files, asks, most).await
    }

    /// Sends `asks` in their order, as far as the limits of `source` allow. A folder or prefix takes one, and answers it
    /// with its `files`.
    pub async fn ask(
        &self,
        source: &InputSource,
        dataset: &Dataset,
        files: WantedFiles,
        asks: Vec<Ask>,
        most: Duration,
    ) -> Fetched {
        let Some(ask) = asks.first().cloned() else { return Fetched::default() };
        let timeout = most.min(source.timeout);
        let fetched = match &source.location {
            // Applies the timeout itself, to keep the answers that arrived in time.
            Location::Http(request) => {
                let asks =
                    asks.iter().flat_map(|ask| request::spans(request, ask, dataset, files.kind)).collect();
                return self.http.fetch(request, source, dataset, files.kind, asks, timeout).await;
            }
            Location::Folder(path) => tokio::time::timeout(timeout, folder::fetch(path, source, files)).await,
            Location::S3 { bucket, prefix } => {
                let fetch = s3::fetch(&self.s3, &self.objects, bucket, prefix, source, files);
                tokio::time::timeout(timeout, fetch).await
            }
        };
        let mut fetched = fetched
            .unwrap_or(Err(FetchError::Late(timeout)))
            .unwrap_or_else(|error| Fetched::failed(source, &error));
        sorting::retain_own(&mut fetched, files.kind, source, dataset);
        let outcome = if fetched.incomplete { Outcome::Failed } else { Outcome::Answered };
        fetched.replies.push(Reply { ask, outcome, documents: fetched.documents.len() });
        fetched
    }
}

/// Calls `read` with each document that was `fetched` from `source`, and frees it before the next one. Returns
/// whether the source is complete.
///
/// A document that makes its parser panic is reported, and the others are still read.
pub fn read_each(
    source: &InputSource,
    fetched: Fetched,
    errors: &mut InputErrors,
    mut read: impl FnMut(&Document, &Origin),
) -> bool {
    let mut is_complete = !fetched.incomplete;
    errors.append(fetched.errors);
    for mut document in fetched.documents {
        let origin = Origin { secrets: fetched.secrets.clone(), ..Origin::new(&source.name, &document.name) };
        document.bytes = match unpacked(document.bytes, source.max_bytes) {
            Ok(bytes) => bytes,
            Err(message) => {
                is_complete = false;
                errors.push(origin.left_out(None, None, message));
                continue;
            }
        };
        if catch_unwind(AssertUnwindSafe(|| read(&document, &origin))).is_err() {
            is_complete = false;
            let message = "caused a parser panic, which is a bug: please report it with this file";
            errors.push(origin.left_out(None, None, message));
        }
    }
    is_complete
}

#[cfg(test)]
mod tests;
