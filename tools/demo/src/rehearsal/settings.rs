//! What you have said about your files: the names of your companies, and the formats that cannot be detected.

use std::path::{Path, PathBuf};

use chrono::DateTime;
use intraday::config::location::BUNDLED;
use intraday::config::{Config, Dataset, InputSource, Instrument};
use intraday::input::detect::COMPANIES;
use intraday::input::listing;
use intraday::input::sources::FileKind;
use intraday::input::text::{decode, unpacked};
use tailcar::zone::Zone;
use toml::{Table, Value};

use super::configuration;
use super::expected::any_dataset;
use super::files::Error;
use crate::state::PREFIX;

/// The most that any source may have.
pub const BYTES_MAX: u32 = 256 * 1024 * 1024;
const KINDS: [FileKind; 2] = [FileKind::Bars, FileKind::News];

/// A source of the demo's configuration, which reads copies of the files that have one format.
#[derive(Clone, Debug)]
pub struct Source {
    pub kind: FileKind,
    pub folder: PathBuf,
    pub entries: Table,
    /// The folder of your files for which you gave this format. Elsewhere it is tried only after the usual one.
    meant_for: Option<PathBuf>,
}

impl Source {
    /// Returns the sources for the usual formats, which read `bars` and `news` below `copies`.
    pub fn plain(copies: &Path) -> [Self; 2] {
        KINDS.map(|kind| Self::new(kind, kind.name(), copies, Table::new()))
    }

    fn new(kind: FileKind, name: &str, copies: &Path, mut entries: Table) -> Self {
        let folder = copies.join(name);
        let meant_for = entries.get("folder").and_then(|own| Path::new(own.as_str()?).canonicalize().ok());
        // Saved files are neither late nor stale.
        entries.retain(|key, _| !["s3", "delay_minutes", "interval_minutes"].contains(&key));
        let own: [(&str, Value); 5] = [
            ("name", name.into()),
            ("folder", folder.to_string_lossy().as_ref().into()),
            ("subfolders", true.into()),
            ("stale_after_minutes", 0.into()),
            ("max_bytes", BYTES_MAX.into()),
        ];
        entries.extend(own.map(|(key, value)| (key.to_owned(), value)));
        Self { kind, folder, entries, meant_for }
    }
}

pub struct Settings {
    pub sources: Vec<Source>,
    /// The rows that were skipped in lists of companies.
    pub warnings: Vec<String>,
    /// It trades at any time, and has all known companies and the checked `sources`.
    pub dataset: Dataset,
}

impl Settings {
    /// Reads `given`, and the list of companies in `data`. The sources will read the folders below `copies`.
    pub fn read(data: &Path, given: Option<&Path>, copies: &Path, zone: Zone) -> Result<Self, Error> {
        let (mut sources, mut instruments) = (Source::plain(copies).to_vec(), Vec::new());
        let mut warnings = Vec::new();
        let listed = Some(data.join(COMPANIES)).filter(|file| file.is_file());
        for file in given.into_iter().chain(listed.as_deref()) {
            let invalid = |why: String| Error::Settings(file.to_owned(), why);
            let bytes = std::fs::read(file).map_err(|error| invalid(error.to_string()))?;
            if file.extension().is_some_and(|extension| extension == "toml") {
                let text =
                    String::from_utf8(bytes).map_err(|_| invalid("it is not valid UTF-8".to_owned()))?;
                instruments.extend(configured_companies(&text).map_err(invalid)?);
                for ((kind, entries), number) in formats(&text, data).into_iter().zip(2..) {
                    sources.push(Source::new(kind, &format!("{}-{number}", kind.name()), copies, entries));
                }
            } else {
                let mut dataset = any_dataset(zone);
                let bytes = unpacked(bytes, BYTES_MAX.into()).map_err(invalid)?;
                // The demo has no place for the `encoding` of this file.
                decode(&bytes, None)
                    .map_err(|_| invalid("it is not valid UTF-8; save it as UTF-8".to_owned()))?;
                listing::add(&mut dataset, bytes).map_err(invalid)?;
                warnings.extend(
                    dataset
                        .listing
                        .into_iter()
                        .flat_map(|listing| listing.warnings)
                        .map(|warning| format!("{}: {warning}", file.display())),
                );
                instruments.extend(dataset.instruments);
            }
        }
        instruments.extend(configured_companies(BUNDLED).expect("the bundled configuration is valid"));
        instruments.sort_by_cached_key(|one| (one.symbol.to_ascii_uppercase(), one.names.is_empty()));
        instruments.dedup_by(|later, first| later.symbol.eq_ignore_ascii_case(&first.symbol));

        // The demo prints its zone once, so no file needs a remark that it was assumed.
        for source in sources.iter_mut().filter(|source| source.kind == FileKind::News) {
            source.entries.entry("zone").or_insert(zone.name().into());
        }
        let Dataset { bars, news, .. } =
            checked(&sources, zone).map_err(|why| Error::Settings(given.unwrap_or(data).to_owned(), why))?;
        Ok(Self { sources, warnings, dataset: Dataset { instruments, bars, news, ..any_dataset(zone) } })
    }

    /// Returns the sources that may read `file`, in the order in which to try them.
    pub fn sources_for(&self, kind: FileKind, file: &Path) -> Vec<(&Source, &InputSource)> {
        let checked = if kind == FileKind::Bars { &self.dataset.bars } else { &self.dataset.news };
        let mut sources: Vec<_> =
            self.sources.iter().filter(|source| source.kind == kind).zip(checked).collect();
        sources.sort_by_key(|(source, _)| {
            !source.meant_for.as_ref().is_some_and(|folder| file.starts_with(folder))
        });
        sources
    }
}

/// Whether a file has nothing but the tables `[bars]` and `[news]`, in place of a whole configuration.
fn has_only_formats(file: &Table) -> bool {
    file.iter().all(|(key, value)| value.is_table() && KINDS.iter().any(|kind| kind.name() == key))
}

fn configured_companies(text: &str) -> Result<Vec<Instrument>, String> {
    if text.parse().is_ok_and(|file| has_only_formats(&file)) {
        return Ok(Vec::new());
    }
    let datasets = Config::load(text).map_err(|error| error.to_string())?.datasets;
    Ok(datasets.into_iter().flat_map(|dataset| dataset.instruments).collect())
}

/// Returns the tables `[bars]` and `[news]` as sources for all of `data`, or the sources of a configuration that read files.
fn formats(text: &str, data: &Path) -> Vec<(FileKind, Table)> {
    let (file, mut formats) = (text.parse::<Table>().unwrap_or_default(), Vec::new());
    for kind in KINDS {
        if let Some(mut entries) = file.get(kind.name()).and_then(Value::as_table).cloned() {
            entries.insert("folder".to_owned(), data.to_string_lossy().as_ref().into());
            formats.push((kind, entries));
        }
        let datasets = file.get("datasets").and_then(Value::as_table).into_iter().flat_map(Table::values);
        let sources =
            datasets.filter_map(|dataset| dataset.get("sources")?.get(kind.name())?.as_array()).flatten();
        let of_files = sources
            .filter_map(Value::as_table)
            .filter(|source| source.contains_key("folder") || source.contains_key("s3"));
        formats.extend(of_files.map(|source| (kind, source.clone())));
    }
    formats
}

/// Has the collector's own reader check `sources`, in a dataset whose session and company do not matter.
fn checked(sources: &[Source], zone: Zone) -> Result<Dataset, String> {
    let text = configuration::render(
        PREFIX,
        zone,
        &[DateTime::UNIX_EPOCH],
        sources,
        &[("A".to_owned(), Vec::new())],
    );
    let loaded = Config::load(&text).map(|mut config| config.datasets.remove(0));
    loaded.map_err(|errors| errors.to_string().replace(&format!("datasets.{PREFIX}.sources."), ""))
}
