//! News in other shapes than a feed: rows with the usual names, or with those that their source declares.

use super::entry::{FeedEntries, FeedEntry};
use crate::input::error::quoted;
use crate::input::records::{self, Names, Row, Rows, Shape};

/// The most telling first. The last two may also be the time of a download.
const PUBLISHED: [&str; 7] =
    ["published", "publishedat", "publisheddate", "datepublished", "pubdate", "datetime", "timestamp"];
/// These count only in rows that no source has declared. Declared rows may be stored already, and an item's id can depend on its date.
const PUBLISHED_RARELY: [&str; 8] = [
    "timepublished",
    "publishedutc",
    "publishdate",
    "publishtime",
    "publishedtime",
    "publicationdate",
    "providerpublishtime",
    "createdat",
];

/// The error says why `text` has no items, or no more.
pub(super) fn entries(text: &str, shape: &Shape, is_guess: bool) -> (FeedEntries, Result<(), String>) {
    let mut items = Items { is_guess, ..Items::default() };
    let read = records::read_text(text, shape, &mut items);
    let is_refused = !items.names.is_empty() && records::counted(read.clone()).is_none();
    (FeedEntries { are_rows: true, is_refused, ..items.entries }, read.map(drop))
}

/// Fails with what `names` lack to be the columns of news.
pub fn check_names(names: &[&str], is_guess: bool) -> Result<(), String> {
    Items { is_guess, ..Items::default() }.names(names)
}

pub(super) fn count(bytes: &[u8], shape: &Shape) -> Option<u64> {
    records::count(bytes, shape, &mut Items::default())
}

#[derive(Default)]
struct Items {
    /// No source has declared that these rows are news. They then need a date or a link, which a list of companies lacks.
    is_guess: bool,
    names: Vec<String>,
    /// The column of the publication time, or those of its date and its time of day.
    published: Vec<usize>,
    /// The same for another date, if the names do not say which is that of the publication, with the name of its column.
    other_date: Option<(String, Vec<usize>)>,
    entries: FeedEntries,
}

fn joined(columns: &[usize], fields: &[&str]) -> Option<String> {
    let parts: Vec<&str> = columns.iter().filter_map(|at| fields.get(*at).copied()).collect();
    Some(parts.join(" ")).filter(|text| !text.trim().is_empty())
}

impl Rows for Items {
    fn names(&mut self, names: &[&str]) -> Result<(), String> {
        self.names = names.iter().map(|name| name.trim().to_lowercase()).collect();
        let plain = Names::new(names);
        let whole = |known: &[&str]| {
            known.iter().filter_map(|name| Some(vec![plain.find(&[name])?])).collect::<Vec<_>>()
        };
        let in_parts: Vec<_> = plain.find(&["date"]).into_iter().chain(plain.find(&["time"])).collect();
        let mut dates = whole(&PUBLISHED);
        dates.extend(Some(in_parts).filter(|columns| !columns.is_empty()));
        if self.is_guess || !dates.is_empty() {
            dates.extend(whole(&PUBLISHED_RARELY));
        }
        let is_settled = plain.find(&PUBLISHED[..PUBLISHED.len() - 2]).is_some();
        let mut dates = dates.into_iter();
        self.published = dates.next().unwrap_or_default();
        self.entries.are_in_utc = self.published.iter().any(|at| self.names[*at].contains("utc"));
        self.other_date =
            dates.next().filter(|_| !is_settled).map(|columns| (names[columns[0]].to_owned(), columns));
        let has = |known: &[&str]| self.names.iter().any(|name| known.contains(&name.as_str()));
        let lacking = if !(has(&["title", "headline"])
            || !self.is_guess && has(&["content", "summary", "description"]))
        {
            "title"
        } else if self.is_guess && self.published.is_empty() && !has(&["link", "url"]) {
            "published"
        } else {
            return Ok(());
        };
        let undated = if lacking == "published" { ", or just the title's name for undated news" } else { "" };
        Err(format!(
            "lacks {lacking}; it has {}; use `fields` to map other names{undated}",
            quoted(&names.join(", "))
        ))
    }

    fn row(&mut self, row: Row<'_>) {
        let entry = row.within(self.names.len()).map(|fields| {
            let field = |wanted: &str| {
                let at = self.names.iter().position(|name| name == wanted)?;
                fields.get(at).filter(|text| !text.is_empty()).map(ToString::to_string)
            };
            let mut entry = FeedEntry {
                guid: field("guid").or_else(|| field("id")),
                link: field("link").or_else(|| field("url")),
                title: field("title").or_else(|| field("headline")),
                content: field("content"),
                summary: field("summary").or_else(|| field("description")),
                published: joined(&self.published, fields),
                other_date: self
                    .other_date
                    .as_ref()
                    .and_then(|(name, columns)| Some((name.clone(), joined(columns, fields)?))),
                updated: field("updated"),
                ..FeedEntry::default()
            };
            entry.tag(
                &["symbols", "tickers", "relatedtickers", "related", "symbol", "ticker", "stock"]
                    .into_iter()
                    .find_map(field)
                    .unwrap_or_default(),
            );
            entry
        });
        self.entries.push(entry);
    }

    fn takes_lists(&self) -> bool {
        true
    }

    fn needs(&self, field: &str) -> bool {
        ["title", "link"].contains(&field)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_of_publication_is_found_under_its_usual_names() {
        for (names, values) in [
            ("Published_At", "2025-11-28 09:40"),
            ("Time,Date", "09:40,2025-11-28"),
            ("timestamp,published", "1,2025-11-28 09:40"),
        ] {
            let mut items = Items::default();
            items.names(&names.split(',').chain(["title"]).collect::<Vec<_>>()).unwrap();
            assert_eq!(
                joined(&items.published, &values.split(',').collect::<Vec<_>>()).unwrap(),
                "2025-11-28 09:40"
            );
        }
    }
}
