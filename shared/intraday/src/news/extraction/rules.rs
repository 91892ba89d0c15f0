//! An extractor made of rules: the same text always gives the same findings.
//!
//! Each segment gives one finding per symbol and kind of event. If no event is recognised, the kind is
//! [`EventKind::Other`] and the confidence is halved: it is only a mention. A headline that tells of the move of
//! the whole market or of a sector mentions the symbol `*`.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

use super::kinds::{Sign, signs};
use super::symbols::{BARE_TICKER, Directory, Doubt, Mention};
use super::words::{lower_case, words};
use super::{Candidate, EventKind, Finding};
use crate::config::{Config, Instrument, Vocabulary};
use crate::explain::evidence::TAGGED;
use crate::explain::headline::{Headline, Mover, split_publisher};
use crate::explain::trigger::MARKET;
use crate::input::tags::without_exchange;

/// The rules' name in [`Finding::read_by`].
pub const READER: &str = "rules";
/// Factor for the confidence of a mention without an event.
const MERE_MENTION: Decimal = Decimal::from_parts(5, 0, 0, false, 1);

#[derive(Clone, Debug)]
pub struct RulesExtractor {
    directory: Directory,
    vocabulary: Vocabulary,
}

impl RulesExtractor {
    /// Takes the instruments of every dataset. One that is in several keeps all of its names.
    pub fn new(config: &Config) -> Self {
        let mut instruments: BTreeMap<&str, Instrument> = BTreeMap::new();
        for instrument in config.datasets.iter().flat_map(|dataset| &dataset.instruments) {
            instruments
                .entry(&instrument.symbol)
                .and_modify(|known| known.names.extend(instrument.names.iter().cloned()))
                .or_insert_with(|| instrument.clone());
        }
        Self {
            directory: Directory::new(instruments.into_values().collect()),
            vocabulary: config.vocabulary.clone(),
        }
    }

    /// `tags` are the tickers that the provider sent with the item.
    pub fn findings(&self, segments: &[String], tags: &[String]) -> Vec<Finding> {
        let segments = without_publisher(segments);
        let Some(headline) = segments.first() else { return Vec::new() };
        let tagged = self.configured(tags);
        let mut found: Vec<Finding> =
            segments.iter().enumerate().flat_map(|(index, text)| self.read(index, text, &tagged)).collect();
        // Providers also tag rivals and suppliers, so only an item's single tag is taken for the subject of its headline.
        let is_subject = tags.len() == 1 && found.iter().all(|finding| finding.segment > 0);
        for symbol in tagged {
            let signs = if is_subject { self.signs(headline) } else { Vec::new() };
            if !signs.is_empty() || found.iter().all(|finding| finding.symbol != symbol) {
                found.extend(findings(0, symbol, &format!("{TAGGED}{symbol}"), BARE_TICKER, &signs));
            }
        }
        let read = Headline::new(headline, MARKET, &[]);
        if read.report(Mover::Market).or(read.report(Mover::Sector).filter(|one| one.has_reason)).is_some() {
            found.extend(findings(0, MARKET, "the market", BARE_TICKER, &[]));
        }
        found
    }

    /// The companies that are named or tagged, in that order. A name that may be an everyday word counts too.
    pub fn candidates(&self, segments: &[String], tags: &[String]) -> Vec<Candidate> {
        let named = without_publisher(segments).into_iter().flat_map(|text| {
            let mentions = self.directory.mentions(text, &words(text), &self.vocabulary).into_iter();
            mentions
                .filter(|one| one.doubt != Some(Doubt::Abbreviation))
                .map(|one| (one.symbol, &text[one.span]))
        });
        let mut seen = BTreeSet::new();
        named
            .chain(self.configured(tags).into_iter().map(|symbol| (symbol, symbol)))
            .filter(|(symbol, _)| seen.insert(*symbol))
            .map(|(symbol, name)| Candidate { symbol: symbol.to_owned(), name: name.to_owned() })
            .collect()
    }

    /// The events in `text`, whichever company they concern.
    pub(super) fn signs(&self, text: &str) -> Vec<Sign> {
        signs(&lower_case(&words(text)), &self.vocabulary)
    }

    fn configured(&self, tags: &[String]) -> BTreeSet<&str> {
        tags.iter()
            .filter_map(|tag| {
                // A spreadsheet drops the zeros of a Korean code.
                let padded = || self.directory.symbol(&format!("{:06}", tag.parse::<u32>().ok()?));
                self.directory
                    .symbol(tag)
                    .or_else(|| self.directory.symbol(without_exchange(tag)?))
                    .or_else(padded)
            })
            .collect()
    }

    fn read(&self, segment: usize, text: &str, tagged: &BTreeSet<&str>) -> Vec<Finding> {
        let words = words(text);
        let mut mentions = self.directory.mentions(text, &words, &self.vocabulary);
        if mentions.is_empty() {
            return Vec::new();
        }
        // A name reports no event, even that of Acme Acquisition Corp.
        let is_name = |at| mentions.iter().any(|one| one.doubt.is_none() && one.span.contains(&at));
        let rest: Vec<&str> =
            words.iter().map(|word| if is_name(word.start()) { "" } else { &word.lower }).collect();
        let signs = signs(&rest, &self.vocabulary);
        let is_about_a_company = !signs.is_empty()
            || self.vocabulary.company_context.iter().any(|phrase| phrase.matches(&rest).next().is_some());
        mentions.retain(|mention| match mention.doubt {
            None => true,
            Some(Doubt::EverydayWord) if is_about_a_company => true,
            Some(_) => tagged.contains(mention.symbol),
        });
        mentions.sort_by_key(|mention| (mention.symbol, -mention.confidence));
        mentions.dedup_by_key(|mention| mention.symbol);
        let found = mentions.into_iter().flat_map(|Mention { symbol, confidence, span, .. }| {
            findings(segment, symbol, &text[span], confidence, &signs)
        });
        found.collect()
    }
}

/// A publisher may have the name of a company. Aggregators end the headline with it, and often the text.
fn without_publisher(segments: &[String]) -> Vec<&str> {
    let publisher = segments.first().and_then(|headline| split_publisher(headline).1);
    let cut = |text| Some(str::strip_suffix(text, publisher?)?.trim_end_matches([' ', '-']));
    segments.iter().map(|text| cut(text).unwrap_or(text)).collect()
}

/// One finding for each of `signs`, or a mere mention.
fn findings(segment: usize, symbol: &str, name: &str, confidence: Decimal, signs: &[Sign]) -> Vec<Finding> {
    let finding = |kind, confidence: Decimal, matched| Finding {
        segment,
        symbol: symbol.to_owned(),
        kind,
        confidence: confidence.normalize(),
        matched,
        read_by: READER.to_owned(),
    };
    if signs.is_empty() {
        return vec![finding(EventKind::Other, confidence * MERE_MENTION, name.to_owned())];
    }
    signs.iter().map(|(kind, sign)| finding(*kind, confidence, format!("{name}, {sign}"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::location::BUNDLED;

    fn findings(text: &str) -> Vec<(String, EventKind, String, String)> {
        read("", text, &[])
    }

    /// `more` is added to the configuration.
    fn read(more: &str, text: &str, tags: &[&str]) -> Vec<(String, EventKind, String, String)> {
        let extractor = RulesExtractor::new(&Config::load(&format!("{BUNDLED}\n{more}")).unwrap());
        let tags: Vec<String> = tags.iter().map(ToString::to_string).collect();
        let findings = extractor.findings(&[text.to_owned()], &tags).into_iter();
        findings
            .map(|found| (found.symbol, found.kind, found.confidence.to_string(), found.matched))
            .collect()
    }

    fn row(
        symbol: &str,
        kind: EventKind,
        confidence: &str,
        matched: &str,
    ) -> (String, EventKind, String, String) {
        (symbol.to_owned(), kind, confidence.to_owned(), matched.to_owned())
    }

    #[test]
    fn finding_says_who_and_what_and_on_which_words_it_rests() {
        assert_eq!(
            findings("Apple quarterly earnings beat expectations"),
            [row("AAPL", EventKind::Earnings, "0.8", "Apple, earnings")]
        );
    }

    #[test]
    fn each_symbol_has_a_finding_of_each_kind() {
        assert_eq!(
            findings("Intel sues $AMD over a recall"),
            [
                row("AMD", EventKind::Legal, "0.95", "$AMD, sues"),
                row("AMD", EventKind::Product, "0.95", "$AMD, recall"),
                row("INTC", EventKind::Legal, "0.8", "Intel, sues"),
                row("INTC", EventKind::Product, "0.8", "Intel, recall"),
            ]
        );
    }

    #[test]
    fn mention_without_an_event_is_worth_half() {
        assert_eq!(findings("Tesla shares are up"), [row("TSLA", EventKind::Other, "0.4", "Tesla")]);
    }

    #[test]
    fn text_about_nobody_has_no_finding() {
        assert_eq!(findings("Regulator files a lawsuit against a baker of apple pie"), []);
    }

    #[test]
    fn single_tag_is_the_subject_of_a_headline_that_names_nobody() {
        let mention = || row("TSLA", EventKind::Other, "0.35", "tagged TSLA");
        assert_eq!(
            read("", "Carmaker is sued", &["tsla"]),
            [row("TSLA", EventKind::Legal, "0.7", "tagged TSLA, sued")]
        );
        assert_eq!(read("", "Rivian is sued", &["RIVN", "TSLA"]), [mention()]);
        assert_eq!(read("", "Rivian is sued", &["NASDAQ:RIVN", "Nasdaq:TSLA"]), [mention()]);
        assert_eq!(
            read("", "Intel is sued", &["TSLA"]),
            [row("INTC", EventKind::Legal, "0.8", "Intel, sued"), mention()]
        );
        assert_eq!(read("", "Carmaker is sued", &["Tesla"]), []);
    }

    #[test]
    fn tag_settles_a_doubtful_mention() {
        for (text, found) in [
            ("Apple Looks Ahead", row("AAPL", EventKind::Other, "0.4", "Apple")),
            ("AAPL IS SUED IN TEXAS", row("AAPL", EventKind::Legal, "0.7", "AAPL, sued")),
        ] {
            assert_eq!(findings(text), []);
            assert_eq!(read("", text, &["AAPL", "SPY"]), [found]);
        }
    }

    #[test]
    fn name_may_equal_its_own_ticker_only() {
        assert_eq!(
            findings("Snap soars on takeover offer"),
            [row("SNAP", EventKind::Merger, "0.8", "Snap, takeover")]
        );
        for names in ["'Amd'", "'Teva', 'TEVA'"] {
            let text = format!("{BUNDLED}\n[[datasets.us8.instruments]]\nsymbol = 'TEVA'\nnames = [{names}]");
            assert!(Config::load(&text).unwrap_err().to_string().contains("used twice"), "{names}");
        }
    }

    #[test]
    fn short_name_may_stand_for_several_companies() {
        let company =
            |symbol| format!("[[datasets.us8.instruments]]\nsymbol = '{symbol}'\nnames = ['한빛누리']\n");
        let found = read(&(company("A1") + &company("A2")), "한빛누리가 급등", &[]);
        assert_eq!(found.iter().map(|one| &one.0).collect::<Vec<_>>(), ["A1", "A2"]);
    }

    #[test]
    fn publisher_is_no_company() {
        let extractor = RulesExtractor::new(&Config::load(BUNDLED).unwrap());
        let segments = ["Intel buys back shares - Microsoft Start", "Intel buys back shares Microsoft Start"];
        let found = extractor.findings(&segments.map(str::to_owned), &[]);
        assert_eq!(found.iter().map(|one| &one.symbol).collect::<Vec<_>>(), ["INTC", "INTC"]);
    }

    #[test]
    fn word_of_a_name_is_no_event() {
        let more = "[[datasets.us8.instruments]]\nsymbol = 'ACME'\nnames = ['Acme Acquisition']";
        assert_eq!(
            read(more, "Acme Acquisition moves", &[]),
            [row("ACME", EventKind::Other, "0.45", "Acme Acquisition")]
        );
    }

    #[test]
    fn configuration_adds_a_language() {
        let german = "[extraction.languages.de]\nlegal = ['*klage']\nparticles = ['s']";
        assert_eq!(
            read(german, "Teslas Sammelklage", &[]),
            [row("TSLA", EventKind::Legal, "0.8", "Tesla, sammelklage")]
        );
        let errors = Config::load(&format!("{BUNDLED}\n{}", german.replace("klage", ""))).unwrap_err();
        assert!(
            errors.0[0].starts_with("extraction.languages.de.legal[0]: \"*\" is not a phrase"),
            "{errors}"
        );
    }

    #[test]
    fn any_mix_of_scripts_and_separators_gives_each_finding_once() {
        let extractor = RulesExtractor::new(&Config::load(BUNDLED).unwrap());
        let pieces = [
            "AMD", "Apple", "Inc", "sued", "가", "에서", "ㆍ", "·", ":", "’s", "$", "(", ")", ".", " ", " ",
            "İ", "日",
        ];
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..500 {
            let text: String = (0..12).map(|_| random.choice(pieces).unwrap()).collect();
            let found = extractor.findings(std::slice::from_ref(&text), &["AMD".to_owned()]);
            let distinct: BTreeSet<_> = found.iter().map(|one| (&one.symbol, one.kind)).collect();
            assert!(distinct.len() == found.len() && found.iter().any(|one| one.symbol == "AMD"), "{text}");
        }
    }
}
