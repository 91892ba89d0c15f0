//! The one configuration file. A [`Config`] is checked; its users need not check it again.
//!
//! [`Config::load`] reports every error at once, each with its path in the file. [`location`] finds the text.

pub mod calendar;
mod check;
mod event_kind;
mod extended;
mod ignored;
mod model;
mod pace;
mod phrase;
pub mod request;
pub(crate) mod secrets;
mod section;
mod session;
pub mod shape;
mod source;
mod symbols;
mod triggers;
mod vocabulary;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::path::PathBuf;
use std::time::Duration;

use chrono::{TimeDelta, Utc};
use rust_decimal::Decimal;
use tailcar::zone::Zone;
use tailcar::{Failure, JobType, Limit};

pub(crate) use self::check::s3_address;
pub use self::event_kind::EventKind;
pub use self::extended::ExtendedHours;
pub(crate) use self::extended::configured_name;
pub use self::model::{ModelServer, ModelSettings};
pub use self::phrase::Phrase;
pub use self::request::{Key, Request};
pub use self::session::Session;
pub use self::shape::Shape;
pub(crate) use self::source::preset_shapes;
pub use self::symbols::Symbols;
pub use self::triggers::{TriggerSettings, VolatilitySettings};
pub use self::vocabulary::Vocabulary;
pub use pace::Pace;

pub use crate::input::location; // A released path.

#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// Ordered by name.
    pub datasets: Vec<Dataset>,
    /// Every [`job_types::ALL`](crate::job_types::ALL), with the retry settings of its destination.
    pub job_types: [JobType; 3],
    /// The destinations that have a rate, with their jobs in a minute.
    pub jobs_per_minute: Vec<(&'static str, u32)>,
    pub extraction: Extraction,
    pub vocabulary: Vocabulary,
    /// Without one, rules read the news.
    pub model: Option<ModelSettings>,
    pub notifications: Notifications,
}

/// Who is told of new moves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Notifications {
    /// Where the webhook's URL is.
    pub webhook: Option<Key>,
    /// Only a watch list has one.
    pub has_terminal: bool,
}

/// All errors of a file, each with its path in it; never empty.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the configuration has {} error(s)\n  {}", .0.len(), .0.join("\n  "))]
pub struct ConfigErrors(pub Vec<String>);

#[derive(Debug, thiserror::Error)]
#[error("dataset {0} is not in this function's configuration; a newer one may have it")]
struct UnknownDataset(String);

/// One market: its sessions, its instruments, and its sources of data.
#[derive(Clone, Debug, PartialEq)]
pub struct Dataset {
    /// The name under which windows and bars are stored.
    pub name: String,
    /// Time zone of the market.
    pub zone: Zone,
    pub session: Session,
    /// Ordered by symbol, ignoring case. Symbols are unique.
    pub instruments: Vec<Instrument>,
    /// The instrument that stands for the market. Without one, the median of all does.
    pub benchmark: Option<String>,
    /// A file with more instruments; [`location::load`] adds them.
    pub listing: Option<Listing>,
    /// Where a built-in watch list finds the names that local headlines use, if its bars have only English ones.
    pub names_from: Option<InputSource>,
    /// The smallest moves that get an explanation.
    pub thresholds: Thresholds,
    pub triggers: TriggerSettings,
    /// If two sources have different values for one bar, the later source wins.
    pub bars: Vec<InputSource>,
    /// If two sources have different texts of one item, the earlier source wins.
    pub news: Vec<InputSource>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instrument {
    /// The ticker, as in the bars.
    pub symbol: String,
    /// Names of the company in texts; may be empty.
    pub names: Vec<String>,
    /// It comes from a list of thousands, where many names are also common words: more must speak for it than for
    /// one that somebody chose.
    pub is_listed: bool,
}

/// A file of instruments.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// A path or an S3 address.
    pub place: String,
    pub shape: Shape,
    /// What was left out when it was read.
    pub warnings: Vec<String>,
}

/// The smallest moves that are triggers, as fractions of the price: 0.01 is one per cent. Positive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Thresholds {
    /// Compared with the price thirty minutes ago.
    pub thirty_minutes: Decimal,
    /// Compared with the session's first bar.
    pub session_open: Decimal,
}

/// Where input comes from, and the limits of one fetch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InputSource {
    /// The name used in reports.
    pub name: String,
    pub location: Location,
    /// For a folder: the files of its subfolders are read too.
    pub subfolders: bool,
    pub shape: Shape,
    pub timeout: Duration,
    /// The limit for all documents of one fetch together.
    pub max_bytes: u64,
    /// For news: items are identified by their guid instead of their link.
    pub guid_is_identity: bool,
    /// For news: the provider never changes an item's guid, so another guid under one link is another item.
    pub stable_guids: bool,
    pub pace: Pace,
    /// One for each of its entries that has no effect.
    pub warnings: Vec<String>,
}

impl InputSource {
    /// Whether this source reads a folder or a prefix in S3.
    pub(crate) fn has_files(&self) -> bool {
        !matches!(self.location, Location::Http(_))
    }

    /// How many symbols a request may name; `None` if the source brings what it has, whatever the symbols.
    pub fn batch_size(&self) -> Option<usize> {
        match &self.location {
            Location::Http(request) if request.url.contains("{name}") => Some(1),
            Location::Http(request) if request.url.contains("{symbol}") => Some(request.symbols_per_request),
            _ => None,
        }
    }

    /// The company that all news in a document is about, if the entry `symbol` says so. The response to a request for one
    /// symbol is a `document` of that name.
    pub(crate) fn subject<'s>(&'s self, document: &'s str) -> Option<&'s str> {
        match self.shape.symbols.fixed.as_deref()? {
            "{symbol}" => (self.batch_size() == Some(1)).then_some(document),
            symbol => Some(symbol),
        }
    }

    /// This source as a range or a backfill asks it.
    pub fn for_ranges(&self) -> Cow<'_, Self> {
        match &self.location {
            Location::Http(request @ Request { history_url: Some(url), .. }) => {
                let location = Location::Http(Request { url: url.clone(), ..request.clone() });
                Cow::Owned(Self { location, ..self.clone() })
            }
            _ => Cow::Borrowed(self),
        }
    }

    /// Whether each request begins a minute early, because the first bar of a response has no volume.
    pub fn first_bar_lacks_volume(&self) -> bool {
        matches!(&self.location, Location::Http(request) if request.first_bar_lacks_volume)
    }

    /// Whether a request says from when it wants data.
    pub fn takes_times(&self) -> bool {
        matches!(&self.location, Location::Http(request) if request.url.contains("{from}"))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// The files of one folder.
    Folder(PathBuf),
    /// The objects of one bucket whose keys begin with `prefix`.
    S3 {
        bucket: String,
        /// May be empty.
        prefix: String,
    },
    Http(Request),
}

/// How news is read.
#[derive(Clone, Copy, Debug, PartialEq, Default)]
pub struct Extraction {
    /// Added to each extraction, to simulate a slow extractor.
    pub rehearsal_delay: Duration,
    /// The share of extractions that fail, from 0 to 1, to simulate an unreliable extractor.
    pub rehearsal_failure_ratio: f64,
}

impl Config {
    pub fn dataset(&self, name: &str) -> Option<&Dataset> {
        self.datasets.iter().find(|dataset| dataset.name == name)
    }

    /// Sources read over plain HTTP. Anyone on the network path can change their content, including prices.
    pub fn sources_over_http(&self) -> impl Iterator<Item = &InputSource> {
        let sources = self.datasets.iter().flat_map(|dataset| dataset.bars.iter().chain(&dataset.news));
        sources
            .filter(|source| matches!(&source.location, Location::Http(request) if request.is_plain_http()))
    }

    /// What is valid but probably not meant: an exchange calendar that runs out, and entries that a source ignores.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.datasets.iter().flat_map(|dataset| {
            let of_sources =
                dataset.bars.iter().chain(&dataset.news).flat_map(|source| source.warnings.clone());
            let all = dataset.session.calendar_warning(Utc::now().date_naive()).into_iter().chain(of_sources);
            all.map(|warning| format!("{}: {warning}", dataset.name))
        })
    }

    /// The dataset of a job. If it is unknown, the job waits: each sandbox reads the configuration only once,
    /// and the collector that made the job may have a newer one.
    pub fn dataset_of_job(&self, name: &str) -> Result<&Dataset, Failure> {
        self.dataset(name).ok_or_else(|| Failure::later(None, UnknownDataset(name.to_owned())))
    }

    /// The model, if it chooses the causes.
    pub(crate) fn chooser(&self) -> Option<&ModelSettings> {
        self.model.as_ref().filter(|model| model.chooses_causes)
    }

    /// The rate of `destination`, if it has one.
    pub fn rate(&self, destination: &str) -> Option<Limit> {
        let (_, jobs) = self.jobs_per_minute.iter().find(|(name, _)| *name == destination)?;
        Some(Limit::destination_rate(*jobs, Duration::from_mins(1)))
    }

    /// `job_type` with the attempts, age and back-off of its destination.
    pub fn limits(&self, job_type: JobType) -> JobType {
        self.job_types.into_iter().find(|configured| configured.name == job_type.name).unwrap_or(job_type)
    }
}

impl Dataset {
    /// Makes `symbol` the benchmark, and an instrument if it is none yet, so that its bars and news are collected.
    pub(crate) fn set_benchmark(&mut self, symbol: String) {
        let place = self.instruments.binary_search_by(|known| ignoring_case(&known.symbol, &symbol));
        let place = place.unwrap_or_else(|free| {
            self.instruments.insert(free, Instrument { symbol, names: Vec::new(), is_listed: false });
            free
        });
        self.benchmark = Some(self.instruments[place].symbol.clone());
    }

    /// How long after its start a bar may first be asked for, at the slowest source.
    pub(crate) fn bars_lag(&self) -> TimeDelta {
        self.bars.iter().map(|source| source.pace.delay + source.pace.interval).max().unwrap_or_default()
    }

    /// The configured spelling of `symbol`, ignoring case; `None` if it is not an instrument.
    pub fn symbol(&self, symbol: &str) -> Option<&str> {
        let found = self.instruments.binary_search_by(|instrument| ignoring_case(&instrument.symbol, symbol));
        let known = self.instruments[found.ok()?].symbol.as_str();
        (known == symbol || !has_class_letter(symbol)).then_some(known)
    }
}

/// American tapes mark preferred shares, warrants and rights with one small letter: `BCpC` is not `BCPC`.
fn has_class_letter(symbol: &str) -> bool {
    let mut small = symbol.match_indices(char::is_lowercase);
    symbol.len() > 2 && matches!((small.next(), small.next()), (Some((1.., "p" | "w" | "r")), None))
}

pub(crate) fn ignoring_case(a: &str, b: &str) -> Ordering {
    a.bytes().map(|byte| byte.to_ascii_uppercase()).cmp(b.bytes().map(|byte| byte.to_ascii_uppercase()))
}
