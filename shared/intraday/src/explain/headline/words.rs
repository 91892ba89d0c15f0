//! Splits a headline into words, and finds the phrases of `headline.toml` among them.

use std::ops::Range;
use std::sync::LazyLock;

use serde::Deserialize;
use unicode_normalization::UnicodeNormalization;
use unicode_segmentation::UnicodeSegmentation;

use crate::config::Phrase;

/// Written so that they are one word and end no sentence.
const SPELLINGS: [(&str, &str); 12] = [
    ("’", "'"),
    ("S&P", "SP"),
    ("U.S.", "US"),
    ("Inc.", "Inc"),
    ("Corp.", "Corp"),
    ("Co.", "Co"),
    ("Ltd.", "Ltd"),
    ("St.", "St"),
    ("vs.", "vs"),
    ("·", ", "),
    ("↑", " 상승"),
    ("↓", " 하락"),
];

pub(super) static WORDS: LazyLock<Words> = LazyLock::new(|| {
    toml::from_str(include_str!("../headline.toml")).expect("the bundled phrases are valid")
});

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Words {
    pub up: Phrases,
    pub down: Phrases,
    pub lifts: Phrases,
    pub sinks: Phrases,
    pub drives: Phrases,
    pub shares: Phrases,
    pub own_shares: Phrases,
    pub clause_openers: Phrases,
    pub fillers: Phrases,
    pub idioms: Phrases,
    pub after_move: Phrases,
    pub reasons: Phrases,
    pub not_reasons: Phrases,
    pub reasons_to_rise: Phrases,
    pub reasons_to_fall: Phrases,
    pub price_talk: Phrases,
    pub reasons_before: Phrases,
    pub market: Phrases,
    pub market_first: Phrases,
    pub sector: Phrases,
    pub sector_nouns: Phrases,
    pub periods: Phrases,
    pub present_periods: Phrases,
    pub records: Phrases,
    pub recaps: Phrases,
    pub conditions: Phrases,
    pub opinions: Phrases,
    pub relations: Phrases,
    pub relations_before: Phrases,
    pub results: Phrases,
    pub routine: Phrases,
    pub common: Phrases,
}

#[derive(Deserialize)]
pub(super) struct Phrases(Vec<Phrase>);

impl Phrases {
    /// How many of the first `words` match.
    pub fn start(&self, words: &[&str]) -> Option<usize> {
        self.0.iter().filter_map(|phrase| phrase.match_start(words)).max()
    }

    pub fn places(&self, words: &[&str]) -> Vec<Range<usize>> {
        (0..words.len()).filter_map(|at| Some(at..at + self.start(&words[at..])?)).collect()
    }

    pub fn occur_in(&self, words: &[&str]) -> bool {
        (0..words.len()).any(|at| self.start(&words[at..]).is_some())
    }

    /// The text of `words` without those that match.
    pub fn removed_from(&self, words: &[String]) -> String {
        let mut words = borrowed(words);
        for place in self.places(&words) {
            words[place].fill("");
        }
        words.join(" ")
    }
}

pub(super) fn is_number(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_digit())
}

pub(super) fn respelled(text: &str) -> String {
    SPELLINGS.iter().fold(text.nfc().collect(), |text: String, (written, read)| text.replace(written, read))
}

pub(super) fn words(text: &str) -> Vec<&str> {
    // Unicode takes `NASDAQ:AAPL` for one word.
    let words = text.split_word_bounds().flat_map(|word| word.split(':'));
    let words = words.filter(|word| *word == "," || word.contains(char::is_alphanumeric));
    words.map(|word| word.strip_suffix("'s").unwrap_or(word)).collect()
}

pub(super) fn lower_case(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| word.to_lowercase()).collect()
}

pub(super) fn borrowed(words: &[String]) -> Vec<&str> {
    words.iter().map(String::as_str).collect()
}
