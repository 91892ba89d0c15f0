//! Finds the subject, the move and the reason in one sentence of a headline.

use std::ops::Range;

use super::words::{Phrases, WORDS, borrowed, is_number, lower_case, words};
use super::{Mover, Report};
use crate::explain::trigger::Direction;

/// The longest name of another company in a list such as "Acme, Ostermark Holdings and Lorne fall".
const LISTED_WORDS_MAX: usize = 2;

#[derive(Debug)]
pub(super) struct Sentence {
    /// In lower case and without a possessive ending. A comma is a word.
    pub words: Vec<String>,
    /// Where it names the company.
    pub names: Vec<Range<usize>>,
    is_question: bool,
}

impl Sentence {
    pub fn new(text: &str, symbol: &str, names: &[Vec<String>]) -> Self {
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

    pub fn is_name(&self, at: usize) -> bool {
        self.names.iter().any(|name| name.contains(&at))
    }

    /// "Acme offers buyouts, Lorne stock sinks" has the tone of Lorne's news.
    pub fn moves_other_shares(&self) -> bool {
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

    pub fn moves_the_market(&self) -> bool {
        !self.reports(Mover::Market).is_empty()
    }

    pub fn is_opinion(&self) -> bool {
        self.is_question || WORDS.opinions.occur_in(&borrowed(&self.words))
    }

    pub fn reports(&self, mover: Mover) -> Vec<Report> {
        let words = borrowed(&self.words);
        if !self.tells_of_today(&words) {
            return Vec::new();
        }
        let subjects = self.subjects(mover);
        let stated = subjects.iter().filter(|subject| !WORDS.conditions.occur_in(&words[..subject.start]));
        stated.filter_map(|subject| self.report(&words, subject, mover)).collect()
    }

    /// Where it names `mover`.
    pub fn subjects(&self, mover: Mover) -> Vec<Range<usize>> {
        let words = borrowed(&self.words);
        match mover {
            Mover::Company => self.names.clone(),
            Mover::Market => {
                let first = WORDS.market_first.start(&words).map(|length| 0..length);
                WORDS.market.places(&words).into_iter().chain(first).collect()
            }
            Mover::Sector => {
                let nouns =
                    WORDS.sector_nouns.places(&words).into_iter().map(|place| place.start..place.start + 1);
                let market = self.subjects(Mover::Market);
                let sectors = WORDS.sector.places(&words).into_iter().chain(nouns);
                sectors.filter(|sector| !market.iter().any(|place| place.contains(&sector.start))).collect()
            }
        }
    }

    /// The move of shares that begin a clause without a name, as in "…, shares jump", and where that clause begins.
    pub fn report_without_name(&self) -> Option<(Report, usize)> {
        let words = borrowed(&self.words);
        let mut shares =
            WORDS.shares.places(&words).into_iter().filter(|place| words[place.start] != "stocks");
        shares.find_map(|shares| {
            let before =
                words[..shares.start].iter().rposition(|word| !WORDS.clause_openers.occur_in(&[word]));
            let start = before.unwrap_or(0);
            let (direction, end) = self.move_at(&words, shares.end, true)?;
            let is_clause = before.is_none_or(|at| words[at] == "," || words[at + 1] == "but");
            (is_clause && self.tells_of_today(&words[start..]))
                .then(|| (Report::before(direction, &words[end..]), start))
        })
    }

    fn tells_of_today(&self, words: &[&str]) -> bool {
        // A reason may name a period: "Acme jumps after its best quarter in years".
        let reason = WORDS.reasons.places(words).first().map_or(words.len(), |reason| reason.start);
        !(self.is_question || names_a_period(&words[..reason]))
    }

    fn report(&self, words: &[&str], subject: &Range<usize>, mover: Mover) -> Option<Report> {
        // A sector's name and an article may stand between a verb and the subject that is its object.
        let slack = if mover == Mover::Company { 0 } else { 2 };
        let follows = |verbs: &Phrases| {
            let verbs = verbs.places(&words[..subject.start]);
            verbs.iter().any(|verb| {
                let between = &words[verb.end..subject.start];
                verb.start > 0
                    && between.len() <= slack
                    && !between.contains(&",")
                    && !WORDS.after_move.occur_in(between)
            })
        };
        let is_price = mover != Mover::Company || WORDS.shares.start(&words[subject.end..]).is_some();
        // "Fund boosts Acme stock position" goes on.
        let is_object = is_price && (mover != Mover::Company || is_intransitive(&words[subject.end + 1..]));
        for (verbs, direction) in [(&WORDS.lifts, Direction::Up), (&WORDS.sinks, Direction::Down)] {
            if is_object
                && follows(verbs)
                && self.move_at(words, subject.end, true).is_none_or(|found| found.0 == direction)
            {
                return Some(Report { direction, has_reason: true, size: None });
            }
        }
        let reasons_before = WORDS.reasons_before.places(words);
        if let Some((direction, end)) = self.move_at(words, subject.end, is_price) {
            let report = Report::before(direction, &words[end..]);
            let is_after_reason =
                follows(&WORDS.drives) || reasons_before.iter().any(|reason| reason.end <= subject.start);
            return Some(Report { has_reason: report.has_reason || is_after_reason, ..report });
        }
        let mut between = reasons_before.iter().filter(|reason| reason.start >= subject.end);
        let (direction, _) = between.find_map(|reason| self.move_at(words, reason.end, true))?;
        Some(Report { direction, has_reason: true, size: None })
    }

    /// The move that follows a subject which ends before `at`, and where its words end.
    fn move_at(&self, words: &[&str], mut at: usize, mut is_price: bool) -> Option<(Direction, usize)> {
        let (mut is_list, mut unknown) = (false, 0);
        while let Some(&word) = words.get(at) {
            if let Some((direction, length)) = direction(&words[at..]) {
                // In "Dow slides on Acme, Lorne soars" the verb is Lorne's alone.
                let agrees = !(is_list && word.ends_with('s'));
                let rest = &words[at + length..];
                let is_idiom = WORDS.idioms.start(&words[at - 1..]).is_some()
                    && !rest.first().is_some_and(|next| is_number(next));
                return (agrees && (is_price || (is_intransitive(rest) && !is_idiom)))
                    .then_some((direction, at + length));
            }
            is_price |= WORDS.shares.start(&[word]).is_some();
            let filler = WORDS.fillers.start(&words[at..]);
            if [",", "and"].contains(&word) {
                (is_list, unknown) = (true, LISTED_WORDS_MAX);
            } else if !(self.is_name(at) || filler.is_some() || is_number(word)) {
                // Korean sets a comma after the subject, and what follows may be its profit.
                unknown = unknown.checked_sub(1).filter(|_| word.is_ascii())?;
            }
            at += filler.unwrap_or(1);
        }
        None
    }
}

/// The move that `words` begin with, and how many words it has.
pub(super) fn direction(words: &[&str]) -> Option<(Direction, usize)> {
    let up = WORDS.up.start(words).map(|length| (Direction::Up, length));
    up.or_else(|| Some((Direction::Down, WORDS.down.start(words)?)))
}

/// Whether a verb that `rest` follows has no object. "sheds 5 % on" has none, but "sheds 5,000 jobs" has.
pub(super) fn is_intransitive(rest: &[&str]) -> bool {
    let rest = &rest[rest.iter().take_while(|word| is_number(word)).count()..];
    rest.first().is_none_or(|next| *next == "," || !next.is_ascii()) || WORDS.after_move.start(rest).is_some()
}

/// Whether `words` tell of more than a day.
pub(super) fn names_a_period(words: &[&str]) -> bool {
    let records = WORDS.records.places(words);
    let is_past = |period: &Range<usize>| !records.iter().any(|record| record.contains(&period.start));
    let follows_a_move = |period: &Range<usize>| {
        let before = &words[..period.start];
        WORDS.shares.occur_in(before) || (0..before.len()).any(|at| direction(&before[at..]).is_some())
    };
    WORDS.periods.places(words).iter().any(is_past)
        || WORDS.present_periods.places(words).iter().any(follows_a_move)
}

impl Report {
    /// Of a move whose verb `rest` follows.
    fn before(direction: Direction, rest: &[&str]) -> Self {
        let others = WORDS.not_reasons.places(rest);
        let has_reason = WORDS.reasons.places(rest).into_iter().any(|place| {
            let is_size = |next: &&str| rest[place.start] == "over" && is_number(next);
            rest.get(place.end).is_some_and(|next| !is_size(next))
                && !others.iter().any(|other| other.contains(&place.start))
        });
        Self { direction, has_reason, size: rest.first().and_then(|size| size.parse().ok()) }
    }
}
