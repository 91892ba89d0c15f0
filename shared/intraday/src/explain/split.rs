//! Recognises an overnight move that may be a share split.
//!
//! A split would dwarf any other news, so only a headline that reports the move shows that it was a crash or a takeover.

use rust_decimal::Decimal;

use super::evidence::{News, TriggerEvidence};
use super::relevance::{Basis, Role, tenths};

/// New shares to old ones in the common splits, beside 3:2. Reverse splits have the same ratios the other way round.
const FACTORS: [u8; 16] = [2, 3, 4, 5, 6, 7, 8, 10, 12, 15, 20, 25, 30, 40, 50, 100];
/// A 3:2 split, less an ordinary overnight move.
const CHANGE_MIN: Decimal = tenths(3);

/// Leaves a possible split no peers, and no cause but one of the `reports`, the items that the rules took for reports of the
/// move. With such a cause it is no split.
pub(super) fn weigh(TriggerEvidence { prices, news, .. }: &mut TriggerEvidence, reports: &[String]) {
    if prices.likely_split.is_none() {
        return;
    }
    for news in news.iter_mut().filter(|news| news.role == Role::Cause && !reports.contains(&news.item_id)) {
        (news.role, news.basis) = (Role::Mention, None);
    }
    news.sort_by_key(|news| news.role);
    prices.likely_split.take_if(|_| news.iter().any(|news| news.role == Role::Cause));
    prices.peers.retain(|_| prices.likely_split.is_none());
}

pub(super) fn reports(news: &[News]) -> Vec<String> {
    news.iter().filter(|news| news.basis == Some(Basis::Report)).map(|news| news.item_id.clone()).collect()
}

/// The ratio, such as `4:1`, of the common split that comes nearest to changing a price by the fraction `change`.
pub fn likely(change: Decimal) -> Option<String> {
    let ratios = FACTORS
        .into_iter()
        .map(|new| (new, 1))
        .chain([(3, 2)])
        .flat_map(|(new, old)| [(new, old), (old, new)]);
    let error = |&(new, old): &(u8, u8)| {
        ((Decimal::ONE + change) * Decimal::from(new) / Decimal::from(old) - Decimal::ONE).abs()
    };
    let (new, old) = ratios.min_by_key(error).filter(|_| change.abs() >= CHANGE_MIN)?;
    Some(format!("{new}:{old}"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn move_of_about_a_third_or_more_gets_the_nearest_common_ratio() {
        let found = ["-0.745", "8.5", "-0.31", "0.45", "-0.29", "0.29"]
            .map(|change| super::likely(change.parse().unwrap()));
        assert_eq!(found.map(Option::unwrap_or_default), ["4:1", "1:10", "3:2", "2:3", "", ""]);
    }
}
