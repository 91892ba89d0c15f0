//! Finds the symbols that a segment mentions, each with a confidence.
//!
//! A form that only tickers have (`$AAPL`, `NASDAQ: AAPL`, `(AAPL)`) is nearly certain. A bare ticker must be in capitals,
//! and a company's name must begin with a capital. Both are whole words, but for a particle at the end. One that could mean
//! something else (Snap, Apple, AI) is returned with that [`Doubt`], for the caller to settle.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use rust_decimal::Decimal;

use super::words::{Word, is_all_capitals, is_hangul, lower_case, without, words};
use crate::config::{Instrument, Vocabulary};
use crate::input::tags::EXCHANGES;

/// Confidence by form of mention: a form only tickers have, a name of several words, a name of one word, a
/// bare ticker.
const FORMAL: Decimal = Decimal::from_parts(95, 0, 0, false, 2);
const LONG_NAME: Decimal = Decimal::from_parts(90, 0, 0, false, 2);
const SHORT_NAME: Decimal = Decimal::from_parts(80, 0, 0, false, 2);
pub(super) const BARE_TICKER: Decimal = Decimal::from_parts(70, 0, 0, false, 2);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mention<'i> {
    pub symbol: &'i str,
    /// How sure it is, from 0 to 1, once any doubt is settled.
    pub confidence: Decimal,
    /// Its bytes in the segment.
    pub span: Range<usize>,
    pub doubt: Option<Doubt>,
}

/// What else a mention could be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Doubt {
    EverydayWord,
    Abbreviation,
}

/// Instruments, indexed so that a text is compared only with those that it may mention.
#[derive(Clone, Debug)]
pub(super) struct Directory {
    instruments: Vec<Instrument>,
    /// By ticker and by the first word of each name, in lower case.
    by_word: HashMap<String, Vec<usize>>,
    /// Those with a name that may begin anywhere in a word.
    unspaced: Vec<usize>,
}

impl Directory {
    pub(super) fn new(instruments: Vec<Instrument>) -> Self {
        let (mut by_word, mut unspaced) = (HashMap::<_, Vec<_>>::new(), Vec::new());
        for (at, instrument) in instruments.iter().enumerate() {
            by_word.entry(instrument.symbol.to_lowercase()).or_default().push(at);
            for name in &instrument.names {
                if is_written_without_spaces(name) {
                    unspaced.push(at);
                } else if let Some(first) = words(name).into_iter().next() {
                    by_word.entry(first.lower).or_default().push(at);
                }
            }
        }
        Self { instruments, by_word, unspaced }
    }

    /// The configured spelling of `ticker`.
    pub(super) fn symbol(&self, ticker: &str) -> Option<&str> {
        let likely = self.by_word.get(&ticker.to_lowercase())?.iter();
        likely
            .map(|at| self.instruments[*at].symbol.as_str())
            .find(|symbol| symbol.eq_ignore_ascii_case(ticker))
    }

    /// Every mention in `text` that is not part of another company's longer name.
    pub(super) fn mentions(
        &self,
        text: &str,
        words: &[Word<'_>],
        vocabulary: &Vocabulary,
    ) -> Vec<Mention<'_>> {
        let segment = Segment {
            text,
            words,
            stems: words.iter().map(|word| word.stems(&vocabulary.particles)).collect(),
            ruled_out: without(&lower_case(words), &vocabulary.not_companies)
                .into_iter()
                .map(str::is_empty)
                .collect(),
            everyday: &vocabulary.everyday,
        };
        let indexed =
            segment.stems.iter().flatten().filter_map(|stem| self.by_word.get(&stem.to_lowercase()));
        let likely: BTreeSet<&usize> = indexed.flatten().chain(&self.unspaced).collect();
        let all: Vec<Mention> =
            likely.into_iter().flat_map(|at| segment.mentions(&self.instruments[*at])).collect();
        let is_inside = |inner: &Mention, outer: &Mention| {
            let (a, b) = (&inner.span, &outer.span);
            inner.symbol != outer.symbol && a != b && b.start <= a.start && a.end <= b.end
        };
        all.iter().filter(|inner| !all.iter().any(|outer| is_inside(inner, outer))).cloned().collect()
    }
}

struct Segment<'a> {
    text: &'a str,
    words: &'a [Word<'a>],
    /// These two have an element for each word.
    stems: Vec<Vec<&'a str>>,
    ruled_out: Vec<bool>,
    everyday: &'a BTreeSet<String>,
}

impl Segment<'_> {
    fn mentions<'i>(&self, instrument: &'i Instrument) -> Vec<Mention<'i>> {
        let places = 0..self.words.len();
        let mut mentions: Vec<_> = places.clone().filter_map(|at| self.ticker(at, instrument)).collect();
        for name in &instrument.names {
            if is_written_without_spaces(name) {
                mentions.extend(self.text.match_indices(name.as_str()).map(|(start, _)| Mention {
                    symbol: &instrument.symbol,
                    confidence: SHORT_NAME,
                    span: start..start + name.len(),
                    doubt: None,
                }));
            } else {
                let name = words(name);
                mentions.extend(places.clone().filter_map(|at| self.name(at, &name, instrument)));
            }
        }
        mentions
    }

    /// The mention, if the word at `at` is the ticker.
    fn ticker<'i>(&self, at: usize, instrument: &'i Instrument) -> Option<Mention<'i>> {
        let (word, symbol) = (&self.words[at], instrument.symbol.as_str());
        let stem = *self.stems[at].iter().find(|stem| stem.eq_ignore_ascii_case(symbol))?;
        let (start, end) = (word.start(), word.start() + stem.len());
        let formal = Mention { symbol, confidence: FORMAL, span: start..end, doubt: None };
        if word.before.ends_with('$') {
            return Some(Mention { span: start - 1..end, ..formal });
        }
        if stem != symbol {
            return None;
        }
        if follows_exchange(word.before) || (word.before.ends_with('(') && word.after.starts_with(')')) {
            return Some(formal);
        }
        // Of thousands of tickers, many are also abbreviations: AI, IT, CEO.
        let doubt = if instrument.is_listed || is_all_capitals(self.text) {
            Some(Doubt::Abbreviation)
        } else {
            self.everyday.contains(&stem.to_lowercase()).then_some(Doubt::EverydayWord)
        };
        (symbol.len() > 1 && !self.ruled_out[at]).then_some(Mention {
            confidence: BARE_TICKER,
            doubt,
            ..formal
        })
    }

    /// The mention, if `name` begins at `at`.
    fn name<'i>(&self, at: usize, name: &[Word<'_>], instrument: &'i Instrument) -> Option<Mention<'i>> {
        let (last, leading) = name.split_last()?;
        let end = at + leading.len();
        let stem = self.stems.get(end)?.iter().find(|stem| is_name(stem, last))?;
        if !self.words[at..].iter().zip(leading).all(|(found, wanted)| is_name(found.text, wanted)) {
            return None;
        }
        let span = self.words[at].start()..self.words[end].start() + stem.len();
        let long = Mention { symbol: &instrument.symbol, confidence: LONG_NAME, span, doubt: None };
        if !leading.is_empty() {
            return Some(long);
        }
        let is_everyday = if instrument.is_listed {
            // Nobody has checked a long list for everyday words. In Korean few have more than two syllables.
            !stem.contains(is_hangul) || stem.chars().count() <= 2
        } else {
            self.everyday.contains(&last.lower) && !self.is_proper_noun(at)
        };
        let doubt = is_everyday.then_some(Doubt::EverydayWord);
        (!self.ruled_out[at]).then_some(Mention { confidence: SHORT_NAME, doubt, ..long })
    }

    /// Whether the word is possessive, or has a capital that neither a sentence's start nor title case explains.
    fn is_proper_noun(&self, at: usize) -> bool {
        let word = &self.words[at];
        let is_lower = |word: &Word| word.text.starts_with(char::is_lowercase);
        // Title case leaves only short words without a capital.
        let is_sentence_case = self.words.iter().any(|word| is_lower(word) && word.text.len() > 4);
        match self.words[..at].last() {
            None => word.after.starts_with(['\'', '’']),
            Some(previous) => is_sentence_case && is_lower(previous) && previous.after.starts_with(' '),
        }
    }
}

fn follows_exchange(before: &str) -> bool {
    let Some(before) = before.trim_end().strip_suffix(':') else { return false };
    let exchange = before.trim_end().rsplit(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
    EXCHANGES.contains(&exchange.to_lowercase().as_str())
}

/// Compares without case, except that a name's capital must be a capital in the text too.
fn is_name(found: &str, wanted: &Word<'_>) -> bool {
    let capital = |word: &str| word.starts_with(char::is_uppercase);
    (capital(found) || !capital(wanted.text)) && found.to_lowercase() == wanted.lower
}

/// Chinese and Japanese have no spaces between words.
fn is_written_without_spaces(name: &str) -> bool {
    name.chars().any(|c| matches!(c, '\u{3040}'..='\u{30ff}' | '\u{3400}'..='\u{9fff}'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::config::location::BUNDLED;
    use crate::news::extraction::Finding;
    use crate::news::extraction::rules::RulesExtractor;

    fn findings(text: &str, instruments: &[Instrument]) -> Vec<Finding> {
        let mut config = Config::load(BUNDLED).unwrap();
        config.datasets[0].instruments = instruments.to_vec();
        RulesExtractor::new(&config).findings(&[text.to_owned()], &[])
    }

    fn found(text: &str) -> Vec<(String, String)> {
        let instrument = |symbol: &str, names: &[&str]| Instrument {
            symbol: symbol.to_owned(),
            names: names.iter().map(ToString::to_string).collect(),
            is_listed: false,
        };
        let instruments = [
            instrument("AAPL", &["Apple", "Apple Inc"]),
            instrument("AMD", &["Advanced Micro Devices"]),
            instrument("AMZN", &["Amazon", "Amazon.com"]),
            instrument("SNAP", &["Snap", "Snap Inc"]),
            instrument("005930", &["삼성전자"]),
            instrument("005380", &["현대차"]),
            instrument("003550", &["LG"]),
            instrument("APLE", &["Apple Hospitality"]),
            instrument("6501", &["日立"]),
            instrument("6305", &["日立建機"]),
            instrument("ANDX", &["&"]),
        ];
        let mentions = findings(text, &instruments).into_iter();
        mentions.map(|mention| (mention.symbol, mention.matched)).collect()
    }

    fn symbols(text: &str) -> Vec<String> {
        found(text).into_iter().map(|(symbol, _)| symbol).collect()
    }

    #[test]
    fn ticker_is_known_by_its_form() {
        for text in
            ["Buy $AAPL now", "buy $aapl", "Apple (NASDAQ: AAPL)", "up (AAPL)", "Nasdaq:AAPL", "AAPL rises"]
        {
            assert_eq!(symbols(text), ["AAPL"], "{text}");
        }
    }

    #[test]
    fn ticker_inside_a_word_or_in_small_letters_is_none() {
        for text in ["AAPLE rises", "the amd64 build", "amd rises", "XAMD"] {
            assert_eq!(symbols(text), Vec::<String>::new(), "{text}");
        }
    }

    #[test]
    fn company_is_known_by_its_names() {
        assert_eq!(found("Apple's shares rise"), [("AAPL".into(), "Apple".into())]);
        assert_eq!(found("Shares of Apple Inc. fell"), [("AAPL".into(), "Apple Inc".into())]);
        assert_eq!(found("ADVANCED MICRO DEVICES rises"), [("AMD".into(), "ADVANCED MICRO DEVICES".into())]);
        assert_eq!(found("Amazon.com opens a store"), [("AMZN".into(), "Amazon.com".into())]);
        assert_eq!(found("삼성전자가 올랐다"), [("005930".into(), "삼성전자".into())]);
        assert_eq!(found("Profit & loss"), []);
    }

    #[test]
    fn everyday_word_is_no_company() {
        for text in [
            "Apple pie recipe wins the company prize",
            "An apple a day keeps analysts away",
            "Apple season begins",
            "A snap decision by the chief executive",
            "Snap election called; investors worry",
            "Snap-on raises sales",
            "Fires in the Amazon rainforest, company says",
            "Pineapple shares a shelf",
            "Stocks Snap Three-Day Losing Streak",
            "Ten Ways to Snap Better Photos",
            "SNAP JUDGMENT ON STOCKS",
        ] {
            assert_eq!(symbols(text), Vec::<String>::new(), "{text}");
        }
    }

    #[test]
    fn everyday_word_is_a_company_where_the_text_says_so() {
        assert_eq!(symbols("Snap shares tumble"), ["SNAP"]);
        assert_eq!(symbols("What comes next for Apple"), ["AAPL"]);
        assert_eq!(symbols("Apple's Next Act"), ["AAPL"]);
        assert_eq!(symbols("SNAP stock falls"), ["SNAP"]);
        assert_eq!(symbols("Apple and Amazon report record revenue"), ["AAPL", "AMZN"]);
    }

    #[test]
    fn most_confident_mention_counts() {
        let instruments = [Instrument { symbol: "AMD".into(), names: vec![], is_listed: false }];
        let mention = &findings("AMD is sued (NASDAQ: AMD)", &instruments)[0];
        assert_eq!(mention.confidence, FORMAL);
    }

    #[test]
    fn company_of_a_long_list_needs_more_than_a_word() {
        let block = Instrument {
            symbol: "AI".into(),
            names: vec!["Stripe".into(), "Stripe Inc".into()],
            is_listed: true,
        };
        let is_found = |text: &str| !findings(text, std::slice::from_ref(&block)).is_empty();
        assert!(!is_found("AI stocks rally"));
        assert!(!is_found("Stripe patterns are back"));
        assert!(is_found("Shares of Stripe rise"));
        assert!(is_found("Stripe Inc hires"));
        assert!(is_found("Strong year (NYSE: AI)"));
    }

    #[test]
    fn particle_or_punctuation_may_follow_a_name_without_a_space() {
        assert_eq!(found("AMD가 올랐다"), [("AMD".into(), "AMD".into())]);
        for text in [
            "현대차에서는",
            "현대차로부터",
            "‘현대차’는",
            "기아·현대차",
            "현대차ㆍ기아",
            "[속보]현대차,",
            "(005380)는",
        ] {
            assert_eq!(symbols(text), ["005380"], "{text}");
        }
    }

    #[test]
    fn name_inside_a_longer_name_is_none() {
        assert_eq!(found("현대차증권이 LG전자와 르노삼성전자를"), []);
        assert_eq!(symbols("Apple Hospitality shares rise"), ["APLE"]);
        assert_eq!(symbols("Apple Hospitality and Apple shares rise"), ["AAPL", "APLE"]);
        assert_eq!(symbols("日立建機が上昇"), ["6305"]);
    }
}
