//! What a model is asked about a move, and what its answer does to the evidence.
//!
//! The question depends only on the bars and the news, not on their order. The response is a number, so the model can
//! invent nothing, and that headline's first words, so that a wrong number shows.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, TimeDelta, Utc};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sqlx::PgConnection;
use tailcar::job::identity::sha256_hex;
use tailcar::zone::Zone;

use super::listing;
use super::rows::{self, Item};
use super::scope::{Relation, Scope};
use crate::config::Dataset;
use crate::explain::causes::NEWS_MAX;
use crate::explain::compose::{movement, signed};
use crate::explain::evidence::{Choice, News, TriggerEvidence};
use crate::explain::headline::split_publisher;
use crate::explain::relevance::{Period, Role};
use crate::explain::tone::Tone;
use crate::input::printable::shortened;
use crate::model::prompt::{CHOICE, Prompt, object_schema};
use crate::model::{self, Unusable};

const HEADLINES_MAX: usize = 120;
const TITLE_CHARS_MAX: usize = 250;
/// A response must quote so many letters or the whole headline, since many begin with the same name.
const QUOTED_CHARS_MIN: usize = 20;
/// So many words are enough too, however short they are.
const QUOTED_WORDS_MIN: usize = 3;
/// The prompt asks for so many words. Fewer must be enough to tell the headline from the others.
const ASKED_WORDS: usize = 6;
/// How long after its publication an item may appear in its feed.
const FEED_DELAY: TimeDelta = TimeDelta::minutes(10);

pub(super) struct Question {
    /// The move and the headlines, in the form of which stored answers have the digest.
    input: Value,
    zone: Zone,
    /// When a half and three quarters of the time from the move to the end of its period have passed.
    pub halftime: DateTime<Utc>,
    pub last_quarter: DateTime<Utc>,
    /// When all news of the move's period should have been collected, and when any was last read.
    pub news_in_at: DateTime<Utc>,
    pub news_read_at: Option<DateTime<Utc>>,
    /// By fingerprint, all that are in scope.
    items: BTreeMap<String, Item>,
    /// The fingerprints of those in the prompt, in its order.
    offered: Vec<String>,
    /// Those of them that name the company.
    named: Vec<String>,
}

/// A response, as it is stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Answer {
    model: String,
    /// The digest of what was asked.
    question: String,
    offered: Vec<String>,
    pick: Pick,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum Pick {
    /// By its fingerprint.
    Headline(String),
    NoCause,
    Unusable,
}

#[derive(Deserialize)]
struct Response {
    /// A server that ignores the schema may send the number as a string.
    cause: Value,
    first_words: Option<String>,
}

impl Question {
    /// `evidence` is that of the rules.
    pub(super) async fn read(
        db: &mut PgConnection,
        dataset: &Dataset,
        evidence: &TriggerEvidence,
    ) -> Result<Self, sqlx::Error> {
        let key = &evidence.subject.key;
        let (scope, published) =
            (Scope::new(dataset, &key.symbol), Period::around(dataset, key.at).published);
        let mut news_read_at = None;
        let is_in_scope = |item: &Item| {
            news_read_at = news_read_at.max(Some(item.extracted_at));
            scope.relation(&item.title, &item.symbols).is_some()
        };
        let in_scope = rows::items(db, &dataset.name, key, &published, is_in_scope).await?;
        // Of a headline's copies the oldest stays.
        let items = in_scope.into_iter().map(|item| (fingerprint(&item.title), item)).collect();
        let offered = offered(&items, &scope, evidence);
        let input = input(evidence, &scope, dataset.zone, offered.iter().map(|one| &items[one]));
        let interval = dataset.news.iter().map(|source| source.pace.interval).max().unwrap_or_default();
        let is_named = |item: &Item| scope.relation(&item.title, &item.symbols) == Some(Relation::Named);
        let named = offered.iter().filter(|one| is_named(&items[*one])).cloned().collect();
        Ok(Self {
            input,
            zone: dataset.zone,
            halftime: key.at + (published.end - key.at) / 2,
            last_quarter: published.end - (published.end - key.at) / 4,
            news_in_at: published.end + FEED_DELAY + interval,
            news_read_at,
            items,
            offered,
            named,
        })
    }

    /// `since_close` is no part of the digest, so that the answers that earlier releases stored stay valid.
    pub(super) fn prompt(&self, since_close: Option<Decimal>) -> Prompt {
        let mut of = self.input["move"].clone();
        of["since_previous_close"] = json!(since_close.map(signed));
        let headline = |item: &Item| {
            (item.published_at.with_timezone(&self.zone), shortened(&item.title, TITLE_CHARS_MAX))
        };
        let headlines: Vec<_> = self.offered.iter().map(|one| headline(&self.items[one])).collect();
        // The words come first, or a model would copy those of its wrong number.
        let schema = object_schema(&json!({"first_words": {"type": "string"}, "cause": {"type": "integer"}}));
        Prompt { instructions: CHOICE, input: format!("{of}\n{}", listing::lines(&headlines)), schema }
    }

    /// The time of the newest headline that names the company, and that the `last` answer has not seen.
    pub(super) fn newest_unseen_named(&self, last: Option<&Answer>) -> Option<DateTime<Utc>> {
        let unseen =
            self.named.iter().rfind(|one| last.is_none_or(|answer| !answer.offered.contains(one)))?;
        Some(self.items[unseen].published_at)
    }

    /// Whether there is anything to choose from, and the `last` answer was to another question.
    pub(super) fn is_open(&self, last: Option<&Answer>) -> bool {
        !self.offered.is_empty() && last.is_none_or(|answer| answer.question != self.digest())
    }

    pub(super) fn pick(&self, response: &str) -> Result<Pick, Unusable> {
        let Response { cause, first_words } = model::parsed(response)?;
        let cause: usize = cause.to_string().trim_matches('"').parse().map_err(|_| Unusable::Malformed)?;
        let quote = first_words.unwrap_or_default();
        let is_quoted = |one: &String| !quote.is_empty() && begins_with(&self.items[one].title, &quote);
        match cause.checked_sub(1).map(|index| self.offered.get(index)) {
            // "None" overrules the rules too, so it must be what the prompt asks for. A confused model adds words.
            None if quote.trim().is_empty() => Ok(Pick::NoCause),
            Some(Some(chosen)) if is_quoted(chosen) && !self.is_ambiguous(chosen, &quote) => {
                Ok(Pick::Headline(chosen.clone()))
            }
            _ => Err(Unusable::Unsupported),
        }
    }

    /// Whether `quote` stops before the words in which another headline differs from the `chosen` one, as a long name does.
    fn is_ambiguous(&self, chosen: &str, quote: &str) -> bool {
        let asked = first_letters(&self.items[chosen].title, ASKED_WORDS);
        let titles = self.offered.iter().map(|one| &self.items[one].title);
        titles.filter(|title| begins_with(title, quote)).any(|title| !letters(title).starts_with(&asked))
    }

    pub(super) fn answer(&self, model: &str, pick: Pick) -> Answer {
        Answer { model: model.to_owned(), question: self.digest(), offered: self.offered.clone(), pick }
    }

    /// Replaces the causes of the rules by the model's.
    ///
    /// An answer to an earlier question holds too, or each further headline would undo it for a while. But a choice ends
    /// with its headline, and "none" with a cause of the rules that the model has not seen.
    pub(super) fn apply(&self, answer: &Answer, evidence: &mut TriggerEvidence) {
        let is_unseen =
            |news: &News| news.role == Role::Cause && !answer.offered.contains(&fingerprint(&news.title));
        let cause = match &answer.pick {
            Pick::Headline(chosen) if self.items.contains_key(chosen) => {
                evidence.news.retain(|news| fingerprint(&news.title) != *chosen);
                Some(as_cause(self.items[chosen].clone()))
            }
            Pick::NoCause if !self.offered.is_empty() && !evidence.news.iter().any(is_unseen) => None,
            _ => return,
        };
        for news in evidence.news.iter_mut().filter(|news| news.role == Role::Cause) {
            (news.role, news.basis) = (Role::Mention, None);
        }
        evidence.news.extend(cause);
        evidence.news.sort_by_key(|news| news.role);
        evidence.news.truncate(NEWS_MAX);
        evidence.choice = Some(Choice { model: answer.model.clone() });
    }

    fn digest(&self) -> String {
        sha256_hex(self.input.to_string().as_bytes())
    }
}

fn begins_with(title: &str, quote: &str) -> bool {
    let (quote, least) = (letters(quote), first_letters(title, QUOTED_WORDS_MIN));
    letters(title).starts_with(&quote) && quote.len() >= least.len().min(QUOTED_CHARS_MIN)
}

/// Drops case, spaces and punctuation, which models seldom copy exactly.
fn letters(text: &str) -> Vec<char> {
    text.chars().flat_map(char::to_lowercase).filter(|c| c.is_alphanumeric()).collect()
}

fn first_letters(title: &str, words: usize) -> Vec<char> {
    split_publisher(title).0.split_whitespace().take(words).flat_map(letters).collect()
}

/// The same for the copies of a headline in several feeds.
fn fingerprint(title: &str) -> String {
    sha256_hex(split_publisher(title).0.to_lowercase().as_bytes())[..16].to_owned()
}

/// Oldest first. If there are too many, those that the rules cite stay, and each relation's in turn, the nearest to the
/// move first: a company with a hundred headlines must not crowd out the market's.
fn offered(items: &BTreeMap<String, Item>, scope: &Scope<'_>, evidence: &TriggerEvidence) -> Vec<String> {
    let cited: BTreeSet<_> = evidence.news.iter().map(|news| fingerprint(&news.title)).collect();
    let mut nearest = Vec::from_iter(items);
    nearest.sort_by_key(|(_, item)| (item.published_at - evidence.subject.key.at).abs());
    let (mut turns, mut ranked) = (BTreeMap::new(), BTreeSet::new());
    for (fingerprint, item) in nearest {
        let turn: &mut usize = turns.entry(scope.relation(&item.title, &item.symbols)).or_default();
        *turn += 1;
        ranked.insert((!cited.contains(fingerprint), *turn, fingerprint));
    }
    let mut offered: Vec<_> = ranked.into_iter().take(HEADLINES_MAX).map(|(.., one)| one.clone()).collect();
    offered.sort_by_key(|one| (items[one].published_at, &items[one].title));
    offered
}

fn input<'i>(
    evidence: &TriggerEvidence,
    scope: &Scope<'_>,
    zone: Zone,
    items: impl Iterator<Item = &'i Item>,
) -> Value {
    let key = &evidence.subject.key;
    let time = |at: DateTime<Utc>| at.with_timezone(&zone).format("%a %F %R").to_string();
    let mut of = json!({"of": "the whole market", "what": movement(evidence, zone), "time": time(key.at)});
    if !key.is_market() {
        of["of"] = json!({"symbol": scope.symbol, "names": scope.names});
        // Rounded, so that a late bar of another symbol seldom costs a call.
        of["market_meanwhile"] = json!(evidence.market.part().map(|part| signed(part.round_dp(3))));
    }
    let headline = |(item, number): (&Item, usize)| json!({"number": number, "time": time(item.published_at), "title": shortened(&item.title, TITLE_CHARS_MAX)});
    json!({"move": of, "headlines": items.zip(1..).map(headline).collect::<Vec<_>>()})
}

/// It rests on no finding, and has no weight.
fn as_cause(Item { id, revision, feed, title, link, published_at, .. }: Item) -> News {
    News {
        item_id: id,
        revision,
        feed,
        title,
        link,
        published_at,
        time_unknown: false,
        event_kind: "OTHER".to_owned(),
        confidence: Decimal::ZERO,
        matched: String::new(),
        tone: Tone::Unclear,
        weight: Decimal::ZERO,
        role: Role::Cause,
        basis: None,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn quote_must_be_enough_of_the_headlines_beginning() {
        for (title, quote, fits) in [
            ("Apple’s Q3: sales rise again", "apple's Q3 - sales rise...", true),
            ("Apple soars - Wire", "Apple soars", true),
            ("삼성전자, 3분기 영업이익 급증", "삼성전자 3분기 영업이익", true),
            ("Apple raises its guidance", "Apple", false),
            ("Apple raises its guidance", "Apple raises its prices", false),
            ("Apple raises its guidance", "raises its guidance", false),
        ] {
            assert_eq!(super::begins_with(title, quote), fits, "{quote}");
        }
    }
}
