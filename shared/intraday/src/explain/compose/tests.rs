//! The exact texts of explanations.

use tailcar::zone::Zone;

use super::*;
use crate::explain::Subject;
use crate::explain::evidence::{Market, Price, Prices};
use crate::explain::tone::Tone;
use crate::explain::trigger::{MARKET, TriggerKey, fixture::at};

fn decimal(text: &str) -> Decimal {
    text.parse().unwrap()
}

fn price(minute: i64, close: &str) -> Price {
    Price { at: at(minute), close: decimal(close) }
}

/// AAPL falls by 4 %, and the median of seven others moves by `median`.
fn evidence(median: &str, news: Vec<News>) -> TriggerEvidence {
    let key = TriggerKey {
        symbol: "AAPL".to_owned(),
        rule: Rule::ThirtyMinutes,
        direction: Direction::Down,
        at: at(35),
    };
    TriggerEvidence {
        subject: Subject { dataset: "us8".to_owned(), key, revision: 1 },
        prices: Prices {
            extended_hours: None,
            reference: price(5, "200.0"),
            crossing: price(35, "192.0"),
            change: decimal("-0.04"),
            threshold: decimal("0.01"),
            own_move: Some(decimal("-0.04") - decimal(median)),
            split_adjusted: false,
            likely_split: None,
            peers: Vec::new(),
            misses_close: false,
            before: vec![price(34, "199.6")],
            after: vec![price(36, "191.8")],
        },
        news,
        has_name: true,
        choice: None,
        market: Market {
            benchmark: None,
            threshold: decimal("0.005"),
            observed: 7,
            sampled: false,
            median: Some(decimal(median)),
            moved: 6,
            moving: vec![OtherMove { symbol: "AMD".to_owned(), change: decimal("-0.05") }],
        },
    }
}

fn item(role: Role) -> News {
    News {
        item_id: "i".repeat(64),
        revision: "r".repeat(64),
        feed: "wire".to_owned(),
        title: "Apple cuts its full-year guidance".to_owned(),
        link: Some("https://wire.example/1".to_owned()),
        published_at: at(30),
        time_unknown: false,
        event_kind: "GUIDANCE".to_owned(),
        confidence: decimal("0.8"),
        matched: "Apple, guidance".to_owned(),
        tone: Tone::Bad,
        weight: decimal("0.8"),
        role,
        basis: (role != Role::Mention).then_some(Basis::Event),
    }
}

#[test]
fn news_is_cited_by_number_title_time_and_link() {
    assert_eq!(
        text(&evidence("-0.006", vec![item(Role::Cause)]), Zone::named("America/New_York"), None),
        "AAPL fell 4 % within 30 minutes: from 200.00 at 09:35 EDT to 192.00 at 10:05 EDT on 2018-04-04 [1].\n\
         News about AAPL may explain it:\n\
         [2] guidance event: \"Apple cuts its full-year guidance\" (wire, 2018-04-04 10:00 EDT, https://wire.example/1)\n\
         The market's part is -0.6 %, its own -3.4 %. 6 of 7 other symbols fell by at least 0.5 %, led by AMD -5 % [3].\n\
         Afterwards, at 10:06 EDT, it stood at 191.80 [1]."
    );
}

#[test]
fn judgement_weighs_the_markets_part_against_the_news() {
    for (median, role, expected) in [
        (
            "-0.0199",
            None,
            "No cause was found: nothing about AAPL has been collected since the previous close.",
        ),
        ("-0.02", None, "It moved with the market. No headline gives a reason for it."),
        ("0.04", Some(Role::Mention), "No cause was found: nothing ties the news about AAPL to this move."),
        ("0", Some(Role::Contrary), "No cause was found: the move runs against the news about AAPL."),
        ("-0.03", Some(Role::Cause), "News about AAPL may explain it:"),
    ] {
        assert_eq!(judgement(&evidence(median, role.map(item).into_iter().collect())), expected);
    }
}

#[test]
fn move_of_the_whole_market_names_no_price() {
    let mut evidence = evidence("-0.04", vec![]);
    evidence.subject.key.symbol = MARKET.to_owned();
    evidence.prices.after.clear();
    assert_eq!(
        text(&evidence, Zone::named("America/New_York"), None),
        "The market fell 4 % within 30 minutes: from 09:35 EDT to 10:05 EDT on 2018-04-04 [1].\n\
         No headline gives a reason for it.\n\
         That is the median move. 6 of 7 symbols fell by at least 0.5 %, led by AMD -5 % [2]."
    );
    evidence.subject.key.rule = Rule::PreviousClose;
    let overnight = text(&evidence, Zone::named("America/New_York"), None);
    assert!(overnight.contains(", as of 10:05 EDT on 2018-04-04 [1]."), "{overnight}");
}

#[test]
fn symbol_without_a_name_is_not_said_to_have_no_news() {
    let evidence = TriggerEvidence { has_name: false, ..evidence("0", vec![]) };
    assert!(judgement(&evidence).ends_with("the configuration has no name to look for."));
}

#[test]
fn price_loses_the_noise_of_floats_and_keeps_its_ticks() {
    let prices =
        ["30.795000076293945", "303.159912109375", "1.08345", "0.000012345678", "612345.678", "200.0", "0"];
    assert_eq!(
        prices.map(|price| rounded(decimal(price)).to_string()),
        ["30.795", "303.16", "1.08345", "0.0000123457", "612345.68", "200.00", "0"]
    );
}

#[test]
fn two_symbols_are_no_market() {
    let mut evidence = evidence("-0.04", vec![]);
    evidence.market.observed = 2;
    assert_eq!(verdict(&evidence), ExplanationVerdict::NoCauseFound);
}

#[test]
fn longest_text_keeps_its_first_citation_and_its_end() {
    let long = News { title: "𝕏".repeat(5_000), link: Some("x".repeat(5_000)), ..item(Role::Cause) };
    for cause_bytes in [CAUSE_BYTES_MAX, 5_000] {
        let text = text(
            &evidence("0", vec![long.clone(); 8]),
            Zone::named("America/New_York"),
            Some("x".repeat(cause_bytes)),
        );
        assert!(
            text.len() <= TEXT_BYTES_MAX && text.contains("[2] guidance") && text.ends_with("[1]."),
            "{text}"
        );
    }
}

#[test]
fn stored_evidence_has_numbers_to_cite_and_prices_as_texts() {
    let evidence = evidence("0", vec![item(Role::Cause)]);
    let stored = serde_json::to_value(evidence.cited()).unwrap();

    assert_eq!(stored[0]["number"], 1);
    assert_eq!(stored[0]["kind"], "PRICES");
    assert_eq!(stored[0]["reference"]["close"], "200.0");
    assert_eq!(stored[1]["kind"], "NEWS");
    assert_eq!(stored[1]["confidence"], "0.8");
    assert_eq!(stored[2]["number"], 3);
    assert_eq!(stored[2]["kind"], "MARKET");
}
