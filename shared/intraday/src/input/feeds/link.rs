//! The link of an item, which may be relative or only given as its guid.

use url::Url;

use super::entry::FeedEntry;

/// A longer text is neither an address nor a guid.
pub(super) const ADDRESS_BYTES_MAX: usize = 2048;

/// `text` as a web address, relative to `base`. Removes line breaks: publishers wrap long addresses.
pub(super) fn address(base: Option<&Url>, text: &str) -> Option<Url> {
    let text: String = text.split_whitespace().collect();
    let url = Url::options().base_url(base).parse(&text).ok()?;
    (["http", "https"].contains(&url.scheme()) && url.as_str().len() <= ADDRESS_BYTES_MAX).then_some(url)
}

/// The innermost of `bases`, each of which may be relative to the one before.
pub(super) fn base<'b>(outermost: Option<Url>, bases: impl IntoIterator<Item = &'b String>) -> Option<Url> {
    bases.into_iter().fold(outermost, |outer, text| address(outer.as_ref(), text).or(outer))
}

/// The link of an entry that has no absolute one.
pub(super) fn completed(entry: &FeedEntry, feed_base: Option<&Url>) -> Option<Url> {
    // A guid that is an address at least names the site, which is all that a path from the root needs.
    let site = || {
        address(None, entry.guid.as_deref()?)
            .filter(|_| entry.link.as_deref().is_some_and(|link| link.trim().starts_with('/')))
    };
    let base = base(feed_base.cloned(), &entry.bases).or_else(site);
    let link = entry.link.as_deref().map(str::trim).and_then(|link| {
        let lacks_scheme = link.starts_with("www.") || link.starts_with("//");
        if lacks_scheme { address(None, &format!("https://{link}")) } else { address(base.as_ref(), link) }
    });
    link.or_else(|| address(None, entry.guid.as_deref().filter(|_| entry.guid_is_link)?))
}
