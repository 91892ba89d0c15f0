//! What the tickers that a provider sends with a news item say about its subject.

use super::listing::usual_names;

/// Exchanges, as written before a colon and a ticker.
pub const EXCHANGES: [&str; 10] =
    ["nasdaq", "nasdaqgs", "nasdaqgm", "nyse", "nysearca", "amex", "lse", "tsx", "xetra", "krx"];
/// Nasdaq marks a class of shares with a letter after so many.
const ROOT_LETTERS: usize = 4;

/// `AAPL` for `NASDAQ:AAPL` or `NYSE American: AAPL`.
pub fn without_exchange(tag: &str) -> Option<&str> {
    let (exchange, ticker) = tag.split_once(':')?;
    EXCHANGES.iter().any(|known| exchange.to_lowercase().starts_with(known)).then(|| ticker.trim())
}

/// Whether there are `tags`, and none of them can mean this company.
///
/// Another listing or class of its shares can: `SAP.DE` for `SAP`, `BRK-A` for `BRK.B`, `GOOG` for `GOOGL`.
pub fn are_of_others(tags: &[String], symbol: &str, names: &[String]) -> bool {
    let own = root(without_exchange(symbol).unwrap_or(symbol));
    let may_be_own = |tag: &String| {
        let short = |name: &str| usual_names(name).into_iter().next().unwrap_or_default().to_lowercase();
        let company = short(tag);
        names.iter().any(|name| short(name) == company)
            || symbol.eq_ignore_ascii_case(tag)
            || tag.split([':', ' ']).any(|part| root(part).eq_ignore_ascii_case(own))
    };
    !tags.is_empty() && !tags.iter().any(may_be_own)
}

fn root(ticker: &str) -> &str {
    let root = ticker.split(['.', '-', '/']).next().unwrap_or(ticker);
    // A spreadsheet drops the zeros of 005930.
    let root = root.trim_start_matches('0');
    let has_class = root.len() == ROOT_LETTERS + 1 && root.bytes().all(|byte| byte.is_ascii_alphabetic());
    if has_class { &root[..ROOT_LETTERS] } else { root }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_listing_or_class_is_no_other_company() {
        let is_other =
            |(tag, symbol): (&str, &str)| are_of_others(&[tag.to_owned()], symbol, &["Lorne".to_owned()]);
        for own in [
            ("Paris:MC", "MC.PA"),
            ("brk-a", "BRK.B"),
            ("GOOG", "GOOGL"),
            ("005930.KS", "005930"),
            ("LORNE", "L"),
            ("Lorne Inc.", "L"),
            ("40", "000040.KS"),
        ] {
            assert!(!is_other(own), "{own:?}");
        }
        for other in [
            ("MSFT", "MS"),
            ("^DJI", "DOW"),
            ("NASDAQ:ACME", "NDAQ"),
            ("BRK.B", "B"),
            ("400", "000040"),
            ("Lorne Hotels", "L"),
        ] {
            assert!(is_other(other), "{other:?}");
        }
    }

    #[test]
    fn only_an_exchange_is_taken_off_a_tag() {
        assert_eq!(
            ["Nasdaq:A", "NYSE American: A", "ZNVD:CA"].map(without_exchange),
            [Some("A"), Some("A"), None]
        );
    }
}
