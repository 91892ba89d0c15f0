//! JSON Feed. Each item and each of its parts is parsed separately, so that a bad one affects no other.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Visitor};
use serde_json::value::RawValue;

use super::entry::{FeedEntries, FeedEntry, escaped};

const VERSION: &str = "https://jsonfeed.org/version/1";

#[derive(serde::Deserialize)]
struct JsonFeed<'t> {
    version: String,
    home_page_url: Option<&'t RawValue>,
    feed_url: Option<&'t RawValue>,
    #[serde(borrow)]
    items: Vec<&'t RawValue>,
}

#[derive(serde::Deserialize)]
struct JsonItem<'t> {
    #[serde(borrow)]
    id: Option<&'t RawValue>,
    url: Option<&'t RawValue>,
    external_url: Option<&'t RawValue>,
    title: Option<&'t RawValue>,
    content_html: Option<&'t RawValue>,
    content_text: Option<&'t RawValue>,
    summary: Option<&'t RawValue>,
    date_published: Option<&'t RawValue>,
    date_modified: Option<&'t RawValue>,
}

/// The error says why `text` is no feed.
pub(super) fn entries(text: &str) -> (FeedEntries, Result<(), String>) {
    let mut entries = FeedEntries::default();
    let read = match serde_json::from_str::<JsonFeed>(text) {
        Ok(feed) if feed.version.starts_with(VERSION) => {
            entries.site = part(feed.feed_url).or_else(|| part(feed.home_page_url));
            feed.items.into_iter().for_each(|item| entries.push(entry(item)));
            Ok(())
        }
        Ok(_) => Err(format!("the version does not begin with {VERSION}")),
        Err(error) => Err(error.to_string()),
    };
    (entries, read)
}

fn entry(item: &RawValue) -> Result<FeedEntry, String> {
    let item: JsonItem = serde_json::from_str(item.get()).map_err(|error| error.to_string())?;
    let plain = |value| part(value).map(|text| escaped(&text));
    Ok(FeedEntry {
        symbols: Vec::new(),
        guid: part(item.id),
        guid_is_link: true,
        bases: Vec::new(),
        other_date: None,
        link: part(item.url).or_else(|| part(item.external_url)),
        title: plain(item.title),
        content: part(item.content_html).or_else(|| plain(item.content_text)),
        summary: plain(item.summary),
        published: part(item.date_published),
        updated: part(item.date_modified),
    })
}

/// `None` for anything but a number or a text that is not blank.
fn part(value: Option<&RawValue>) -> Option<String> {
    let json = value?.get();
    let text = match json.as_bytes().first()? {
        b'"' => serde_json::from_str::<LossyText>(json).ok()?.0,
        b'-' | b'0'..=b'9' => json.to_owned(),
        _ => return None,
    };
    Some(text).filter(|text| !text.trim().is_empty())
}

/// A text in which half a surrogate pair is replaced. `String` refuses it: publishers cut texts inside emojis.
struct LossyText(String);

impl<'de> Deserialize<'de> for LossyText {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        struct Bytes;
        impl Visitor<'_> for Bytes {
            type Value = LossyText;

            fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
                f.write_str("a text")
            }

            fn visit_bytes<E>(self, bytes: &[u8]) -> Result<LossyText, E> {
                Ok(LossyText(String::from_utf8_lossy(bytes).into_owned()))
            }
        }
        json.deserialize_bytes(Bytes)
    }
}
