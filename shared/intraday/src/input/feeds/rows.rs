//! News in other shapes than a feed: rows with the usual names, or with those that their source declares.

use super::entry::{FeedEntries, FeedEntry};
use crate::input::error::quoted;
use crate::input::records::{self, Names, Row, Rows, Shape};

/// The most telling first. An item whose column is not found would count as published now.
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
    entries: FeedEntries,
}

impl Items {
    fn published(&self, fields: &[&str]) -> Option<String> {
        let parts: Vec<&str> = self.published.iter().filter_map(|at| fields.get(*at).copied()).collect();
        Some(parts.join(" ")).filter(|text| !text.trim().is_empty())
    }
}

impl Rows for Items {
    fn names(&mut self, names: &[&str]) -> Result<(), String> {
        self.names = names.iter().map(|name| name.trim().to_lowercase()).collect();
        let plain = Names::new(names);
        self.published = match PUBLISHED.iter().find_map(|name| plain.find(&[name])) {
            Some(whole) => vec![whole],
            None => plain.find(&["date"]).into_iter().chain(plain.find(&["time"])).collect(),
        };
        if self.is_guess && self.published.is_empty() {
            self.published.extend(PUBLISHED_RARELY.iter().find_map(|name| plain.find(&[name])));
        }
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
                published: self.published(fields),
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
            assert_eq!(items.published(&values.split(',').collect::<Vec<_>>()).unwrap(), "2025-11-28 09:40");
        }
    }
}
