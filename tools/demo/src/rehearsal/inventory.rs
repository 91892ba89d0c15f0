//! Reads each of your files as the collector does, and says what it was taken for.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use chrono::{DateTime, TimeDelta, Utc};
use intraday::config::{Dataset, InputSource};
use intraday::input::bars::{self, Bars, FoundBars};
use intraday::input::detect::{self, COMPANIES};
use intraday::input::error::{InputError, Origin, Severity};
use intraday::input::feeds::{self, FeedItem};
use intraday::input::printable::printable;
use intraday::input::sources::{FileKind, files_below, may_have_data};
use intraday::input::text::{decode, end_last_line, unpacked};
use intraday::pages::text::counted;
use tailcar::zone::Zone;

use super::settings::{BYTES_MAX, Settings, Source};

/// Beyond so many files, only those with a problem are listed.
const FILES_SHOWN: usize = 40;
const PROBLEMS_SHOWN: usize = 3;
const SYMBOLS_SHOWN: usize = 8;
const REMEDY: &str = "Entries such as `fields` or `time` go under [bars] or [news] in a TOML file, which CONFIG= names. \
                      Companies go into companies.csv (symbol,name). tools/demo/README.md has examples.";

pub struct Inventory<'s> {
    files: Vec<File<'s>>,
    zone: Zone,
}

#[derive(Default)]
struct File<'s> {
    /// The path below your folder.
    name: String,
    bytes: Vec<u8>,
    source: Option<&'s Source>,
    content: Content,
}

#[derive(Default)]
struct Content {
    bars: Bars,
    items: Vec<FeedItem>,
    problems: Vec<String>,
    states_zone: bool,
    /// It has headlines that were refused, or most of its bars were.
    is_refused: bool,
}

impl<'s> Inventory<'s> {
    /// Reads the files below `data`, or `data` itself if it is a file.
    pub fn read(data: &Path, settings: &'s Settings) -> io::Result<Self> {
        let (folder, names) = match data.parent().zip(data.file_name()).filter(|_| data.is_file()) {
            Some((folder, name)) => (folder, vec![name.to_string_lossy().into_owned()]),
            None => (data, files_below(data)?),
        };
        let files = names.into_iter().map(|name| File::read(&folder.join(&name), name, settings));
        let mut inventory = Self { files: files.collect(), zone: settings.dataset.zone };
        inventory.leave_out_ambiguous(data, settings);
        Ok(inventory)
    }

    fn leave_out_ambiguous(&mut self, data: &Path, settings: &Settings) {
        let mut files = Vec::new();
        for (source, checked) in settings.sources_for(FileKind::Bars, data) {
            let own = self.files.iter().filter(|file| file.belongs_to(source));
            files.extend(own.map(|file| (file.name.as_str(), &file.bytes, &checked.shape)));
        }
        let mut messages = bars::ambiguous_files(files, &settings.dataset);
        for file in &mut self.files {
            if let Some(message) = messages.remove(&file.name) {
                (file.source, file.content) = (None, Content::unusable(message));
            }
        }
    }

    /// Returns the bars of all files. As in the collector, a later source or file replaces a bar, which becomes a remark on it.
    pub fn merge_bars(&mut self, sources: &[Source]) -> Bars {
        let mut all = FoundBars::default();
        self.files.sort_by(|one, other| Path::new(&one.name).cmp(Path::new(&other.name)));
        for source in sources {
            for File { content, .. } in self.files.iter_mut().filter(|file| file.belongs_to(source)) {
                all.add(
                    FoundBars { bars: content.bars.clone(), ..FoundBars::default() },
                    &Origin::new("", ""),
                );
                content.problems.extend(std::mem::take(&mut all.errors).kept.into_iter().map(problem));
            }
        }
        all.bars
    }

    /// Fills the folder of `source` with its news, or with its files that have bars from `since` on.
    ///
    /// The collector reads copies. One unusable file would fail its source at every minute, and a fresh one without a last line end
    /// would pass for unfinished.
    pub fn copy(&self, source: &Source, since: DateTime<Utc>) -> io::Result<()> {
        super::empty(&source.folder)?;
        let is_needed =
            |file: &&File| source.kind == FileKind::News || file.content.bars.range(since..).next().is_some();
        for file in self.files.iter().filter(|file| file.belongs_to(source)).filter(is_needed) {
            let copy = source.folder.join(&file.name);
            std::fs::create_dir_all(copy.parent().unwrap_or(&source.folder))?;
            std::fs::write(copy, &file.bytes)?;
        }
        Ok(())
    }

    /// Whether the times of all files of bars have the offset of the zone.
    pub fn states_zone(&self) -> bool {
        self.files.iter().all(|file| file.content.bars.is_empty() || file.content.states_zone)
    }

    pub fn has_refused(&self) -> bool {
        self.files.iter().any(|file| file.content.is_refused)
    }

    pub fn uses(&self, source: &Source) -> bool {
        self.files.iter().any(|file| file.belongs_to(source))
    }

    /// Returns every problem with the name of its file.
    pub fn problems(&self) -> Vec<(String, String)> {
        let of_file = |file: &File| {
            file.content
                .problems
                .iter()
                .map(|problem| (printable(&file.name), problem.clone()))
                .collect::<Vec<_>>()
        };
        self.files.iter().flat_map(of_file).collect()
    }

    /// Returns a line for each file, with its first problems below it.
    pub fn lines(&self) -> Vec<String> {
        let (mut lines, mut unlisted) = (Vec::new(), 0_usize);
        for (number, file) in self.files.iter().enumerate() {
            let problems = &file.content.problems;
            if number >= FILES_SHOWN && problems.is_empty() {
                unlisted += 1;
                continue;
            }
            lines.push(printable(&format!("  {}: {}", file.name, file.summary(self.zone))));
            lines.extend(problems.iter().take(PROBLEMS_SHOWN).map(|problem| format!("      {problem}")));
            lines.extend((problems.len() > PROBLEMS_SHOWN).then(|| "      and more".to_owned()));
        }
        lines
            .extend((unlisted > 0).then(|| format!("  and {} without a problem", counted(unlisted, "file"))));
        let has_problems = self.files.iter().any(|file| !file.content.problems.is_empty());
        lines.extend(has_problems.then(|| REMEDY.to_owned()));
        lines
    }
}

impl<'s> File<'s> {
    fn read(path: &Path, name: String, settings: &'s Settings) -> Self {
        if name == COMPANIES || !may_have_data(&name) {
            return Self { name, ..Self::default() };
        }
        let read = std::fs::read(path).map_err(|error| format!("cannot be read: {error}"));
        let mut bytes = match read.and_then(|bytes| unpacked(bytes, BYTES_MAX.into())) {
            Ok(bytes) => bytes,
            Err(message) => return Self { name, content: Content::unusable(message), ..Self::default() },
        };
        end_last_line(&mut bytes, None);
        let read_as = |kind| {
            let sources = settings.sources_for(kind, path).into_iter();
            let tried = sources.map(|(source, checked)| {
                (source, Content::read(kind, &name, &bytes, checked, &settings.dataset))
            });
            tried
                .min_by_key(|(_, content)| (content.span().is_none(), content.is_empty(), content.is_refused))
                .expect("each kind has a plain source")
        };
        let Some(kind) = detect::kind(&name, &bytes, &settings.dataset) else {
            let why_not =
                |kind: FileKind| Some(format!("as {}: {}", kind.name(), read_as(kind).1.problems.first()?));
            let problems = [FileKind::Bars, FileKind::News].into_iter().filter_map(why_not).collect();
            // Malformed text may be anything.
            let is_refused = read_as(FileKind::News).1.is_refused && decode(&bytes, None).is_err();
            return Self {
                name,
                content: Content { problems, is_refused, ..Content::default() },
                ..Self::default()
            };
        };
        let (source, content) = read_as(kind);
        Self { name, bytes, source: (!content.is_empty()).then_some(source), content }
    }

    fn belongs_to(&self, source: &Source) -> bool {
        self.source.is_some_and(|own| own.folder == source.folder)
    }

    fn summary(&self, zone: Zone) -> String {
        let Content { bars, items, .. } = &self.content;
        let span = self.content.span().map(|span| span.map(|at| at.with_timezone(&zone).format("%F %R")));
        let span = span.map_or_default(|[first, last]| format!(", {first} to {last}"));
        match self.source.map(|source| source.kind) {
            Some(FileKind::Bars) => {
                let closes: BTreeMap<_, _> =
                    bars.values().flatten().map(|(symbol, bar)| (symbol, bar.close)).collect();
                let symbols =
                    closes.iter().map(|(symbol, close)| format!("{symbol} (last {})", close.normalize()));
                format!("{} of {}{span}", counted(bars.values().flatten().count(), "bar"), listed(symbols))
            }
            Some(FileKind::News) => {
                let tags: BTreeSet<_> = items.iter().flat_map(|item| item.symbols.clone()).collect();
                let tags = if tags.is_empty() {
                    String::new()
                } else {
                    format!(" tagged {}", listed(tags.into_iter()))
                };
                format!("{}{tags}{span}", counted(items.len(), "headline"))
            }
            None if self.name == COMPANIES => "names of companies".to_owned(),
            None if may_have_data(&self.name) => "NOT USED".to_owned(),
            None => "ignored, since it is no CSV, JSON or feed".to_owned(),
        }
    }
}

impl Content {
    fn read(kind: FileKind, name: &str, bytes: &[u8], source: &InputSource, dataset: &Dataset) -> Self {
        let origin = Origin::new(&source.name, name);
        if kind == FileKind::News {
            let feed = feeds::read(bytes, &origin, source, dataset);
            return Self {
                items: feed.items,
                is_refused: feed.is_refused,
                problems: feed.errors.kept.into_iter().map(problem).collect(),
                ..Self::default()
            };
        }
        // The collector closes no window before it has ended.
        let newest = Utc::now() - TimeDelta::minutes(1);
        let FoundBars { bars, mut errors, states_zone, rejected, .. } =
            bars::parse(bytes, &origin, dataset, &source.shape, |start| start < newest);
        // A symbol that nobody has listed is no problem here, since the instruments are derived from the bars.
        errors.kept.retain(|error| {
            error.severity != Severity::Noted || !error.field.iter().any(|field| field.ends_with("symbol"))
        });
        Self {
            is_refused: rejected.iter().flatten().filter(|at| !bars.contains_key(at)).count() > bars.len(),
            bars,
            states_zone,
            problems: errors.kept.into_iter().map(problem).collect(),
            ..Self::default()
        }
    }

    fn unusable(why: String) -> Self {
        Self { problems: vec![why], ..Self::default() }
    }

    fn is_empty(&self) -> bool {
        self.bars.is_empty() && self.items.is_empty()
    }

    /// Returns the first and the last time, if any row has one.
    fn span(&self) -> Option<[DateTime<Utc>; 2]> {
        let times = self.bars.keys().copied().chain(self.items.iter().filter_map(|item| item.published_at));
        Some([times.clone().min()?, times.max()?])
    }
}

/// Words an error without its source and file, below whose name it is printed.
fn problem(error: InputError) -> String {
    let text = InputError { source: String::new(), file: None, ..error }.to_string();
    text.trim_start_matches([',', ':', ' ']).to_owned()
}

fn listed(symbols: impl ExactSizeIterator<Item = String>) -> String {
    let more = symbols.len().saturating_sub(SYMBOLS_SHOWN);
    let shown = symbols.take(SYMBOLS_SHOWN).collect::<Vec<_>>().join(", ");
    if more == 0 { shown } else { format!("{shown} and {more} more") }
}
