//! Lends a company the reports about the market or a sector that it has moved with.
//!
//! No list says which sector a company is in. Shares may also move together by chance, so the headlines must tie a sector's
//! report to them.

use super::{Found, Item, Move};
use crate::explain::headline::{Headline, Mover};
use crate::explain::relevance::Role;
use crate::explain::trigger::MARKET;

pub(super) fn causes<'f>(of: &'f Move<'_>, findings: &'f [Found]) -> impl Iterator<Item = Item> + 'f {
    let broad = findings.iter().filter(|found| found.symbol == MARKET && !of.key.is_market());
    broad.filter_map(move |Found { news, .. }| {
        let headline = Headline::new(&news.title, &of.key.symbol, of.names);
        let of_sector = of.report(news, &headline, Mover::Sector);
        let of_market =
            || of.report(news, &headline, Mover::Market).filter(|_| of.market.leads(of.values.r#move()));
        let news =
            of_sector.filter(|_| is_of_group(of, &news.item_id, &headline, findings)).or_else(of_market)?;
        (news.role == Role::Cause).then(|| Item {
            news,
            keywords: headline.keywords(),
            headline,
            is_only_tagged: false,
        })
    })
}

/// Whether the report `item_id` mentions the company, or the sector has it and a peer, or most of several peers. A company
/// is in the sector if the report mentions it, or its other news have the sector's word.
fn is_of_group(of: &Move<'_>, item_id: &str, headline: &Headline, findings: &[Found]) -> bool {
    let peers: Vec<_> = of.market.peers(of.values.r#move()).map(|peer| &peer.symbol).collect();
    let about = |symbol: &str| findings.iter().filter(|found| found.symbol == symbol).collect::<Vec<_>>();
    let is_mentioned = |symbol: &str| about(symbol).iter().any(|found| found.news.item_id == item_id);
    let words = headline.sector_words();
    // A bank that rates a company is not its sector.
    let has_word = |found: &&Found| {
        found.news.event_kind != "RATING"
            && words.iter().any(|word| found.passage.to_lowercase().contains(word))
    };
    let belongs = |symbol: &str| is_mentioned(symbol) || about(symbol).iter().any(has_word);
    let members = peers.iter().filter(|peer| belongs(peer)).count();
    !peers.is_empty() && is_mentioned(&of.key.symbol)
        || members > 0 && belongs(&of.key.symbol)
        || peers.len() > 1 && members * 2 > peers.len()
}
