//! Finds out whether a document has bars or news, and where its rows are if its source does not say so.
//!
//! It asks the readers themselves whether they find their columns, so there is no second list of names.

use std::borrow::Cow;
use std::sync::LazyLock;

use serde_json::Value;

use super::records::{self, Row, Rows};
use super::sources::FileKind;
use super::text::decode_lossy;
use super::{bars, feeds};
use crate::config::{Dataset, Shape, preset_shapes};

/// Among bars and news, a file of this name lists companies.
pub const COMPANIES: &str = "companies.csv";
/// So many lines of CSV hold its header and some rows.
const HEAD_LINES: usize = 100;
/// So many lists of a JSON object are tried. Each try parses the document again.
const LISTS_MAX: usize = 10;
/// A JSON object may follow a comment or a Markdown fence.
const OBJECT_STARTS: [char; 4] = ['{', '/', '#', '`'];

static BAR_PRESETS: LazyLock<Vec<Shape>> = LazyLock::new(|| preset_shapes("bars"));
static NEWS_PRESETS: LazyLock<Vec<Shape>> = LazyLock::new(|| preset_shapes("news"));

/// Says what the file at `path` has. Its content decides, in the usual shapes or in those of the sources of `dataset`. If that
/// fits both kinds or neither, the nearest folder that is called `bars` or `news` decides.
pub fn kind(path: &str, bytes: &[u8], dataset: &Dataset) -> Option<FileKind> {
    let usual = Shape::default();
    let [has_bars, has_news] =
        [(FileKind::Bars, &dataset.bars), (FileKind::News, &dataset.news)].map(|(kind, sources)| {
            let own = sources.iter().filter(|source| source.has_files() && source.shape != usual);
            own.map(|source| &source.shape).chain([&usual]).any(|shape| fits(kind, bytes, shape))
        });
    let of_folder = path.rsplit('/').skip(1).find_map(|folder| {
        [FileKind::Bars, FileKind::News].into_iter().find(|kind| folder.eq_ignore_ascii_case(kind.name()))
    });
    match (has_bars, has_news) {
        (true, false) => Some(FileKind::Bars),
        (false, true) => Some(FileKind::News),
        _ => of_folder.or(has_bars.then_some(FileKind::Bars)),
    }
}

/// Whether a source with this `shape` finds bars or news in `bytes`.
pub(super) fn fits(kind: FileKind, bytes: &[u8], shape: &Shape) -> bool {
    match kind {
        _ if shape.is_declared() => has_rows(kind, bytes, shape, false),
        FileKind::News if feeds::is_feed(bytes, shape) => true,
        _ => rows(kind, bytes, shape).is_some(),
    }
}

/// Returns the shape in which to read `bytes` as bars.
pub(super) fn shape_of_bars<'s>(bytes: &[u8], shape: &'s Shape) -> Cow<'s, Shape> {
    let detected = (!shape.is_declared()).then(|| rows(FileKind::Bars, bytes, shape));
    detected.flatten().unwrap_or(Cow::Borrowed(shape))
}

/// Completes a `shape` that declares no rows, so that it finds those of `bytes`. They may be a table with the usual names, a saved
/// response of a preset's provider, or the only list with those names in a JSON object.
pub(super) fn rows<'s>(kind: FileKind, bytes: &[u8], shape: &'s Shape) -> Option<Cow<'s, Shape>> {
    let plain = || has_rows(kind, bytes, shape, true).then_some(Cow::Borrowed(shape));
    let text = decode_lossy(bytes, shape.encoding);
    let may_be_object = text.trim_start().starts_with(OBJECT_STARTS);
    let Some(Value::Object(members)) = may_be_object.then(|| records::document_of(&text)).flatten() else {
        return plain();
    };
    let presets = if kind == FileKind::Bars { &BAR_PRESETS } else { &NEWS_PRESETS };
    let mut of_presets = presets.iter().filter(|preset| preset.rows.is_some()).map(|preset| Shape {
        rows: preset.rows.clone(),
        fields: preset.fields.clone(),
        zone: shape.zone.or(preset.zone),
        price_float32: shape.price_float32 || preset.price_float32,
        live_row: shape.live_row || preset.live_row,
        ..shape.clone()
    });
    let finds_rows = |shape: &Shape| has_rows(kind, bytes, shape, true);
    let lists = members.iter().filter(|(_, list)| list[0].is_object()).take(LISTS_MAX).map(|(name, _)| {
        Shape { rows: format!("$[{}][*]", Value::from(name.as_str())).parse().ok(), ..shape.clone() }
    });
    let nested = of_presets.find(finds_rows).or_else(|| {
        // Several such lists may be those of several companies, whose rows must not be mixed.
        let mut fitting = lists.filter(finds_rows);
        fitting.next().filter(|_| fitting.next().is_none())
    });
    // A lone object with a title and a time is more likely a provider's error than a headline.
    nested.map(Cow::Owned).or_else(|| plain().filter(|_| kind == FileKind::Bars))
}

/// Passes the header and the first rows of CSV to `rows`. JSON can only be read whole.
pub(super) fn read_head(bytes: &[u8], shape: &Shape, rows: &mut impl Rows) -> Option<u64> {
    let text = decode_lossy(bytes, shape.encoding);
    let is_json =
        shape.rows.is_some() || text.trim_start().starts_with(|c| c == '[' || OBJECT_STARTS.contains(&c));
    let end =
        text.match_indices('\n').nth(HEAD_LINES).filter(|_| !is_json).map_or(text.len(), |(at, _)| at + 1);
    records::counted(records::read_text(&text[..end], shape, rows))
}

fn has_rows(kind: FileKind, bytes: &[u8], shape: &Shape, is_guess: bool) -> bool {
    let mut probe = Probe { kind, is_guess, width: None, has_row: false };
    let count = read_head(bytes, shape, &mut probe);
    probe.has_row || probe.width.is_some() && count == Some(0)
}

struct Probe {
    kind: FileKind,
    /// Nobody has declared the shape, so more has to speak for it.
    is_guess: bool,
    /// The number of columns, once the reader has accepted their names.
    width: Option<usize>,
    has_row: bool,
}

impl Rows for Probe {
    fn names(&mut self, names: &[&str]) -> Result<(), String> {
        match self.kind {
            FileKind::Bars => bars::check_names(names)?,
            FileKind::News => feeds::check_names(names, self.is_guess)?,
        }
        self.width = Some(names.len());
        Ok(())
    }

    fn row(&mut self, row: Row<'_>) {
        self.has_row |= row.fields.is_ok_and(|fields| self.is_guess || Some(fields.len()) >= self.width);
    }

    fn needs(&self, field: &str) -> bool {
        self.is_guess && !["volume", "symbols", "summary", "content", "updated"].contains(&field)
    }
}

#[cfg(test)]
mod tests {
    use super::FileKind::{Bars, News};
    use crate::config::{Config, location};

    #[test]
    fn content_decides_the_kind_and_the_folder_only_where_it_cannot() {
        let dataset = Config::load(location::BUNDLED).unwrap().datasets.remove(0);
        let bar = r#"{"t": 1522848600, "o": 1, "h": 1, "l": 1, "c": 1}"#;
        let headline = r#"{"title": "Acme falls", "date": "2018-04-04 09:30"}"#;
        for (path, text, expected) in [
            ("news/a.txt", "<DATE>,<TIME>,<OPEN>,<HIGH>,<LOW>,<CLOSE>\n", Some(Bars)),
            ("a.json", &format!(r#"{{"meta": {{"n": 1}}, "values": [{bar}]}}"#), Some(Bars)),
            ("a.json", &format!(r#"{{"bars": {{"A": [{bar}], "B": [{bar}]}}}}"#), Some(Bars)),
            ("a.json", &format!(r#"{{"A": [{bar}], "B": [{bar}]}}"#), None),
            ("a.csv", "Date;Headline\n2018-04-04;Acme falls\n", Some(News)),
            ("a.json", &format!("{headline}\n{headline}"), Some(News)),
            ("a.json", &format!(r#"{{"counts": [{{"n": 1}}], "feed": [{headline}]}}"#), Some(News)),
            ("a.txt", "<rss><channel/></rss>", Some(News)),
            ("a.json", r#"{"title": "Too many requests", "timestamp": 1522848600}"#, None),
            ("a.csv", "ticker,title\nACME,Acme Inc\n", None),
            ("a.csv", "date,o,h,l,c,headline\n", Some(Bars)),
            ("News/2018/a.csv", "date,o,h,l,c,headline\n", Some(News)),
            ("news/a.csv", "일시,제목\n", Some(News)),
        ] {
            assert_eq!(super::kind(path, text.as_bytes(), &dataset), expected, "{path}: {text}");
        }
    }
}
