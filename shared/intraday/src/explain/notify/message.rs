//! The words of a notice: one line of plain text. Pure.

use std::fmt;

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use crate::config::Dataset;
use crate::explain::compose::{clock, movement, rounded, signed, together};
use crate::explain::evidence::{News, TriggerEvidence};
use crate::explain::trigger::{Direction, Rule, TriggerKey, title};
use crate::input::printable::{printable, shortened};

/// Even escaped, these three stay within the 2,000 characters that Discord takes.
const TITLE_CHARS_MAX: usize = 300;
const LINK_BYTES_MAX: usize = 600;
const NAME_CHARS_MAX: usize = 40;

/// A headline is introduced with one of these.
const CAUSE: &str = "Possible cause";
const EVENT: &str = "Newest headline with an event";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Message {
    pub text: String,
    pub link: Option<String>,
}

impl Message {
    pub(super) fn of_move(
        dataset: &Dataset,
        evidence: &TriggerEvidence,
        since_close: Option<Decimal>,
        cause: Option<&News>,
    ) -> Self {
        let TriggerEvidence { subject, prices, market, .. } = evidence;
        let (key, zone) = (&subject.key, dataset.zone);
        let remark = match (&prices.likely_split, market.part()) {
            (Some(ratio), _) => format!(" Possibly a {ratio} split."),
            (None, Some(part)) if !key.is_market() && market.leads(prices.change) => {
                format!(" The market's part is {}.", signed(part))
            }
            _ => together(&prices.peers).map_or_default(|peers| format!(" {peers}")),
        };
        let who = who(&key.symbol, dataset);
        let price =
            if key.is_market() { String::new() } else { format!(" to {}", rounded(prices.crossing.close)) };
        let day = since_close.filter(|_| key.rule != Rule::PreviousClose);
        let day = day.map_or_default(|change| {
            format!(" ({} since the {})", signed(change), dataset.previous_close_name())
        });
        Self::new(
            &format!("{who} {},{price} at {}{day}.{remark}", movement(evidence, zone), clock(key.at, zone)),
            cause.map(|news| (CAUSE, news)).or_else(|| Some((EVENT, evidence.newest_event()?))),
        )
    }

    pub(super) fn of_cause(dataset: &Dataset, key: &TriggerKey, cause: &News) -> Self {
        Self::new(&format!("{}.", reference(dataset, key)), Some((CAUSE, cause)))
    }

    pub(super) fn of_withdrawal(dataset: &Dataset, key: &TriggerKey) -> Self {
        Self::new(
            &format!(
                "{} is withdrawn: by newer prices, it is no sharp move of its own.",
                reference(dataset, key)
            ),
            None,
        )
    }

    fn new(sentence: &str, quoted: Option<(&str, &News)>) -> Self {
        let headline =
            quoted.map(|(label, news)| format!(" {label}: \"{}\"", shortened(&news.title, TITLE_CHARS_MAX)));
        // Some chats find a mention even within a link.
        let link = quoted.and_then(|(_, news)| Some(news.link.as_ref()?.replace('@', "%40")));
        Self {
            text: printable(&format!("{sentence}{}", headline.unwrap_or_default()))
                .replace(is_direction_mark, ""),
            link: link.filter(|link| link.len() <= LINK_BYTES_MAX),
        }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.link {
            Some(link) => write!(f, "{} {link}", self.text),
            None => f.write_str(&self.text),
        }
    }
}

/// One that is left open would reverse the link after it.
fn is_direction_mark(c: char) -> bool {
    matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Adds the company's name to a symbol such as 042700.KS, since few people know a company by its number.
fn who(symbol: &str, dataset: &Dataset) -> String {
    let instrument = dataset.instruments.iter().find(|instrument| instrument.symbol == symbol);
    match instrument.and_then(|instrument| instrument.names.first()) {
        Some(name) if symbol.starts_with(|c: char| c.is_ascii_digit()) => {
            format!("{symbol} ({})", shortened(name, NAME_CHARS_MAX))
        }
        _ => title(symbol, dataset),
    }
}

/// Names a move that people have been told of.
fn reference(dataset: &Dataset, key: &TriggerKey) -> String {
    let noun = match key.direction {
        Direction::Down => "fall",
        Direction::Up => "rise",
    };
    format!("{}: the {noun} at {}", who(&key.symbol, dataset), clock(key.at, dataset.zone))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, Instrument, location};

    #[test]
    fn only_a_symbol_of_digits_gets_its_companys_name() {
        let mut dataset = Config::load(location::BUNDLED).unwrap().datasets.remove(0);
        let (symbol, names) = ("042700.KS".to_owned(), vec!["한미반도체".to_owned()]);
        dataset.instruments.insert(0, Instrument { symbol, names, is_listed: false });

        let named = ["042700.KS", "005930.KS", "AAPL"].map(|symbol| who(symbol, &dataset));

        assert_eq!(named, ["042700.KS (한미반도체)", "005930.KS", "AAPL"]);
    }
}
