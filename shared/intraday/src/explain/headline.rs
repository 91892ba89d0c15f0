//! Reads what a headline says about a price: who moves, which way, and whether it gives a reason. Pure.
//!
//! It knows word order and the phrases in `headline.toml`, but no grammar. In doubt it finds nothing.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

use serde::Deserialize;
use unicode_normalization::UnicodeNormalization;
use unicode_segmentation::UnicodeSegmentation;

use super::tone::Tone;
use super::trigger::Direction;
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
const SENTENCE_ENDS: [&str; 11] = [". ", "! ", ": ", "; ", " - ", " -- ", " – ", "—", " | ", "…", "..."];
/// A longer end of a headline is no publisher's name.
const PUBLISHER_WORDS_MAX: usize = 4;
/// Fewer words are a label such as "Markets Wrap", and state nothing.
const STATEMENT_WORDS_MIN: usize = 3;
/// The longest name of another company in a list such as "Acme, Ostermark Holdings and Lorne fall".
const LISTED_WORDS_MAX: usize = 2;

static WORDS: LazyLock<Words> =
    LazyLock::new(|| toml::from_str(include_str!("headline.toml")).expect("the bundled phrases are valid"));

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Words {
    up: Phrases,
    down: Phrases,
    lifts: Phrases,
    sinks: Phrases,
    drives: Phrases,
    shares: Phrases,
    own_shares: Phrases,
    fillers: Phrases,
    after_move: Phrases,
    reasons: Phrases,
    not_reasons: Phrases,
    reasons_before: Phrases,
    market: Phrases,
    market_first: Phrases,
    sector: Phrases,
    sector_nouns: Phrases,
    periods: Phrases,
    recaps: Phrases,
    opinions: Phrases,
    relations: Phrases,
    routine: Phrases,
    common: Phrases,
}

#[derive(Deserialize)]
struct Phrases(Vec<Phrase>);

impl Phrases {
    /// How many of the first `words` match.
    fn start(&self, words: &[&str]) -> Option<usize> {
        self.0.iter().filter_map(|phrase| phrase.match_start(words)).max()
    }

    fn places(&self, words: &[&str]) -> Vec<Range<usize>> {
        (0..words.len()).filter_map(|at| Some(at..at + self.start(&words[at..])?)).collect()
    }

    fn occur_in(&self, words: &[&str]) -> bool {
        (0..words.len()).any(|at| self.start(&words[at..]).is_some())
    }
}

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
}

#[derive(Debug)]
pub struct Headline {
    sentences: Vec<Sentence>,
}

#[derive(Debug)]
struct Sentence {
    /// In lower case and without a possessive ending. A comma is a word.
    words: Vec<String>,
    /// Where it names the company.
    names: Vec<Range<usize>>,
    is_question: bool,
}

/// `title` without the " - Publisher" that aggregators append, and that publisher.
pub fn split_publisher(title: &str) -> (&str, Option<&str>) {
    let is_name = |end: &str| {
        let words = lower_case(&words(end));
        let words = borrowed(&words);
        words.len() <= PUBLISHER_WORDS_MAX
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
        let reports = self.sentences.iter().enumerate().flat_map(|(at, sentence)| {
            sentence.reports(mover).into_iter().map(move |report| Report {
                has_reason: report.has_reason
                    || (mover == Mover::Company && self.explains_beside(at, report.direction)),
                ..report
            })
        });
        reports.min_by_key(|report| !report.has_reason)
    }

    pub fn names_the_company(&self) -> bool {
        self.sentences.iter().any(|sentence| !sentence.names.is_empty())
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
        self.any(|words| WORDS.periods.occur_in(words))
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
        WORDS.relations.start(&words[name.end..]).is_some()
            || (1..name.start).any(is_move)
            || sentence.moves_other_shares()
    }

    /// Its text without the words for what large companies do on most days.
    pub fn without_routine(&self) -> String {
        let rest = self.sentences.iter().map(|sentence| {
            let mut words = borrowed(&sentence.words);
            for place in WORDS.routine.places(&words) {
                words[place].fill("");
            }
            words.join(" ")
        });
        rest.collect::<Vec<_>>().join(". ")
    }

    /// The words that tell its subject from others, without a plural ending.
    pub fn keywords(&self) -> BTreeSet<String> {
        let is_keyword = |word: &str| {
            word.len() > 3
                && !word.starts_with(|c: char| c.is_ascii_digit())
                && [&WORDS.common, &WORDS.up, &WORDS.down].iter().all(|list| list.start(&[word]).is_none())
        };
        let words = self.sentences.iter().flat_map(|sentence| {
            let words = sentence.words.iter().enumerate();
            words.filter(|(at, _)| !sentence.is_name(*at)).map(|(_, word)| word.as_str())
        });
        words.filter(|word| is_keyword(word)).map(|word| word.trim_end_matches('s').to_owned()).collect()
    }

    fn any(&self, test: impl Fn(&[&str]) -> bool) -> bool {
        self.sentences.iter().any(|sentence| test(&borrowed(&sentence.words)))
    }

    /// "Acme stock tumbles. Lorne downgrades it": a sentence other than that at `own` states news of the same tone.
    fn explains_beside(&self, own: usize, direction: Direction) -> bool {
        let mut others = self.sentences.iter().enumerate().filter(|(at, _)| *at != own);
        others.any(|(_, other)| {
            other.words.len() >= STATEMENT_WORDS_MIN
                && !other.is_opinion()
                && other.reports(Mover::Market).is_empty()
                && Tone::of(&other.words.join(" "), "") == Tone::from(direction)
        })
    }
}

impl Sentence {
    fn new(text: &str, symbol: &str, names: &[Vec<String>]) -> Self {
        let written = words(text);
        let words = lower_case(&written);
        // A Korean particle follows a name without a space.
        let is_word = |found: &str, wanted: &str| {
            found
                .strip_prefix(wanted)
                .is_some_and(|rest| rest.chars().count() <= 2 && !rest.contains(|c: char| c.is_ascii()))
        };
        let name_at = |at: usize| {
            let fits = |name: &&Vec<String>| {
                name.len() <= words.len() - at
                    && name.iter().zip(&words[at..]).all(|(wanted, found)| is_word(found, wanted))
            };
            let length = names.iter().filter(fits).map(Vec::len).max().filter(|length| *length > 0);
            Some(at..at + length.or(is_word(written[at], symbol).then_some(1))?)
        };
        Self {
            names: (0..words.len()).filter_map(name_at).collect(),
            is_question: text.ends_with('?'),
            words,
        }
    }

    fn is_name(&self, at: usize) -> bool {
        self.names.iter().any(|name| name.contains(&at))
    }

    /// "Acme offers buyouts, Lorne stock sinks" has the tone of Lorne's news.
    fn moves_other_shares(&self) -> bool {
        let words = borrowed(&self.words);
        let is_foreign = |shares: &Range<usize>| {
            shares.start.checked_sub(1).is_some_and(|owner| {
                !self.is_name(owner)
                    && WORDS.own_shares.start(&words[owner..]).is_none()
                    && words[owner] != ","
            })
        };
        WORDS
            .shares
            .places(&words)
            .iter()
            .any(|shares| is_foreign(shares) && direction(&words[shares.end..]).is_some())
    }

    fn is_opinion(&self) -> bool {
        self.is_question || WORDS.opinions.occur_in(&borrowed(&self.words))
    }

    fn reports(&self, mover: Mover) -> Vec<Report> {
        let words = borrowed(&self.words);
        // A reason may name a period: "Acme jumps after its best quarter in years".
        let reason = WORDS.reasons.places(&words).first().map_or(words.len(), |reason| reason.start);
        if self.is_question || WORDS.periods.occur_in(&words[..reason]) {
            return Vec::new();
        }
        let market = || {
            let first = WORDS.market_first.start(&words).map(|length| 0..length);
            WORDS.market.places(&words).into_iter().chain(first).collect::<Vec<_>>()
        };
        let subjects = match mover {
            Mover::Company => self.names.clone(),
            Mover::Market => market(),
            Mover::Sector => {
                let nouns =
                    WORDS.sector_nouns.places(&words).into_iter().map(|place| place.start..place.start + 1);
                let market = market();
                let sectors = WORDS.sector.places(&words).into_iter().chain(nouns);
                sectors.filter(|sector| !market.iter().any(|place| place.contains(&sector.start))).collect()
            }
        };
        subjects.iter().filter_map(|subject| self.report(&words, subject, mover)).collect()
    }

    fn report(&self, words: &[&str], subject: &Range<usize>, mover: Mover) -> Option<Report> {
        // A sector's name and an article may stand between a verb and the subject that is its object.
        let slack = if mover == Mover::Company { 0 } else { 2 };
        let follows = |verbs: &Phrases| {
            let verbs = verbs.places(&words[..subject.start]);
            verbs.iter().any(|verb| verb.start > 0 && verb.end + slack >= subject.start)
        };
        let is_price = mover != Mover::Company || WORDS.shares.start(&words[subject.end..]).is_some();
        for (verbs, direction) in [(&WORDS.lifts, Direction::Up), (&WORDS.sinks, Direction::Down)] {
            if is_price
                && follows(verbs)
                && self.move_at(words, subject.end, true).is_none_or(|found| found.0 == direction)
            {
                return Some(Report { direction, has_reason: true });
            }
        }
        let reasons_before = WORDS.reasons_before.places(words);
        if let Some((direction, end)) = self.move_at(words, subject.end, is_price) {
            let has_reason = follows(&WORDS.drives)
                || gives_reason(&words[end..])
                || reasons_before.iter().any(|reason| reason.end <= subject.start);
            return Some(Report { direction, has_reason });
        }
        let mut between = reasons_before.iter().filter(|reason| reason.start >= subject.end);
        let (direction, _) = between.find_map(|reason| self.move_at(words, reason.end, true))?;
        Some(Report { direction, has_reason: true })
    }

    /// The move that follows a subject which ends before `at`, and where its words end.
    fn move_at(&self, words: &[&str], mut at: usize, mut is_price: bool) -> Option<(Direction, usize)> {
        let (mut is_list, mut unknown) = (false, 0);
        while let Some(&word) = words.get(at) {
            if let Some((direction, length)) = direction(&words[at..]) {
                // In "Dow slides on Acme, Lorne soars" the verb is Lorne's alone.
                let agrees = !(is_list && word.ends_with('s'));
                return (agrees && (is_price || is_intransitive(&words[at + length..])))
                    .then_some((direction, at + length));
            }
            is_price |= WORDS.shares.start(&[word]).is_some();
            if [",", "and"].contains(&word) {
                (is_list, unknown) = (true, LISTED_WORDS_MAX);
            } else if !(self.is_name(at) || WORDS.fillers.start(&[word]).is_some() || is_number(word)) {
                // Korean sets a comma after the subject, and what follows may be its profit.
                unknown = unknown.checked_sub(1).filter(|_| word.is_ascii())?;
            }
            at += 1;
        }
        None
    }
}

/// The move that `words` begin with, and how many words it has.
fn direction(words: &[&str]) -> Option<(Direction, usize)> {
    let up = WORDS.up.start(words).map(|length| (Direction::Up, length));
    up.or_else(|| Some((Direction::Down, WORDS.down.start(words)?)))
}

/// Whether a verb that `rest` follows has no object.
fn is_intransitive(rest: &[&str]) -> bool {
    rest.first().is_none_or(|next| *next == "," || !next.is_ascii() || is_number(next))
        || WORDS.after_move.start(rest).is_some()
}

fn gives_reason(words: &[&str]) -> bool {
    WORDS.reasons.places(words).into_iter().any(|place| {
        let is_size = |next: &&str| words[place.start] == "over" && is_number(next);
        words.get(place.end).is_some_and(|next| !is_size(next))
            && WORDS.not_reasons.start(&words[place.start..]).is_none()
    })
}

fn is_number(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_digit())
}

fn respelled(text: &str) -> String {
    SPELLINGS.iter().fold(text.nfc().collect(), |text: String, (written, read)| text.replace(written, read))
}

fn words(text: &str) -> Vec<&str> {
    // Unicode takes `NASDAQ:AAPL` for one word.
    let words = text.split_word_bounds().flat_map(|word| word.split(':'));
    let words = words.filter(|word| *word == "," || word.contains(char::is_alphanumeric));
    words.map(|word| word.strip_suffix("'s").unwrap_or(word)).collect()
}

fn lower_case(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| word.to_lowercase()).collect()
}

fn borrowed(words: &[String]) -> Vec<&str> {
    words.iter().map(String::as_str).collect()
}

#[cfg(test)]
mod tests;
