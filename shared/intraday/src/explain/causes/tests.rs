//! Which made-up headlines explain a move of Intel or of the market.

use chrono::TimeDelta;

use super::*;
use crate::config::Config;
use crate::config::location::BUNDLED;
use crate::explain::trigger::Direction::{self, Down, Up};
use crate::explain::trigger::fixture::at;
use crate::explain::trigger::{MARKET, Rule};
use crate::news::extraction::rules::RulesExtractor;

/// An hour after the previous close.
const EVE: i64 = -990;

/// The causes of a move from the previous close until 10:30, each with the index of its headline. A second line is its
/// text, and " #INTC" at the end a provider's ticker.
fn causes(symbol: &str, direction: Direction, headlines: &[(i64, &str)]) -> Vec<(usize, Basis)> {
    causes_on(Day::Usual, symbol, direction, headlines)
}

#[derive(Clone, Copy, PartialEq)]
enum Day {
    Usual,
    Monday,
    OfTheMarket,
}

fn causes_on(day: Day, symbol: &str, direction: Direction, headlines: &[(i64, &str)]) -> Vec<(usize, Basis)> {
    // The fixture's day is a Wednesday.
    let at = |minute| at(minute) + TimeDelta::days(if day == Day::Monday { 5 } else { 0 });
    let config = Config::load(BUNDLED).unwrap();
    let rules = RulesExtractor::new(&config);
    let key = TriggerKey { symbol: symbol.to_owned(), rule: Rule::PreviousClose, direction, at: at(60) };
    let period = Period::around(&config.datasets[0], key.at);
    let moving = period.published.start..key.at + TimeDelta::minutes(1);
    let of = Move {
        key: &key,
        names: &["Intel".to_owned()],
        period,
        moving,
        follows_market: day == Day::OfTheMarket,
    };
    let mut found = Vec::new();
    for (index, &(minute, text)) in headlines.iter().enumerate() {
        let parts: Vec<_> = text.split(" #").map(str::to_owned).collect();
        let segments: Vec<_> = parts[0].lines().map(str::to_owned).collect();
        let findings = rules.findings(&segments, &parts[1..]).into_iter();
        found.extend(findings.filter(|one| one.symbol == symbol).map(|one| Found {
            tags: Vec::new(),
            news: News {
                item_id: index.to_string(),
                revision: String::new(),
                feed: String::new(),
                title: segments[0].clone(),
                link: None,
                published_at: at(minute),
                time_unknown: false,
                event_kind: one.kind.as_str().to_owned(),
                confidence: one.confidence,
                matched: one.matched,
                tone: Tone::Unclear,
                weight: Decimal::ZERO,
                role: Role::Mention,
                basis: None,
            },
            passage: segments[one.segment].clone(),
            is_foreground: one.segment == 0,
        }));
    }
    let news = most_telling(&of, found.clone());
    found.sort_by_key(|one| Reverse(one.news.item_id.clone()));
    assert_eq!(news, most_telling(&of, found), "the order of the items matters");
    let causes = news.into_iter().filter(|one| one.role == Role::Cause);
    causes.map(|one| (one.item_id.parse().unwrap(), one.basis.unwrap())).collect()
}

const HARBOUR: [(i64, &str); 3] = [
    (-60, "Intel to send processors to Ostermark harbour"),
    (20, "Intel signs a deal with Ostermark harbour"),
    (70, "Ostermark harbour picks Intel for its cranes"),
];

#[test]
fn report_outranks_several_headlines_which_outrank_one_event() {
    let event = (50, "Intel is upgraded to buy");
    let report = (380, "Intel climbs as cranes go digital");
    let found = causes("INTC", Up, &[&[event, report][..], &HARBOUR].concat());
    assert_eq!([found[0], found[4]], [(1, Basis::Report), (0, Basis::Event)]);
    assert!(found[1..4].iter().all(|(_, basis)| *basis == Basis::Coverage), "{found:?}");
}

#[test]
fn copies_two_headlines_and_a_few_among_many_are_no_coverage() {
    let others: Vec<String> = ('a'..='j').map(|letter| format!("Intel visits town{letter}")).collect();
    let others: Vec<_> = others.iter().map(|title| (30, title.as_str())).collect();
    for headlines in [vec![HARBOUR[1]; 3], HARBOUR[..2].to_vec(), [&HARBOUR[..], &others].concat()] {
        assert!(causes("INTC", Up, &headlines).iter().all(|(_, basis)| *basis != Basis::Coverage));
    }
}

#[test]
fn preview_opinion_question_unclear_tone_and_bystander_are_no_cause() {
    for title in [
        "Intel earnings loom as its profit grows",
        "Intel is expected to beat estimates",
        "Intel poised to win approval",
        "Intel's profit could soar",
        "Did Intel's earnings beat estimates?",
        "Intel reports quarterly results",
        "Why Intel is a strong buy",
        "Analysts remain bullish on Intel",
        "Lorne maintains its buy rating on Intel",
        "Lorne & Partners reminds Intel investors of a class action",
        "Lorne wins a contract from Intel, shares jump",
        "Intel rival raises its guidance",
        "Lorne soars after it wins an order from Intel",
        "Intel offers buyouts, Lorne stock sinks",
        "Stocks rise on a truce; Intel earnings ahead",
        "Lorne shares fall after a revenue miss; Intel to acquire Ostermark",
        "Intel downgrades Lorne to sell",
        "Intel's revenue grew in three years",
        "Intel stock jumped this week on an earnings beat",
    ] {
        assert_eq!(
            [Up, Down].map(|direction| causes("INTC", direction, &[(55, title)])),
            [[], []],
            "{title}"
        );
    }
}

#[test]
fn routine_news_explains_only_a_move_right_beside_it() {
    for title in ["Intel unveils a processor", "Lorne raises its Intel price target"] {
        assert_eq!([55, EVE].map(|minute| causes("INTC", Up, &[(minute, title)]).len()), [1, 0], "{title}");
    }
    assert_eq!(causes("INTC", Up, &[(EVE, "Intel raises its guidance")]), [(0, Basis::Event)]);
}

#[test]
fn forecast_and_record_may_name_a_period() {
    for title in [
        "Intel cuts its forecast for next quarter",
        "Intel cuts its forecast for this year",
        "Intel misses estimates for the first time since 2020",
    ] {
        assert_eq!(causes("INTC", Down, &[(55, title)]), [(0, Basis::Event)], "{title}");
    }
}

#[test]
fn recap_of_the_day_before_is_no_cause_but_a_move_after_its_close_is() {
    assert_eq!(causes("INTC", Down, &[(EVE, "Markets today: Intel falls after it misses estimates")]), []);
    assert_eq!(causes("INTC", Down, &[(EVE, "Intel falls after it misses estimates")]), [(0, Basis::Report)]);
}

#[test]
fn move_that_is_reported_on_a_weekend_is_fridays() {
    let (friday, sunday) = (EVE - 2 * 24 * 60, EVE);
    let headlines = [
        (friday, "Intel falls after it misses estimates"),
        (sunday, "Intel sinks 9% as its revenue falls"),
        (sunday, "Intel recalls a processor"),
    ];
    assert_eq!(causes_on(Day::Monday, "INTC", Down, &headlines), [(0, Basis::Report), (2, Basis::Event)]);
}

#[test]
fn event_yields_to_a_report_of_the_opposite_move_of_the_same_day() {
    let headlines = [(50, "Intel wins an order"), (55, "Intel plunges after its chief's arrest")];
    assert_eq!(causes("INTC", Up, &headlines[..1]), [(0, Basis::Event)]);
    assert_eq!(causes("INTC", Up, &headlines), []);
    assert_eq!(causes("INTC", Up, &[headlines[0], (EVE, headlines[1].1)]), [(0, Basis::Event)]);
}

#[test]
fn headline_about_a_sector_counts_for_the_companies_that_it_names() {
    let headlines = [
        (90, "Chip stocks slide on new tariffs. What it means for Intel"),
        (90, "Chip stocks slide on new tariffs"),
    ];
    assert_eq!(causes("INTC", Down, &headlines), [(0, Basis::Report)]);
}

#[test]
fn sector_comes_after_a_companys_own_news_if_only_its_text_names_the_company() {
    let headlines = [
        (60, "Bank stocks slide on rate fears\nIntel is also in the index."),
        (50, "Intel is downgraded to sell"),
    ];
    assert_eq!(causes("INTC", Down, &headlines), [(1, Basis::Event), (0, Basis::Report)]);
}

#[test]
fn sector_comes_before_a_companys_routine_news() {
    let headlines = [(60, "Intel unveils a processor"), (60, "Chip stocks jump on a truce #INTC")];
    assert_eq!(causes("INTC", Up, &headlines), [(1, Basis::Report), (0, Basis::Event)]);
}

#[test]
fn reason_that_other_headlines_share_comes_before_a_fresher_one() {
    let reports = [(60, "Intel rises on its founder's remarks"), (200, "Intel jumps on a harbour order")];
    assert_eq!(causes("INTC", Up, &reports)[0].0, 0);
    assert_eq!(causes("INTC", Up, &[&reports[..], &HARBOUR].concat())[0].0, 1);
}

#[test]
fn copies_of_a_headline_are_cited_once_and_lend_it_no_support() {
    let headlines = [
        (200, "Intel jumps on a harbour order"),
        (201, "Intel Jumps On A Harbour Order - Daily Wire"),
        (202, "Intel jumps on a harbour order - Lorne Finance"),
        (60, "Intel rises on its founder's remarks"),
    ];
    assert_eq!(causes("INTC", Up, &headlines), [(3, Basis::Report), (0, Basis::Report)]);
}

#[test]
fn event_with_only_a_ticker_counts_unless_other_items_name_the_company() {
    let headlines = [(55, "Chipmaker cuts its forecast #INTC"), (20, "Intel visits the harbour")];
    assert_eq!(causes("INTC", Down, &headlines[..1]), [(0, Basis::Event)]);
    assert_eq!(causes("INTC", Down, &headlines), []);
}

#[test]
fn move_with_the_market_takes_no_cause_from_a_later_event() {
    let headlines = [
        (50, "Intel is sued over a patent"),
        (70, "Intel recalls a processor"),
        (90, "Intel falls on tariffs"),
    ];
    assert_eq!(causes("INTC", Down, &headlines).len(), 3);
    assert_eq!(
        causes_on(Day::OfTheMarket, "INTC", Down, &headlines),
        [(2, Basis::Report), (0, Basis::Event)]
    );
}

#[test]
fn market_takes_its_cause_from_the_nearest_report_of_its_day_and_direction() {
    let headlines = [
        (EVE, "Stocks fall as oil climbs"),
        (300, "Wall Street slides after a weak auction"),
        (-20, "Stock futures drop on a port strike"),
        (55, "Intel falls on its results"),
    ];
    assert_eq!(causes(MARKET, Down, &headlines), [(2, Basis::Report), (1, Basis::Report)]);
    assert_eq!(causes(MARKET, Up, &headlines), []);
}
