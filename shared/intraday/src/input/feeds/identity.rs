//! The identity of a news item, the same in every feed.
//!
//! It is the link without tracking parameters; without a link, or with one to a front page, the guid; without
//! a guid, the title. Nothing else of the feed goes into it, so an item has the same identity in every feed.

use chrono::{DateTime, NaiveDate, Utc};
use tailcar::job::identity::sha256_hex;
use url::Url;

/// Parameters that name a campaign or a click, not a page. Compared without case.
const TRACKING: &[&str] = &[
    "fbclid",
    "gclid",
    "dclid",
    "gclsrc",
    "msclkid",
    "yclid",
    "igshid",
    "mc_cid",
    "mc_eid",
    "cmp",
    "cmpid",
    "ocid",
    "ncid",
    "guccounter",
];
/// Prefixes of such parameters: Urchin and its successors, two generations of the BBC's, Piwik.
const TRACKING_PREFIXES: &[&str] = &["utm_", "at_", "ns_", "pk_"];

/// Parameters that may name the page that the reader came from. Removed only if that looks like a feed.
const REFERRERS: &[&str] = &["source", "src", "ref", "from", "partner", "wt_mc"];

pub(super) fn item_id(link: Option<&Url>, guid: Option<&str>, title: &str) -> String {
    // Many items of one publisher may link to its front page.
    let page = link.map(normalized).filter(|page| page.path() != "/" || page.query().is_some());
    let name = match (page, guid) {
        (Some(link), _) => format!("link:{link}"),
        (None, Some(guid)) => format!("guid:{guid}"),
        (None, None) => format!("title:{title}"),
    };
    sha256_hex(name.as_bytes())
}

/// The identity of an item whose link, `link_id`, belongs to another. It includes the link, since two providers may use the
/// same numbers. `None` if the guid only repeats the link.
pub(super) fn own_id(link_id: &str, guid: &str) -> Option<String> {
    let is_link = Url::parse(guid)
        .is_ok_and(|url| url.fragment().is_none() && item_id(Some(&url), None, "") == link_id);
    (!is_link).then(|| sha256_hex(format!("own:{link_id} {guid}").as_bytes()))
}

/// The identity of an item whose title, `title_id`, belongs to an item of another day.
pub(super) fn id_of_day(title_id: &str, day: NaiveDate) -> String {
    sha256_hex(format!("day:{day} {title_id}").as_bytes())
}

/// For a source whose titles come back, and whose items have neither link nor guid.
pub(super) fn dated_id(title: &str, published_at: DateTime<Utc>) -> String {
    sha256_hex(format!("dated:{} {title}", published_at.timestamp()).as_bytes())
}

/// `link` as https, without fragment and tracking parameters.
fn normalized(link: &Url) -> Url {
    let mut url = link.clone();
    url.set_fragment(None);
    // Cannot fail for an http or https address.
    let _ = url.set_scheme("https");
    let kept: Vec<(String, String)> =
        link.query_pairs().into_owned().filter(|(name, value)| !is_tracking(name, value)).collect();
    if kept.is_empty() {
        url.set_query(None);
    } else if kept.len() < link.query_pairs().count() {
        url.query_pairs_mut().clear().extend_pairs(kept);
    }
    url
}

fn is_tracking(name: &str, value: &str) -> bool {
    let (name, value) = (name.to_lowercase(), value.to_lowercase());
    let from_a_feed =
        REFERRERS.contains(&name.as_str()) && ["rss", "feed"].iter().any(|word| value.contains(word));
    from_a_feed
        || TRACKING.contains(&name.as_str())
        || TRACKING_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn normal(link: &str) -> String {
        normalized(&Url::parse(link).unwrap()).to_string()
    }

    #[test]
    fn where_the_reader_came_from_is_not_the_page() {
        for link in [
            "https://Example.org/a?id=1",
            "http://example.org:80/a?id=1#comments",
            "https://example.org/a?utm_source=rss&id=1&UTM_medium=feed",
            "https://example.org/a?id=1&CMP=share",
            "https://example.org/a?id=1&source=feed_symbol_AAPL",
        ] {
            assert_eq!(normal(link), "https://example.org/a?id=1", "{link}");
        }
        assert_eq!(normal("https://example.org/a?at_medium=RSS"), "https://example.org/a");
    }

    #[test]
    fn what_names_the_page_stays_as_written() {
        assert_eq!(normal("https://example.org/A/?q=a%20b&id=1"), "https://example.org/A/?q=a%20b&id=1");
        assert_ne!(normal("https://example.org/a?id=1"), normal("https://example.org/a?id=2"));
    }

    #[test]
    fn link_goes_before_guid_and_guid_before_title() {
        let link = Url::parse("https://example.org/a").unwrap();
        assert_eq!(item_id(Some(&link), Some("1"), "t"), item_id(Some(&link), Some("2"), "u"));
        assert_eq!(item_id(None, Some("1"), "t"), item_id(None, Some("1"), "u"));
        assert_ne!(item_id(None, None, "t"), item_id(None, None, "u"));
    }

    #[test]
    fn link_to_a_front_page_names_no_item() {
        for link in ["https://example.org", "https://example.org/?utm_source=rss#top"] {
            let link = Url::parse(link).unwrap();
            assert_eq!(item_id(Some(&link), Some("1"), "t"), item_id(None, Some("1"), "t"));
        }
    }
}
