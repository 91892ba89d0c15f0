//! Which headlines a model is shown for a move. Generous, since the model does the judging. Pure.

use crate::config::Dataset;
use crate::explain::trigger::MARKET;

/// A headline with one of these is about more than one company.
const BROAD_WORDS: [&str; 12] = [
    "stocks",
    "sector",
    "sectors",
    "equities",
    "markets",
    "stock market",
    "wall street",
    "s&p 500",
    "증시",
    "코스피",
    "코스닥",
    "업종",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::explain) enum Relation {
    /// The headline has the company's name or ticker, in whatever sense.
    Named,
    /// It is about a sector or the market.
    Broad,
    /// Only its text or its tags lead to the company or the benchmark.
    Linked,
}

pub(in crate::explain) struct Scope<'a> {
    pub symbol: &'a str,
    pub names: &'a [String],
    benchmark: Option<&'a str>,
}

impl<'a> Scope<'a> {
    pub fn new(dataset: &'a Dataset, symbol: &'a str) -> Self {
        let instrument = dataset.instruments.iter().find(|instrument| instrument.symbol == symbol);
        Self {
            symbol,
            names: instrument.map_or(&[], |one| &one.names),
            benchmark: dataset.benchmark.as_deref(),
        }
    }

    /// `found` are the symbols that the item has findings about.
    pub fn relation(&self, title: &str, found: &[String]) -> Option<Relation> {
        let (lower, is_found) = (title.to_lowercase(), |symbol: &str| found.iter().any(|one| one == symbol));
        let has_ticker = is_found(self.symbol) && (self.symbol == MARKET || has_word(title, self.symbol));
        if has_ticker || self.names.iter().any(|name| has_word(&lower, &name.to_lowercase())) {
            Some(Relation::Named)
        } else if is_found(MARKET) || BROAD_WORDS.iter().any(|word| has_word(&lower, word)) {
            Some(Relation::Broad)
        } else {
            (is_found(self.symbol) || self.benchmark.is_some_and(is_found)).then_some(Relation::Linked)
        }
    }
}

/// Only Latin letters continue a word, since Korean attaches its particles.
fn has_word(text: &str, word: &str) -> bool {
    let is_letter = |c: char| c.is_ascii_alphabetic();
    text.match_indices(word)
        .any(|(at, _)| !text[..at].ends_with(is_letter) && !text[at + word.len()..].starts_with(is_letter))
}
