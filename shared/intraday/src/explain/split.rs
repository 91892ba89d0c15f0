//! Recognises an overnight move that has the size of a share split.
//!
//! A takeover or a crash may have the same size, but a split would dwarf any other news. So it is always named, and only a
//! headline that reports the move is named beside it.

use std::sync::LazyLock;

use regex_lite::Regex;
use rust_decimal::Decimal;

use super::evidence::{News, TriggerEvidence};
use super::relevance::{Basis, Role};

/// New shares to old ones. Reverse splits have the same ratios the other way round.
const RATIOS: [(u8, u8); 17] = [
    (3, 2),
    (2, 1),
    (3, 1),
    (4, 1),
    (5, 1),
    (6, 1),
    (7, 1),
    (8, 1),
    (10, 1),
    (12, 1),
    (15, 1),
    (20, 1),
    (25, 1),
    (30, 1),
    (40, 1),
    (50, 1),
    (100, 1),
];
/// An ordinary overnight move, which comes on top of the split: 3 %.
const TOLERANCE: Decimal = Decimal::from_parts(3, 0, 0, false, 2);

/// Real moves of -33 % and +50 % are too common to be called a split without a headline.
const NEED_A_HEADLINE: [&str; 2] = ["3:2", "2:3"];

/// The word alone is not enough: companies split in two, and analysts are split.
static SPLIT_OF_SHARES: LazyLock<Regex> = LazyLock::new(|| {
    let phrases = [
        r"\b(stock|share|reverse|forward|post|ex|\w+-for-\w+|\d+(:| for |-to-)\d+)[ -]splits?\b",
        r"\bsplits? (its )?(stock|shares)\b|\bsplit-adjusted\b|\bshare consolidation\b",
        "(액면|주식) ?(분할|병합)",
    ];
    Regex::new(&format!("(?i){}", phrases.join("|"))).expect("a valid pattern")
});

fn is_told_by(title: &str) -> bool {
    SPLIT_OF_SHARES.is_match(title)
}

/// Leaves a likely split no cause but one of the `reports`, the items that the rules took for reports of the move.
pub(super) fn weigh(evidence: &mut TriggerEvidence, reports: &[String]) {
    let TriggerEvidence { prices, news, .. } = evidence;
    let is_told = news.iter().any(|news| is_told_by(&news.title));
    prices.likely_split.take_if(|ratio| !is_told && NEED_A_HEADLINE.contains(&ratio.as_str()));
    if prices.likely_split.is_none() {
        return;
    }
    for news in news.iter_mut().filter(|news| news.role == Role::Cause && !reports.contains(&news.item_id)) {
        (news.role, news.basis) = (Role::Mention, None);
    }
    news.sort_by_key(|news| news.role);
}

pub(super) fn reports(news: &[News]) -> Vec<String> {
    news.iter().filter(|news| news.basis == Some(Basis::Report)).map(|news| news.item_id.clone()).collect()
}

/// The ratio, such as `4:1`, of a common split that changes a price by about the fraction `change`.
pub fn likely(change: Decimal) -> Option<String> {
    let fits = |&(new, old): &(u8, u8)| {
        ((Decimal::ONE + change) * Decimal::from(new) / Decimal::from(old) - Decimal::ONE).abs() <= TOLERANCE
    };
    let (new, old) = RATIOS.into_iter().flat_map(|(new, old)| [(new, old), (old, new)]).find(fits)?;
    Some(format!("{new}:{old}"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_split_of_shares_counts_in_a_headline() {
        for title in [
            "Acme's Stock Split Is Today",
            "Acme sets three-for-two split",
            "A 1:10 split",
            "Acme splits its shares",
            "액면분할 첫날",
        ] {
            assert!(super::is_told_by(title), "{title}");
        }
        for title in ["Acme to split into two companies", "Analysts are split on Acme stock", "물적분할 결정"]
        {
            assert!(!super::is_told_by(title), "{title}");
        }
    }

    #[test]
    fn only_a_move_near_a_common_ratio_is_a_likely_split() {
        let found = ["-0.745", "9.1", "-0.2", "-0.6"].map(|change| super::likely(change.parse().unwrap()));
        assert_eq!(found, [Some("4:1".to_owned()), Some("1:10".to_owned()), None, None]);
    }
}
