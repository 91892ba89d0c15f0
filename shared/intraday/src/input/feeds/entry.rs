//! An item as written in its feed.

/// A document with more items is refused.
pub(super) const ITEMS_MAX: usize = 10_000;
/// The longest part of an item, in bytes; the rest is not read.
pub(super) const FIELD_BYTES_MAX: usize = 1024 * 1024;
/// An item with more tickers is a list, and about none of them.
const SYMBOLS_MAX: usize = 100;
const SYMBOL_BYTES_MAX: usize = 40;

/// Texts are HTML: plain text is [`escaped`]. Any part may be missing.
#[derive(Debug, Default)]
pub(super) struct FeedEntry {
    pub guid: Option<String>,
    /// The feed does not deny that the guid is the address of the item.
    pub guid_is_link: bool,
    pub link: Option<String>,
    /// What the link is relative to, outermost first.
    pub bases: Vec<String>,
    pub title: Option<String>,
    pub content: Option<String>,
    pub summary: Option<String>,
    pub published: Option<String>,
    pub updated: Option<String>,
    /// The name and the value of a second column that may as well have the time of publication.
    pub other_date: Option<(String, String)>,
    /// The tickers that the provider has tagged it with, each once.
    pub symbols: Vec<String>,
}

impl FeedEntry {
    /// Adds the tickers of a list such as `AAPL, $MSFT` or `['AAPL']`.
    pub(super) fn tag(&mut self, list: &str) {
        for symbol in list
            .split([',', ';', '|'])
            .map(|one| one.trim_matches(|c: char| c.is_whitespace() || "$[]'\"".contains(c)))
        {
            let is_ticker = symbol.len() <= SYMBOL_BYTES_MAX
                && symbol.contains(char::is_alphanumeric)
                && !symbol.contains(char::is_control);
            if is_ticker
                && self.symbols.len() < SYMBOLS_MAX
                && !self.symbols.iter().any(|known| known == symbol)
            {
                self.symbols.push(symbol.to_owned());
            }
        }
    }
}

/// Plain `text` as HTML.
pub(super) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('\n', "<br>")
}

/// The first items of a document, and how many it has. An error says why an item cannot be read.
#[derive(Debug, Default)]
pub(super) struct FeedEntries {
    pub kept: Vec<Result<FeedEntry, String>>,
    pub total: usize,
    /// They come from rows of CSV or JSON, and not from a feed.
    pub are_rows: bool,
    /// The name of their column of times says so, as `published_utc` does.
    pub are_in_utc: bool,
    /// The document may have further entries, which cannot be read as it is.
    pub is_refused: bool,
    /// The address that the feed gives for itself or its site.
    pub site: Option<String>,
    /// What all links are relative to, outermost first.
    pub bases: Vec<String>,
}

impl FeedEntries {
    pub(super) fn push(&mut self, entry: Result<FeedEntry, String>) {
        self.total += 1;
        if self.total <= ITEMS_MAX {
            self.kept.push(entry);
        }
    }
}
