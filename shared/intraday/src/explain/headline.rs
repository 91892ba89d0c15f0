//! Reads what a headline says about a price: who moves, which way, and whether it gives a reason. Pure.
//!
//! It knows word order and the phrases in `headline.toml`, but no grammar. In doubt it finds nothing.

mod sentence;
mod words;

use std::collections::BTreeSet;

use rust_decimal::Decimal;
use unicode_segmentation::UnicodeSegmentation;

use self::sentence::{Sentence, direction, is_intransitive, names_a_period};
use self::words::{WORDS, borrowed, is_number, lower_case, respelled, words};
use super::tone::Tone;
use super::trigger::Direction;

const SENTENCE_ENDS: [&str; 11] = [". ", "! ", ": ", "; ", " - ", " -- ", " – ", "—", " | ", "…", "..."];
/// A longer end of a headline is no publisher's name.
const PUBLISHER_WORDS_MAX: usize = 4;
/// Fewer words are a label such as "Markets Wrap", and state nothing.
const STATEMENT_WORDS_MIN: usize = 3;
/// As in "bid" and "oil".
const KEYWORD_BYTES_MIN: usize = 3;

/// Whose move a headline may tell of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mover {
    Company,
    Sector,
    Market,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Report {
    pub direction: Direction,
    pub has_reason: bool,
    /// In per cent, if it states that.
    pub size: Option<Decimal>,
}

#[derive(Debug)]
pub struct Headline {
    sentences: Vec<Sentence>,
}

/// `title` without the " - Publisher" that aggregators append, and that publisher.
pub fn split_publisher(title: &str) -> (&str, Option<&str>) {
    let is_name = |end: &str| {
        let written = words(end);
        // A domain is one word, and a name may have "of" or "the".
        let is_prose =
            written.iter().skip(1).any(|word| word.len() > 3 && word.chars().all(char::is_lowercase));
        let words = lower_case(&written);
        let words = borrowed(&words);
        words.len() <= PUBLISHER_WORDS_MAX
            && !is_prose
            && !matches!(words.last(), Some(&("inc" | "corp")))
            && !end.contains(['$', '(', '?'])
            && Tone::of(end, "") == Tone::Unclear
            && !WORDS.shares.occur_in(&words)
    };
    match title.rsplit_once(" - ") {
        Some((text, end)) if text.unicode_words().count() >= STATEMENT_WORDS_MIN && is_name(end) => {
            (text, Some(end))
        }
        _ => (title, None),
    }
}

impl Headline {
    /// `symbol` and `names` are those of the company in question.
    pub fn new(title: &str, symbol: &str, names: &[String]) -> Self {
        let names: Vec<_> = names.iter().map(|name| lower_case(&words(&respelled(name)))).collect();
        // A colon that follows an exchange is inside the brackets around a ticker.
        let text =
            respelled(split_publisher(title).0).replace(&format!(": {symbol})"), &format!(" {symbol})"));
        let text = SENTENCE_ENDS.iter().fold(text.replace('?', "?\n"), |text, end| text.replace(end, "\n"));
        Self { sentences: text.lines().map(|text| Sentence::new(text, symbol, &names)).collect() }
    }

    /// The day's move of `mover` that it states, if any. One with a reason comes first.
    pub fn report(&self, mover: Mover) -> Option<Report> {
        let is_caveat = |label: &Sentence| {
            label.words.len() < STATEMENT_WORDS_MIN && WORDS.conditions.occur_in(&borrowed(&label.words))
        };
        let stated = self.sentences.iter().take_while(|sentence| !is_caveat(sentence));
        let reports = stated.enumerate().flat_map(|(at, sentence)| {
            sentence.reports(mover).into_iter().map(move |report| Report {
                has_reason: report.has_reason
                    || (mover == Mover::Company
                        && !sentence.moves_the_market()
                        && self.explains_beside(at, report.direction)),
                ..report
            })
        });
        let reaction = (mover == Mover::Company).then(|| self.reaction()).flatten();
        reports.chain(reaction).min_by_key(|report| !report.has_reason)
    }

    pub fn names_the_company(&self) -> bool {
        self.sentences.iter().any(|sentence| !sentence.names.is_empty())
    }

    /// Whether the company speaks for itself: "Acme cuts its forecast", but not "Lorne cuts its Acme forecast".
    pub fn is_announcement(&self) -> bool {
        let lead = |sentence: &Sentence| {
            Some(
                sentence.words[..sentence.names.first()?.start]
                    .iter()
                    .filter(|word| !is_number(word))
                    .count(),
            )
        };
        self.sentences.iter().find_map(lead).is_none_or(|words| words <= 1)
    }

    pub fn tells_of_results(&self) -> bool {
        self.any(|words| WORDS.results.occur_in(words))
    }

    /// What it calls the sectors that it tells of, as "chip" for "chip stocks" and "chipmakers".
    pub fn sector_words(&self) -> Vec<String> {
        let mut found = Vec::new();
        for sentence in &self.sentences {
            for place in sentence.subjects(Mover::Sector) {
                let before = &sentence.words[place.start.saturating_sub(1)..place.start];
                let word = sentence.words[place].iter().chain(before).find_map(|word| keyword(word));
                found.extend(
                    word.map(|word| word.trim_end_matches("maker").trim_end_matches('주').to_owned()),
                );
            }
        }
        found.retain(|word| !word.is_empty());
        found
    }

    /// A preview, an opinion or a question.
    pub fn is_opinion(&self) -> bool {
        self.sentences.iter().any(Sentence::is_opinion)
    }

    /// Whether it has a word that, in the evening, tells of the session that has ended.
    pub fn is_recap(&self) -> bool {
        self.any(|words| WORDS.recaps.occur_in(words))
    }

    pub fn looks_back(&self) -> bool {
        self.any(names_a_period)
    }

    /// Whether the company is only named beside another: "Acme rival cuts its forecast", "Lorne soars on deal with Acme".
    pub fn is_about_another(&self) -> bool {
        let Some(sentence) = self.sentences.iter().find(|sentence| !sentence.names.is_empty()) else {
            return false;
        };
        let (words, name) = (borrowed(&sentence.words), &sentence.names[0]);
        let is_move = |at: usize| {
            direction(&words[at..]).is_some_and(|(_, length)| is_intransitive(&words[at + length..]))
        };
        // "Stocks rise; Acme reports" has no tone of Acme's.
        let is_aside =
            self.sentences.iter().any(|other| other.moves_other_shares() || other.moves_the_market())
                && Tone::of(&words.join(" "), "") == Tone::Unclear;
        WORDS.relations.start(&words[name.end..]).is_some()
            || WORDS.relations_before.places(&words).iter().any(|place| place.end == name.start)
            || (1..name.start).any(is_move)
            || sentence.moves_other_shares()
            || is_aside
    }

    /// Its text without the words for what large companies do on most days.
    pub fn without_routine(&self) -> String {
        let rest = self.sentences.iter().map(|sentence| WORDS.routine.removed_from(&sentence.words));
        rest.collect::<Vec<_>>().join(". ")
    }

    /// The words that tell its subject from others.
    pub fn keywords(&self) -> BTreeSet<String> {
        let words = self.sentences.iter().flat_map(|sentence| {
            let words = sentence.words.iter().enumerate();
            words.filter(|(at, _)| !sentence.is_name(*at)).map(|(_, word)| word.as_str())
        });
        words.filter_map(keyword).map(str::to_owned).collect()
    }

    fn any(&self, test: impl Fn(&[&str]) -> bool) -> bool {
        self.sentences.iter().any(|sentence| test(&borrowed(&sentence.words)))
    }

    /// "Acme stock tumbles. Lorne downgrades it": a sentence other than that at `own` states news of the same tone.
    fn explains_beside(&self, own: usize, direction: Direction) -> bool {
        let reasons = match direction {
            Direction::Up => &WORDS.reasons_to_rise,
            Direction::Down => &WORDS.reasons_to_fall,
        };
        let mut others = self.sentences.iter().enumerate().filter(|(at, _)| *at != own);
        others.any(|(_, other)| {
            let fits = match Tone::of(&WORDS.price_talk.removed_from(&other.words), "") {
                Tone::Unclear => reasons.occur_in(&borrowed(&other.words)),
                tone => tone == Tone::from(direction) && other.words.len() >= STATEMENT_WORDS_MIN,
            };
            fits && !other.is_opinion() && !other.moves_the_market()
        })
    }

    /// "Acme names a new chief, shares jump": news that begins with the company's name, and then what its shares did.
    fn reaction(&self) -> Option<Report> {
        let at = self.sentences.iter().position(|sentence| sentence.is_name(0))?;
        let first = &self.sentences[at];
        let (report, news) = match first.report_without_name() {
            Some((report, clause)) => (report, &first.words[..clause]),
            None => (self.sentences.get(at + 1)?.report_without_name()?.0, &first.words[..]),
        };
        let is_reason = news.len() >= STATEMENT_WORDS_MIN
            && first.reports(Mover::Company).is_empty()
            && !Tone::of(&news.join(" "), "").opposes(report.direction);
        let is_stated = !self.sentences[..=at].iter().any(Sentence::is_opinion);
        (is_stated && !self.is_about_another())
            .then_some(Report { has_reason: report.has_reason || is_reason, ..report })
    }
}

/// `word` without a plural ending, unless headlines on any subject have it.
fn keyword(word: &str) -> Option<&str> {
    let is_common = [&WORDS.common, &WORDS.up, &WORDS.down].iter().any(|list| list.start(&[word]).is_some());
    (word.len() >= KEYWORD_BYTES_MIN && !is_number(word) && !is_common).then(|| word.trim_end_matches('s'))
}

#[cfg(test)]
mod tests;
