//! The artifact of a news revision, which its job reads.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::FeedItem;

/// The version of this format. Readers refuse other versions.
pub const VERSION: u32 = 1;

/// One revision of one item, as stored in S3.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemDocument {
    /// [`VERSION`].
    pub version: u32,
    /// The same in every feed.
    pub item_id: String,
    pub revision: String,
    /// The dataset whose source had the item first.
    pub dataset: String,
    /// The source and file that had it first.
    pub feed: String,
    pub title: String,
    /// The text without markup; may be empty.
    pub text: String,
    pub link: Option<String>,
    /// If the feed has no date, the time when the item was first seen.
    pub published_at: DateTime<Utc>,
    /// Whether that is the time of its publication. It is stored only in the database.
    #[serde(skip)]
    pub has_time: bool,
    /// The provider's tickers. Earlier releases neither write nor read them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub symbols: Vec<String>,
    /// [`FeedItem::own_id`], which is stored only in the database.
    #[serde(skip)]
    pub own_id: Option<String>,
}

impl ItemDocument {
    pub fn new(item: &FeedItem, revision: String, dataset: &str, feed: &str, seen_at: DateTime<Utc>) -> Self {
        Self {
            version: VERSION,
            item_id: item.item_id.clone(),
            revision,
            dataset: dataset.to_owned(),
            feed: feed.to_owned(),
            title: item.title.clone(),
            text: item.text.clone(),
            link: item.link.as_ref().map(ToString::to_string),
            published_at: item.published_at.unwrap_or(seen_at),
            has_time: item.has_time,
            symbols: item.symbols.clone(),
            own_id: item.own_id.clone(),
        }
    }
}
