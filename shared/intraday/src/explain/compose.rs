//! Turns evidence into a verdict and a readable text. Pure: the same evidence gives the same words.
//!
//! A move is the market's part plus the symbol's own. News is the cause if it points the same way and the market does not
//! account for the move; otherwise the market is, if its part is at least half. The text says what may explain a move,
//! never what does.

use chrono::{DateTime, Utc};
use rust_decimal::Decimal;
use serde::Deserialize;
use serde_json::{Value, json};
use tailcar::zone::Zone;
use utoipa::ToSchema;

use super::evidence::{Benchmark, News, OtherMove, TriggerEvidence};
use super::relevance::{Basis, Role};
use super::trigger::{Direction, Rule};
use crate::input::printable::shortened;

/// Citations that do not fit are only in the evidence.
pub const TEXT_BYTES_MAX: usize = 2_000;
/// These three keep a model's words, or one item, from filling the text.
const CAUSE_BYTES_MAX: usize = 700;
const TITLE_CHARS_MAX: usize = 140;
const LINK_BYTES_MAX: usize = 200;
const NO_CAUSE: &str = "No cause was found";
/// A 32-bit float is exact to so many digits.
const PRICE_DIGITS: u32 = 6;

/// What may have caused a trigger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ExplanationVerdict {
    /// News about the symbol.
    News,
    /// The move of the benchmark, or else the median of the other symbols, is at least half of it.
    MarketMove,
    /// Neither.
    NoCauseFound,
}

impl ExplanationVerdict {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::News => "NEWS",
            Self::MarketMove => "MARKET_MOVE",
            Self::NoCauseFound => "NO_CAUSE_FOUND",
        }
    }
}

/// What is stored and published about a trigger.
#[derive(Clone, Debug)]
pub struct Explanation {
    pub verdict: ExplanationVerdict,
    pub text: String,
    pub evidence: Value,
    /// The text has a model's sentences.
    pub is_worded: bool,
}

impl Explanation {
    pub fn of(evidence: &TriggerEvidence, zone: Zone, cause: Option<String>) -> Self {
        Self {
            is_worded: cause.is_some(),
            verdict: verdict(evidence),
            text: text(evidence, zone, cause),
            evidence: json!(evidence.cited()),
        }
    }
}

pub fn verdict(evidence: &TriggerEvidence) -> ExplanationVerdict {
    let TriggerEvidence { prices, market, .. } = evidence;
    let has_own_cause = evidence.cause().is_some_and(|cause| cause.basis != Some(Basis::Market));
    if has_own_cause && !market.accounts_for(prices.change, prices.threshold) {
        ExplanationVerdict::News
    } else if market.leads(prices.change) {
        ExplanationVerdict::MarketMove
    } else {
        ExplanationVerdict::NoCauseFound
    }
}

/// The explanation for people. Times are in `zone`, evidence is cited as `[number]`. `cause` is the model's sentences
/// about what may explain the move; without them a fixed one is used.
pub fn text(evidence: &TriggerEvidence, zone: Zone, cause: Option<String>) -> String {
    let TriggerEvidence { prices, news, .. } = evidence;
    let mut lines = vec![what_happened(evidence, zone)];
    lines.extend(
        prices
            .likely_split
            .iter()
            .map(|ratio| format!("This may be a {ratio} split rather than a change in value.")),
    );
    lines.extend(together(&prices.peers));
    lines.push(cause.filter(|cause| cause.len() <= CAUSE_BYTES_MAX).unwrap_or_else(|| judgement(evidence)));
    let mut ending = vec![what_others_did(evidence, news.len() + 2)];
    ending.extend(prices.after.last().map(|last| {
        format!("Afterwards, at {}, it stood at {} [1].", clock(last.at, zone), rounded(last.close))
    }));

    let mut bytes: usize = lines.iter().chain(&ending).map(|line| line.len() + 1).sum();
    let citations = news.iter().zip(2..).map(|(news, number)| citation(news, number, zone));
    lines.extend(citations.take_while(|line| {
        bytes += line.len() + 1;
        bytes <= TEXT_BYTES_MAX
    }));
    let mut text = [lines, ending].concat().join("\n");
    text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
    text
}

/// As in "It moved together with LORN -4 %, KELD -5.2 %."
pub(crate) fn together(peers: &[OtherMove]) -> Option<String> {
    (!peers.is_empty()).then(|| format!("It moved together with {}.", listed(peers)))
}

fn listed(moves: &[OtherMove]) -> String {
    let names: Vec<_> =
        moves.iter().map(|other| format!("{} {}", other.symbol, signed(other.change))).collect();
    names.join(", ")
}

/// As in "fell 2 % within 30 minutes".
pub(super) fn movement(TriggerEvidence { subject, prices, .. }: &TriggerEvidence, zone: Zone) -> String {
    let (key, from, to) = (&subject.key, &prices.reference, &prices.crossing);
    let date = from.at.with_timezone(&zone).date_naive();
    let close = if prices.misses_close { "last price" } else { "close" };
    let against = match key.rule {
        Rule::ThirtyMinutes => match (to.at - from.at).num_minutes() {
            1 => "within a minute".to_owned(),
            minutes => format!("within {minutes} minutes"),
        },
        Rule::SessionOpen => "since the session's first bar".to_owned(),
        Rule::PreviousClose if prices.split_adjusted => format!("since the split-adjusted {close} of {date}"),
        Rule::PreviousClose => format!("since the {close} of {date}"),
    };
    let against = match prices.extended_hours {
        Some(hours) if prices.split_adjusted => format!("{}, {against}", hours.words()),
        Some(hours) => hours.words().to_owned(),
        None => against,
    };
    format!("{} {} {against}", verb(key.direction), percent(prices.change.abs()))
}

fn what_happened(evidence: &TriggerEvidence, zone: Zone) -> String {
    let (key, from, to) = (&evidence.subject.key, &evidence.prices.reference, &evidence.prices.crossing);
    let [start, end] = [from, to].map(|price| {
        let time = clock(price.at, zone);
        if key.is_market() { time } else { format!("{} at {time}", rounded(price.close)) }
    });
    let who = if key.is_market() { "The market" } else { &key.symbol };
    // Without prices, "from 16:00 to 09:35" would seem to run backwards.
    let is_overnight = key.is_market() && key.rule == Rule::PreviousClose;
    let span = if is_overnight { format!(", as of {end}") } else { format!(": from {start} to {end}") };
    format!("{who} {}{span} on {} [1].", movement(evidence, zone), to.at.with_timezone(&zone).date_naive())
}

fn judgement(evidence: &TriggerEvidence) -> String {
    let (key, best) = (&evidence.subject.key, evidence.news.first());
    let (symbol, role) = (&key.symbol, best.map(|news| news.role));
    let follows = !key.is_market() && verdict(evidence) == ExplanationVerdict::MarketMove;
    let about = match best.and_then(|news| news.basis) {
        Some(Basis::Sector) => "its sector",
        basis if basis == Some(Basis::Market) || key.is_market() => "the market",
        _ => symbol,
    };
    let judgement = match role {
        Some(Role::Cause) if evidence.choice.is_some() => {
            "A model chose the headline that may explain it:".to_owned()
        }
        _ if evidence.choice.is_some() => "A model found no cause among the headlines.".to_owned(),
        Some(Role::Cause) => format!("News about {about} may explain it:"),
        _ if key.is_market() || follows => "No headline gives a reason for it.".to_owned(),
        Some(Role::Contrary) => format!("{NO_CAUSE}: the move runs against the news about {symbol}."),
        Some(Role::Mention) if evidence.news[0].time_unknown => {
            format!("{NO_CAUSE}: the time of the news about {symbol} is unknown.")
        }
        Some(Role::Mention) => format!("{NO_CAUSE}: nothing ties the news about {symbol} to this move."),
        None if !evidence.has_name => {
            format!(
                "{NO_CAUSE}: no headline has the ticker {symbol}, and the configuration has no name to look for."
            )
        }
        // A source may be failing, so it says nothing about the news that exist.
        None => format!("{NO_CAUSE}: nothing about {symbol} has been collected since the previous close."),
    };
    format!("{}{judgement}", if follows { "It moved with the market. " } else { "" })
}

fn citation(news: &News, number: usize, zone: Zone) -> String {
    let kind = match (news.basis, news.role) {
        (Some(basis), _) => basis.label(&news.event_kind),
        (None, Role::Cause) if news.matched.is_empty() => "the model's choice".to_owned(),
        (None, _) => news.event_kind.to_lowercase(),
    };
    let role = match news.role {
        Role::Cause => "",
        Role::Contrary => ", against the move",
        Role::Mention => ", uncertain",
    };
    let link = news.link.as_ref().filter(|link| link.len() <= LINK_BYTES_MAX);
    let link = link.map_or_default(|link| format!(", {link}"));
    let at = news.published_at.with_timezone(&zone).format(if news.time_unknown {
        "time unknown"
    } else {
        "%Y-%m-%d %H:%M %Z"
    });
    format!(
        "[{number}] {kind}{role}: \"{}\" ({}, {at}{link})",
        shortened(&news.title, TITLE_CHARS_MAX),
        news.feed
    )
}

fn what_others_did(
    TriggerEvidence { subject, prices, market, .. }: &TriggerEvidence,
    number: usize,
) -> String {
    let key = &subject.key;
    if let Some(Benchmark { symbol, change }) = &market.benchmark {
        return match change.zip(prices.own_move) {
            _ if key.is_market() => format!("That is the move of {symbol} [{number}]."),
            Some((part, own)) => format!(
                "The market's part ({symbol}) is {}, its own {} [{number}].",
                signed(part),
                signed(own)
            ),
            None => format!("The market's part is unknown: {symbol} has no prices for that time [{number}]."),
        };
    }
    if market.observed == 0 {
        return format!("No other symbol was seen at the same time [{number}].");
    }
    let parts = match market.part().zip(prices.own_move) {
        _ if key.is_market() => "That is the median move.".to_owned(),
        Some((part, own)) => format!("The market's part is {}, its own {}.", signed(part), signed(own)),
        None => "At the same time".to_owned(),
    };
    let symbols = match (market.sampled, key.is_market()) {
        (true, _) => "sampled symbols",
        (false, true) => "symbols",
        (false, false) => "other symbols",
    };
    let names = match market.moving.len() {
        0 => String::new(),
        count if count < market.moved => format!(", led by {}", listed(&market.moving)),
        _ => format!(": {}", listed(&market.moving)),
    };
    format!(
        "{parts} {} of {} {symbols} {} by at least {}{names} [{number}].",
        market.moved,
        market.observed,
        verb(key.direction),
        percent(market.threshold),
    )
}

fn verb(direction: Direction) -> &'static str {
    match direction {
        Direction::Down => "fell",
        Direction::Up => "rose",
    }
}

/// A price without the noise of floats: six significant digits, and at least two decimals unless its source writes none.
pub fn rounded(price: Decimal) -> Decimal {
    let digits = price.mantissa().unsigned_abs().checked_ilog10().map_or(1, |log| log + 1);
    let decimals = (price.scale() + PRICE_DIGITS).saturating_sub(digits).max(2);
    let mut rounded = price.round_dp(decimals).normalize();
    if price.scale() > 0 && rounded.scale() < 2 {
        rounded.rescale(2);
    }
    rounded
}

fn percent(share: Decimal) -> String {
    format!("{} %", (share * Decimal::ONE_HUNDRED).round_dp(2).normalize())
}

pub(super) fn signed(share: Decimal) -> String {
    let sign = if share.is_sign_negative() { "-" } else { "+" };
    format!("{sign}{}", percent(share.abs()))
}

pub(super) fn clock(at: DateTime<Utc>, zone: Zone) -> String {
    at.with_timezone(&zone).format("%H:%M %Z").to_string()
}

#[cfg(test)]
mod tests;
