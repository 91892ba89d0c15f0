//! Chooses which files or objects of a source are read: the newest first, within its limits.
//!
//! If a file that is left out may hold what is needed, the source is reported as incomplete.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::ask::Reply;
use super::sorting::{EXTENSIONS, has_usual_extension, may_have_data};
use crate::config::secrets::Secrets;
use crate::config::{Dataset, InputSource};
use crate::input::error::{InputError, InputErrors, Origin, Severity};
use crate::input::text::end_last_line;

/// The most documents read per source.
const DOCUMENTS_MAX: usize = 1000;
/// A file that has not changed for this long is not being written any more.
const SETTLED: TimeDelta = TimeDelta::minutes(5);
/// The most files of a folder or objects of a prefix that are listed.
pub(super) const LISTED_MAX: usize = 100_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    Bars,
    News,
}

impl FileKind {
    /// Returns the kind as the configuration calls it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Bars => "bars",
            Self::News => "news",
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct WantedFiles {
    pub kind: FileKind,
    /// Files written before this instant may be left out.
    pub since: DateTime<Utc>,
}

/// What a run needs.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'d> {
    pub files: WantedFiles,
    /// Providers are asked for the time from `files.since` until this.
    pub until: DateTime<Utc>,
    /// Providers are asked for its instruments.
    pub dataset: &'d Dataset,
}

/// A file, an object or an HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    pub name: String,
    pub bytes: Vec<u8>,
}

#[derive(Debug, Default)]
pub struct Fetched {
    pub documents: Vec<Document>,
    /// In the order in which they were asked for.
    pub replies: Vec<Reply>,
    /// What was left out, and why.
    pub errors: InputErrors,
    /// Whether something that is needed may be missing, because the source failed, was late or exceeded its
    /// limits.
    pub incomplete: bool,
    /// What kept a provider's response from being whole, if that was a limit.
    pub(crate) limit: Option<Limit>,
    /// How much of `requests_per_minute` was used.
    pub(crate) requests: usize,
    /// The documents are as they arrived, since ids and further pages depend on that. Their readers mask these.
    pub(crate) secrets: Arc<Secrets>,
}

/// If a fetch reaches several, the last in this order counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Limit {
    /// Too many pages or bytes.
    Size,
    Time,
    /// The source's `requests_per_minute`.
    Budget,
    /// The provider's own limit on requests.
    Throttled,
}

impl Fetched {
    pub(super) fn failed(source: &InputSource, error: &FetchError) -> Self {
        let mut fetched = Self::default();
        fetched.fail(source, None, error);
        fetched
    }

    /// Reports that the source failed, or only one `answer` of it.
    pub(super) fn fail(&mut self, source: &InputSource, answer: Option<&String>, error: &FetchError) {
        let of_source = |severity, message| InputError::of_source(severity, &source.name, message);
        let message = tailcar::lambda::telemetry::Chain(error).to_string();
        if let Some(name) = answer {
            if !self.incomplete {
                let message = format!("some requests failed, the first for {name}: {message}");
                self.errors.push(of_source(Severity::SourceFailed, message));
            }
            self.errors.push(InputError { file: answer.cloned(), ..of_source(Severity::LeftOut, message) });
        } else {
            self.errors.push(of_source(Severity::SourceFailed, message));
        }
        self.incomplete = true;
    }
}

/// Why a source, or one answer of it, cannot be read. The next run tries again.
#[derive(Debug, thiserror::Error)]
pub(super) enum FetchError {
    #[error("cannot be read")]
    Unreadable(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("failed to read folder {}", .0.display())]
    Folder(PathBuf, #[source] std::io::Error),
    #[error("took longer than {} s", .0.as_secs())]
    Late(Duration),
    /// The second text is what the answer says, or empty.
    #[error("returned status {0}{1}")]
    Status(u16, String),
    #[error("is larger than {0} bytes")]
    TooLarge(u64),
    #[error("redirects {0}")]
    Redirect(&'static str),
    #[error("{0}")]
    Packed(String),
    #[error("{0}")]
    Encoding(String),
    #[error("has more than {0} pages")]
    Pages(usize),
    #[error("is rate limiting requests, so none will be sent before {}", crate::instant::text(*.0))]
    Paused(DateTime<Utc>),
    #[error("is rate limiting requests (status {0}){1}; see requests_per_minute and interval_minutes")]
    Throttled(u16, String),
    #[error("needs more than its {0} requests per minute; the rest will wait for the next run")]
    Budget(usize),
    #[error("failed to read its key {0}: {1}")]
    Key(String, &'static str),
    #[error("failed to read its secret {0}; to try it without AWS, use env:NAME: {1}")]
    Secret(String, String),
}

impl FetchError {
    pub(super) fn unreadable(error: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self::Unreadable(Box::new(error))
    }

    pub(super) fn limit(&self) -> Option<Limit> {
        match self {
            // Unpacking stops at what is left of `max_bytes`.
            Self::Pages(_) | Self::TooLarge(_) | Self::Packed(_) => Some(Limit::Size),
            Self::Late(_) => Some(Limit::Time),
            Self::Budget(_) => Some(Limit::Budget),
            Self::Paused(_) | Self::Throttled(..) => Some(Limit::Throttled),
            _ => None,
        }
    }

    /// Whether the source's other questions would fail, too.
    pub(super) fn ends_run(&self) -> bool {
        self.is_held_back() || matches!(self, Self::Late(_) | Self::TooLarge(_) | Self::Status(401, _))
    }

    /// Whether a limit on requests, ours or the provider's, was in the way.
    pub(super) fn is_held_back(&self) -> bool {
        matches!(self, Self::Paused(_) | Self::Throttled(..) | Self::Budget(_))
    }
}

pub(super) struct ListedFile<P> {
    /// An object's name without its prefix, or a file's path below the source's folder.
    pub name: String,
    pub size: u64,
    pub written_at: DateTime<Utc>,
    pub place: P,
}

/// The documents of one source, within its limits.
pub(super) struct Intake<'s> {
    source: &'s InputSource,
    wanted: WantedFiles,
    pub fetched: Fetched,
}

impl<'s> Intake<'s> {
    pub(super) fn new(source: &'s InputSource, wanted: WantedFiles) -> Self {
        Self { source, wanted, fetched: Fetched::default() }
    }

    /// Returns those of `files` that are to be read, ordered by place.
    pub(super) fn choose<P: Ord>(&mut self, mut files: Vec<ListedFile<P>>) -> Vec<ListedFile<P>> {
        if files.len() >= LISTED_MAX {
            self.mark_incomplete(format!("contains {LISTED_MAX} or more files; the rest were not listed"));
        }
        self.retain_wanted(&mut files);
        files.sort_by(|a, b| (b.written_at, &b.place).cmp(&(a.written_at, &a.place)));
        // Bars and news may share a folder, and a large file of one kind must not crowd out the other.
        files.sort_by_cached_key(|file| !self.is_expected(&file.name));
        let (mut chosen, mut bytes_left, mut unread) = (Vec::new(), self.source.max_bytes, 0_usize);
        for file in files {
            if chosen.len() < DOCUMENTS_MAX && file.size <= bytes_left {
                bytes_left -= file.size;
                chosen.push(file);
            } else if file.written_at < self.wanted.since {
                unread += 1;
            } else {
                let most = self.source.max_bytes;
                let message = format!(
                    "is {} bytes and was skipped: at most {DOCUMENTS_MAX} files and {most} bytes are read per source",
                    file.size
                );
                self.leave_out(&file.name, message);
            }
        }
        if unread > 0 {
            let message = format!("skipped {unread} files that are too old");
            self.fetched.errors.push(self.source_error(Severity::Noted, message));
        }
        chosen.sort_by(|a, b| a.place.cmp(&b.place));
        chosen
    }

    /// Drops hidden files, and names those whose extension no reader takes.
    fn retain_wanted<P>(&mut self, files: &mut Vec<ListedFile<P>>) {
        files.retain(|file| !file.name.starts_with('.'));
        for file in files.extract_if(.., |file| !may_have_data(&file.name)) {
            let message = format!("ignored; only files ending in .{} are read", EXTENSIONS.join(", ."));
            self.fetched.errors.push(self.origin(&file.name).noted(None, None, message));
        }
    }

    fn is_expected(&self, name: &str) -> bool {
        has_usual_extension(name, self.wanted.kind, &self.source.shape)
    }

    pub(super) fn add(&mut self, mut document: Document, written_at: DateTime<Utc>) {
        if written_at < Utc::now() - SETTLED {
            end_last_line(&mut document.bytes, self.source.shape.encoding);
        }
        self.fetched.documents.push(document);
    }

    /// Reports a file that is left out. If its extension says that it holds what is needed, the source is incomplete.
    pub(super) fn leave_out(&mut self, name: &str, message: String) {
        if !self.is_expected(name) {
            return self.fetched.errors.push(self.origin(name).noted(None, None, message));
        }
        self.fetched.errors.push(self.origin(name).left_out(None, None, message));
        if !self.fetched.incomplete {
            self.mark_incomplete("some of its files were skipped".to_owned());
        }
    }

    fn mark_incomplete(&mut self, message: String) {
        self.fetched.incomplete = true;
        self.fetched.errors.push(self.source_error(Severity::SourceFailed, message));
    }

    fn source_error(&self, severity: Severity, message: String) -> InputError {
        InputError::of_source(severity, &self.source.name, message)
    }

    fn origin(&self, name: &str) -> Origin {
        Origin::new(&self.source.name, name)
    }
}
