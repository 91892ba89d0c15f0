//! Parses news: RSS 0.9 to 2.0, Atom, JSON Feed, and rows of CSV or JSON.
//!
//! An item has the same identity in every feed (`identity`), and each of its texts is a revision. An item
//! that cannot be used is reported and left out. If an XML document is broken, the items before and after the
//! break are used.

pub mod document;
mod entry;
mod filing;
mod identity;
mod json;
mod link;
mod midnight;
mod rows;
mod text;
mod xml;

use std::collections::HashMap;

use chrono::{DateTime, Utc};
use entry::{FeedEntries, FeedEntry, ITEMS_MAX};
pub(super) use rows::check_names;
use tailcar::job::identity::sha256_hex;
use tailcar::zone::Zone;
use url::Url;

use crate::config::{Dataset, InputSource, Location, Shape};
use crate::input::detect;
use crate::input::error::{InputErrors, Origin, quoted};
use crate::input::records::{self, ONLY_HEADER};
use crate::input::sources::FileKind;
use crate::input::text::{decode, decode_lossy};
use crate::input::time::{TimeError, TimeReader};

pub(crate) const SHARED_LINK: &str = "links to the same page as an earlier item; if each item has its own guid, set guid_is_identity for this source";

/// One revision of one news item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeedItem {
    /// The item's identity in every feed: 64 hexadecimal digits.
    pub item_id: String,
    /// The identity that it has without its link or date, if that is another.
    pub id_without_link: Option<String>,
    /// The identity that it gets if its link belongs to another item. It needs a guid and a date for that.
    pub own_id: Option<String>,
    /// The identity that it gets if its title, which is all that identifies it, belongs to an item of another day.
    pub id_of_day: Option<String>,
    pub text_digest: String,
    /// The headline, one line; never empty.
    pub title: String,
    /// The text without markup; may be empty.
    pub text: String,
    pub link: Option<Url>,
    /// `None` if the feed gives no date.
    pub published_at: Option<DateTime<Utc>>,
    /// Whether the time of day is known. Otherwise `published_at` is a midnight.
    pub has_time: bool,
    /// The provider's tickers, as the dataset spells them. Other tickers alone make no new revision.
    pub symbols: Vec<String>,
}

#[derive(Debug, Default)]
pub struct ParsedFeed {
    /// Each item once, in the feed's order. Those with an `own_id` or an `id_of_day` may share their `item_id`.
    pub items: Vec<FeedItem>,
    pub errors: InputErrors,
    /// The document is no feed at all, but a login page, for example.
    pub unreadable: bool,
    /// It has headlines that were refused, and that a setting or a correction of the file would bring in.
    pub is_refused: bool,
}

/// Reads `bytes`, the document that `origin` names, as its `source` says. If that says nothing, the content decides.
pub fn read(bytes: &[u8], origin: &Origin, source: &InputSource, dataset: &Dataset) -> ParsedFeed {
    // Only the site: the rest of the address may hold a key.
    let site = match &source.location {
        Location::Http(request) => {
            Url::parse(&request.url).ok().map(|url| url.origin().ascii_serialization())
        }
        _ => None,
    };
    let base = link::base(None, &site);
    FeedReader {
        base,
        guid_is_identity: source.guid_is_identity,
        subject: source.subject(&origin.file),
        ..FeedReader::new(origin, &source.shape, dataset)
    }
    .read(bytes)
}

/// Reads a feed that comes from no configured source.
pub fn parse(bytes: &[u8], origin: &Origin, dataset: &Dataset) -> ParsedFeed {
    FeedReader::new(origin, &Shape::default(), dataset).read(bytes)
}

/// How many items `bytes` have, usable or not; `None` if they are no document of news.
pub(super) fn count(bytes: &[u8], shape: &Shape) -> Option<u64> {
    if shape.is_declared() {
        return rows::count(bytes, shape);
    }
    let (entries, read) = entries(bytes, shape);
    let has_only_header = read.as_ref().is_err_and(|error| error.starts_with(ONLY_HEADER));
    (read.is_ok() || has_only_header || entries.total > 0).then_some(entries.total as u64)
}

/// Whether `bytes` are RSS, Atom or a JSON Feed.
pub(super) fn is_feed(bytes: &[u8], shape: &Shape) -> bool {
    let (entries, read) = feed_entries(&decode_lossy(bytes, shape.encoding));
    read.is_ok() || entries.total > 0
}

/// Reads a feed, or else rows. The error says why there are not more entries.
fn entries(bytes: &[u8], shape: &Shape) -> (FeedEntries, Result<(), String>) {
    let text = match decode(bytes, shape.encoding) {
        Ok(text) => text,
        Err(error) => return (FeedEntries { is_refused: true, ..FeedEntries::default() }, Err(error)),
    };
    if shape.is_declared() {
        return rows::entries(&text, shape, false);
    }
    let (entries, read) = feed_entries(&text);
    if read.is_ok() || entries.total > 0 {
        return (entries, read);
    }
    if let Some(shape) = detect::rows(FileKind::News, bytes, shape) {
        return rows::entries(&text, &shape, true);
    }
    // The reader of rows has the better message for a table: it names the columns that are missing.
    let is_table = match text.trim_start().chars().next() {
        Some('{') if records::document_of(&text).is_some_and(|json| json.get("version").is_none()) => {
            let advice = |error| format!("{error}; for other JSON, set `rows` and `fields`");
            return (entries, read.map_err(advice));
        }
        None | Some('<' | '{') => false,
        Some(first) => first == '[' || text.contains([',', ';', '\t']),
    };
    if is_table { rows::entries(&text, shape, true) } else { (entries, read) }
}

fn feed_entries(text: &str) -> (FeedEntries, Result<(), String>) {
    let (entries, read) = match text.trim_start() {
        "" => {
            let message = "the file is empty; expected an RSS, Atom or JSON Feed document";
            return (FeedEntries::default(), Err(message.to_owned()));
        }
        text if text.starts_with('{') => json::entries(text),
        text => xml::entries(text),
    };
    let read = read.map_err(|error| match entries.total {
        0 => format!("is not an RSS, Atom or JSON Feed document: {}", quoted(&error)),
        items => format!("cannot be read after item {items}: {}", quoted(&error)),
    });
    (entries, read)
}

/// Turns the entries of one document into items.
struct FeedReader<'f> {
    origin: &'f Origin,
    shape: &'f Shape,
    times: TimeReader<'f>,
    guid_is_identity: bool,
    /// The document is no feed, so `fields` applies to it.
    has_rows: bool,
    /// The symbol that every item is about.
    subject: Option<&'f str>,
    /// What links are relative to.
    base: Option<Url>,
    /// The items so far, by identity, as places in the feed.
    seen: HashMap<String, usize>,
    dataset: &'f Dataset,
    /// What is wrong with the first date that cannot be read, and how many items have such a date.
    bad_dates: Option<(String, usize)>,
    /// The zone in which times without an offset were read, unless the source names it.
    assumed_zone: Option<Zone>,
    /// The first link that is no address.
    bad_link: Option<String>,
    /// How many rows have a text but no title.
    without_title: usize,
    /// How many items repeat an earlier one's title at another time of its day, as when a page was scraped twice.
    repeated: usize,
    feed: ParsedFeed,
}

impl<'f> FeedReader<'f> {
    fn new(origin: &'f Origin, shape: &'f Shape, dataset: &'f Dataset) -> Self {
        Self {
            origin,
            shape,
            times: TimeReader::new(shape, dataset.zone),
            guid_is_identity: false,
            has_rows: false,
            subject: None,
            base: None,
            seen: HashMap::new(),
            dataset,
            bad_dates: None,
            assumed_zone: None,
            bad_link: None,
            without_title: 0,
            repeated: 0,
            feed: ParsedFeed::default(),
        }
    }

    fn read(mut self, bytes: &[u8]) -> ParsedFeed {
        let (entries, read) = entries(bytes, self.shape);
        (self.has_rows, self.feed.is_refused) = (entries.are_rows, entries.is_refused);
        if entries.are_in_utc {
            self.times = self.times.or_in(Zone::utc());
        }
        let is_empty = read.is_ok() && entries.total == 0;
        if let Err(message) = read {
            self.leave_out(None, message);
        } else if is_empty {
            self.note(None, "the feed has no items");
        }
        if let Some(message) = self.refusal(&entries) {
            self.leave_out(None, message);
            return ParsedFeed { unreadable: true, is_refused: true, ..self.feed };
        }
        self.base = link::base(self.base.take(), entries.site.iter().chain(&entries.bases));
        for (entry, number) in entries.kept.into_iter().zip(1..) {
            let entry = entry.map_err(|error| format!("cannot be read: {}", quoted(&error)));
            if let Err(message) = entry.and_then(|entry| self.add(&entry)) {
                self.leave_out(Some(&format!("item {number}")), message);
            }
        }
        if let Some((first, count)) = self.bad_dates.take() {
            self.feed.is_refused = true;
            self.leave_out(Some("date"), format!("{count} item(s) are skipped, since {first}"));
        }
        midnight::distrust(&mut self.feed.items, self.shape.zone, self.dataset);
        self.feed.unreadable = self.feed.items.is_empty() && !is_empty;
        self.note_doubts();
        self.feed
    }

    /// Why none of `entries` may be used.
    fn refusal(&self, entries: &FeedEntries) -> Option<String> {
        if entries.total > ITEMS_MAX {
            return Some(format!(
                "has {} items, so none are used; split it into files of at most {ITEMS_MAX}",
                entries.total
            ));
        }
        entries.kept.iter().flatten().find_map(|entry| {
            let (published, (name, other)) = (entry.published.as_ref()?, entry.other_date.as_ref()?);
            (!self.times.agree(published, other)).then(|| {
                format!(
                    "has two date columns that disagree, as in {} and {}, so no items are used; name the one with the time of \
                     publication, as in fields = {{ published = {} }}",
                    quoted(published),
                    quoted(other),
                    quoted(name)
                )
            })
        })
    }

    /// Adds the item of `entry`, unless it repeats an earlier one.
    fn add(&mut self, entry: &FeedEntry) -> Result<(), String> {
        let date = match self.date(entry) {
            Ok(date) => date,
            Err(error) => {
                self.bad_dates.get_or_insert((error, 0)).1 += 1;
                return Ok(());
            }
        };
        let mut item = self.item(entry, date).ok_or("has no title or text")?;
        let has_only_title =
            item.id_of_day.is_some() || item.item_id == identity::item_id(None, None, &item.title);
        if let Some(date) = item.published_at.filter(|_| has_only_title && self.guid_is_identity) {
            let dated = identity::dated_id(&item.title, date);
            item.id_without_link = Some(std::mem::replace(&mut item.item_id, dated));
            item.id_of_day = None;
        }
        // Some publishers give all their items one link and one guid. Another title and date is another item.
        let is_another = |earlier: &FeedItem| {
            entry.guid.is_some()
                && earlier.id_without_link == item.id_without_link
                && earlier.title != item.title
                && earlier.published_at != item.published_at
        };
        if self.earlier(&item).is_some_and(is_another) {
            (item.item_id, item.id_without_link) = (identity::item_id(None, None, &item.title), None);
            item.own_id = None;
        }
        // Which of a link's items keeps it depends on what is stored, so the collector gets them all.
        let shares_link = self.earlier(&item).is_some_and(|earlier| earlier.own_id != item.own_id);
        let own_id = item.own_id.as_ref().filter(|_| shares_link);
        let id = own_id.or(item.id_of_day.as_ref()).unwrap_or(&item.item_id);
        match self.seen.get(id).map(|place| &mut self.feed.items[*place]) {
            None => {
                self.seen.insert(id.clone(), self.feed.items.len());
                self.feed.items.push(item);
                Ok(())
            }
            Some(earlier) if has_only_title && earlier.published_at != item.published_at => {
                self.repeated += 1;
                if (!item.has_time, item.published_at) < (!earlier.has_time, earlier.published_at) {
                    *earlier = item;
                }
                Ok(())
            }
            Some(earlier) if earlier.text_digest == item.text_digest => Ok(()),
            Some(_) if has_only_title => {
                Err("has the same title and date as an earlier item, and no link or guid".to_owned())
            }
            Some(_) => Err(SHARED_LINK.to_owned()),
        }
    }

    fn earlier(&self, item: &FeedItem) -> Option<&FeedItem> {
        self.feed.items.get(*self.seen.get(&item.item_id)?)
    }

    /// `None` for an entry without title and text.
    fn item(&mut self, entry: &FeedEntry, date: Option<(DateTime<Utc>, bool)>) -> Option<FeedItem> {
        let secrets = self.origin.secrets.clone();
        let headline = entry.title.as_deref().unwrap_or_default();
        let body = entry.content.as_deref().or(entry.summary.as_deref()).unwrap_or_default();
        let (title, _) = title_and_text(&secrets.mask_for_id(headline), &secrets.mask_for_id(body))
            .or_else(|| title_and_text(&text::with_brackets_as_text(headline), ""))?;

        self.without_title += usize::from(entry.title.is_none() && self.has_rows);

        // The identity follows from what the feed says, and not from what is shown: stored items must keep theirs.
        let link = entry.link.as_deref().and_then(|link| link::address(None, &secrets.mask_for_id(link)));
        let guid = entry.guid.as_deref().map(|guid| secrets.mask_for_id(guid.trim()));
        let guid = guid.as_deref().filter(|guid| (1..=link::ADDRESS_BYTES_MAX).contains(&guid.len()));
        let page = link.as_ref().filter(|_| !(self.guid_is_identity && guid.is_some()));
        let item_id = identity::item_id(page, guid, &title);
        let id_without_link = Some(identity::item_id(None, guid, &title)).filter(|id| *id != item_id);

        let published_at = date.map(|(at, _)| at);
        let id_of_day = published_at
            .filter(|_| item_id == identity::item_id(None, None, &title))
            .map(|at| identity::id_of_day(&item_id, at.with_timezone(&self.dataset.zone).date_naive()));

        let headline = text::with_brackets_as_text(&secrets.mask_document(headline));
        let (title, text) = title_and_text(&headline, &secrets.mask_document(body))?;
        let summary = entry.summary.as_deref().filter(|_| self.subject.is_some());
        let title = summary
            .and_then(|summary| filing::headline(&title, &secrets.mask_document(summary)))
            .unwrap_or(title);
        let link = link.or_else(|| link::completed(entry, self.base.as_ref()));
        if link.is_none() && self.bad_link.is_none() {
            self.bad_link = entry.link.as_deref().map(quoted);
        }
        let link = link.and_then(|link| Url::parse(&secrets.mask_document(link.as_str())).ok());
        let text_digest = sha256_hex(format!("{title}\n{text}").as_bytes());
        let guid = guid.filter(|_| id_without_link.is_some() && published_at.is_some());
        Some(FeedItem {
            own_id: guid.and_then(|guid| identity::own_id(&item_id, guid)),
            item_id,
            id_without_link,
            id_of_day,
            has_time: date.is_some_and(|(_, has_time)| has_time),
            text_digest,
            title,
            text,
            link,
            published_at,
            symbols: self.symbols(entry),
        })
    }

    fn symbols(&self, entry: &FeedEntry) -> Vec<String> {
        let tags = entry.symbols.iter().map(|symbol| self.shape.symbols.meaning(symbol));
        let others = tags.filter(|tag| self.subject.is_none_or(|subject| !subject.eq_ignore_ascii_case(tag)));
        self.subject.into_iter().chain(others).map(str::to_owned).collect()
    }

    /// The date, if the entry has one, and whether it has a time of day.
    fn date(&mut self, entry: &FeedEntry) -> Result<Option<(DateTime<Utc>, bool)>, String> {
        let mut texts = entry.published.iter().chain(&entry.updated);
        let Some(text) = texts.find(|text| !self.shape.is_missing(text.trim())) else { return Ok(None) };
        let instant = self.times.publication(text).map_err(|error| match error {
            TimeError::Unknown => format!("{} {error}, or list it in `missing`", quoted(text)),
            _ => format!("{} {error}", quoted(text)),
        })?;
        self.assumed_zone = self.assumed_zone.or_else(|| self.times.assumed_zone(text));
        Ok(Some((
            instant,
            !(midnight::is_written(text, instant, self.dataset) || self.times.lacks_time(text)),
        )))
    }

    fn note_doubts(&mut self) {
        let undated = self.feed.items.iter().filter(|item| item.published_at.is_none()).count();
        if undated > 0 {
            let advice = if self.has_rows {
                "; if the field has a different name, map it to `published` in `fields`"
            } else {
                ""
            };
            let message = format!(
                "{undated} item(s) have no date, so they are causes only if they are new in a live feed{advice}"
            );
            self.note(Some("date"), message);
        }
        let without_time = self.feed.items.iter().filter(|item| !item.has_time).count() - undated;
        if without_time > 0 {
            self.note(
                Some("date"),
                format!("{without_time} item(s) have no time of day, so they are never causes"),
            );
        }
        if let Some(zone) = self.assumed_zone {
            self.note(
                Some("date"),
                format!("times without an offset are read in {zone}; set `zone` to confirm or change that"),
            );
        }
        if self.without_title > 0 {
            let count = self.without_title;
            let message = format!(
                "{count} item(s) have no title, so it is taken from their text; if the field has a different name, set `fields`"
            );
            self.note(Some("title"), message);
        }
        if self.repeated > 0 {
            let count = self.repeated;
            let message = format!(
                "{count} item(s) without link or guid repeat a title of their day, and only the earliest is kept; \
                 to tell them apart by their times, set guid_is_identity for this source"
            );
            self.note(Some("title"), message);
        }
        if let Some(link) = self.bad_link.take() {
            self.note(
                Some("link"),
                format!("{link} is not an absolute URL; such items are stored without a link"),
            );
        }
    }

    fn leave_out(&mut self, field: Option<&str>, message: String) {
        self.feed.errors.push(self.origin.left_out(None, field, message));
    }

    fn note(&mut self, field: Option<&str>, message: impl Into<String>) {
        self.feed.errors.push(self.origin.noted(None, field, message));
    }
}

/// Both without markup. `None` if both are empty.
fn title_and_text(headline: &str, body: &str) -> Option<(String, String)> {
    let text = text::plain(body);
    Some((text::headline(headline, &text)?, text))
}

#[cfg(test)]
mod tests;
