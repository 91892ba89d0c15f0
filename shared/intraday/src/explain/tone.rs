//! Whether a passage is good or bad news for a company, by the phrases in `tone.toml`.

use std::cmp::Ordering;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};
use unicode_segmentation::UnicodeSegmentation;

use super::trigger::Direction;
use crate::config::Phrase;

/// These reverse a phrase that follows within two words.
const NEGATIONS: [&str; 7] = ["not", "no", "never", "without", "fail", "fails", "failed"];
/// What follows one of these is about something else: "AMD gains as Intel recalls chips".
const CONJUNCTIONS: [&str; 5] = [" as ", " while ", " despite ", "; ", ". "];
/// The company after one of these is to be bought, which is good news for it alone.
const BEFORE_TARGET: [&str; 5] = ["talks to buy", "deal to buy", "agrees to buy", "to acquire", "bid for"];
const TARGET_SCORE: i32 = 2;

static LEXICON: LazyLock<Lexicon> =
    LazyLock::new(|| toml::from_str(include_str!("tone.toml")).expect("the bundled lexicon is valid"));

#[derive(Deserialize)]
struct Lexicon {
    lists: Vec<List>,
}

#[derive(Deserialize)]
struct List {
    score: i32,
    phrases: Vec<Phrase>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Tone {
    Good,
    Bad,
    Unclear,
}

impl From<Direction> for Tone {
    /// The tone of news that would explain such a move.
    fn from(direction: Direction) -> Self {
        match direction {
            Direction::Up => Self::Good,
            Direction::Down => Self::Bad,
        }
    }
}

impl Tone {
    /// The clauses that contain `name` decide. If they say nothing, the whole passage does.
    pub fn of(passage: &str, name: &str) -> Self {
        let (passage, name) = (passage.to_lowercase(), name.to_lowercase());
        // Korean headlines write a direction as an arrow.
        let passage = passage.replace(['↑', '▲'], " 상승 ").replace(['↓', '▼'], " 하락 ");
        // Korean says "despite" after what did not matter.
        let passage = passage.rsplit("에도 ").next().unwrap_or_default().to_owned();
        let clauses = CONJUNCTIONS.iter().fold(passage, |text, word| text.replace(word, "\n"));
        let own: i32 =
            clauses.lines().filter(|clause| clause.contains(&name)).map(|clause| score(clause, &name)).sum();
        let total = if own == 0 { clauses.lines().map(|clause| score(clause, &name)).sum() } else { own };
        match total.cmp(&0) {
            Ordering::Greater => Self::Good,
            Ordering::Less => Self::Bad,
            Ordering::Equal => Self::Unclear,
        }
    }

    pub(super) fn opposes(self, direction: Direction) -> bool {
        self != Self::Unclear && self != direction.into()
    }
}

fn score(clause: &str, name: &str) -> i32 {
    let words: Vec<&str> = clause.unicode_words().collect();
    // A name says nothing, even that of Lower Lakes.
    let is_name = |word: &str| name.unicode_words().any(|part| part == word);
    let mut unread: Vec<&str> = words.iter().map(|word| if is_name(word) { "" } else { *word }).collect();
    let negates = |word: &&str| NEGATIONS.contains(word) || word.ends_with("n't") || word.ends_with("n’t");
    let is_target = clause.split_once(name).is_some_and(|(before, after)| {
        BEFORE_TARGET.iter().any(|words| before.trim_end().ends_with(words))
            && !after.starts_with(['\'', '’'])
    });
    let mut total = if is_target && !words.iter().any(negates) { TARGET_SCORE } else { 0 };
    for list in &LEXICON.lists {
        for phrase in &list.phrases {
            for start in 0..words.len() {
                let Some(length) = phrase.match_start(&unread[start..]) else { continue };
                unread[start..start + length].fill("");
                let is_negated = words[start.saturating_sub(2)..start].iter().any(negates);
                total += if is_negated { -list.score } else { list.score };
            }
        }
    }
    total
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phrase_is_read_before_its_words() {
        for (good, bad) in [
            ("Acme raises its full-year guidance", "Acme raises concerns about demand"),
            ("Lorne is in talks to buy Acme", "Lorne drops its bid for Acme"),
            ("Lorne makes a bid for Acme", "Lorne ends talks to buy Acme"),
            ("FDA approves Acme's vaccine", "FDA rejects Acme's vaccine"),
            ("Acme cuts costs", "Acme cuts its dividend"),
            ("Acme's loss narrows", "Acme posts a record loss"),
            ("Court dismisses the lawsuit against Acme", "Regulator launches a probe of Acme"),
            ("Acme receives a takeover offer", "Rival withdraws its takeover offer for Acme"),
            ("Acme misses estimates but lifts its outlook", "Acme beats estimates but lowers its outlook"),
            ("Acme did not infringe the patent", "Acme fails to beat estimates"),
            ("Acme 순이익 28%↑", "Acme, 수주 호조에도 목표가 16%↓"),
            ("Acme, 자사주 소각 결정", "Acme 노조, 쟁의 돌입"),
            ("Acme 손실 감소", "Acme 적자 확대"),
            ("Acme 목표가 상향", "Acme 10만대 리콜한다"),
        ] {
            assert_eq!(
                [good, bad].map(|text| Tone::of(text, "Acme")),
                [Tone::Good, Tone::Bad],
                "{good}; {bad}"
            );
        }
    }

    #[test]
    fn each_company_has_the_tone_of_its_own_clause() {
        let tones = ["AMD", "Intel"].map(|name| Tone::of("AMD gains as Intel recalls chips", name));
        assert_eq!(tones, [Tone::Good, Tone::Bad]);
        assert_eq!(Tone::of("Acme in focus as profit plunges", "Acme"), Tone::Bad);
    }

    #[test]
    fn name_and_plain_report_have_no_tone() {
        assert_eq!(Tone::of("Lower Lakes reports results", "Lower Lakes"), Tone::Unclear);
        for title in
            ["Acme agrees to buy Lorne", "Lorne to acquire Acme's plant", "Lorne will not bid for Acme"]
        {
            assert_eq!(Tone::of(title, "Acme"), Tone::Unclear, "{title}");
        }
        assert_eq!(Tone::of("", ""), Tone::Unclear);
    }
}
