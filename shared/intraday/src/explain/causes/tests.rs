//! Which made-up headlines explain a move of Intel or of the market.

mod days;

use super::*;
use crate::config::Config;
use crate::config::location::BUNDLED;
use crate::explain::evidence::OtherMove;
use crate::explain::gather::news_symbols;
use crate::explain::trigger::Direction::{self, Down, Up};
use crate::explain::trigger::fixture::at;
use crate::explain::trigger::{MARKET, Rule};
use crate::news::extraction::rules::RulesExtractor;

/// An hour after the previous close.
const EVE: i64 = -990;

/// What the rules find in an item, as an explain job reads it.
fn findings(
    rules: &RulesExtractor,
    id: &str,
    published_at: DateTime<Utc>,
    segments: &[String],
    tags: &[String],
) -> Vec<Found> {
    let found = rules.findings(segments, tags).into_iter().map(|one| Found {
        symbol: one.symbol,
        tags: tags.to_vec(),
        news: News {
            item_id: id.to_owned(),
            revision: String::new(),
            feed: String::new(),
            title: segments[0].clone(),
            link: None,
            published_at,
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
    });
    found.collect()
}

/// The causes of a move among the findings that an explain job reads for it.
fn causes_among(of: &Move<'_>, all: &[Found]) -> Vec<News> {
    let symbols = news_symbols(of.key, of.values.r#move(), of.market);
    let is_read = |one: &&Found| {
        symbols.contains(&one.symbol.as_str()) && of.period.published.contains(&one.news.published_at)
    };
    let found: Vec<_> = all.iter().filter(is_read).cloned().collect();
    most_telling(of, &found).into_iter().filter(|news| news.role == Role::Cause).collect()
}

/// A move of five per cent. By default it lasts from the previous close until 10:30, and no other symbol moves.
#[derive(Clone, Copy)]
struct Day {
    /// From the fixture's Wednesday.
    days_later: i64,
    minute: i64,
    rule: Rule,
    /// The others that move as far.
    peers: &'static [&'static str],
    /// The market's part, in per cent.
    market: i64,
}

const USUAL: Day = Day { days_later: 0, minute: 60, rule: Rule::PreviousClose, peers: &[], market: 0 };
const GAP: Day = Day { minute: 0, ..USUAL };
const AFTERNOON: Day = Day { minute: 300, rule: Rule::ThirtyMinutes, ..USUAL };

/// The causes, each with the index of its headline. A second line is its text, and " #INTC" at the end a provider's ticker.
fn causes(symbol: &str, direction: Direction, headlines: &[(i64, &str)]) -> Vec<(usize, Basis)> {
    causes_on(USUAL, symbol, direction, headlines)
}

fn causes_on(day: Day, symbol: &str, direction: Direction, headlines: &[(i64, &str)]) -> Vec<(usize, Basis)> {
    let at = |minute| at(minute) + TimeDelta::days(day.days_later);
    let config = Config::load(BUNDLED).unwrap();
    let (rules, dataset) = (RulesExtractor::new(&config), &config.datasets[0]);
    let key = TriggerKey { symbol: symbol.to_owned(), rule: day.rule, direction, at: at(day.minute) };
    let (period, share) =
        (Period::around(dataset, key.at), |percent| direction.along(Decimal::new(percent, 2)));
    let values = Values {
        session: key.at.date_naive(),
        extended_hours: None,
        reference_at: if day.rule == Rule::PreviousClose {
            period.published.start
        } else {
            at(day.minute - 30)
        },
        reference_close: Decimal::ONE,
        close: Decimal::ONE + share(5),
    };
    let market = Market {
        threshold: Decimal::new(2, 2),
        observed: 7,
        sampled: false,
        median: Some(share(day.market)),
        moved: day.peers.len(),
        moving: day
            .peers
            .iter()
            .map(|peer| OtherMove { symbol: (*peer).to_owned(), change: share(5) })
            .collect(),
        benchmark: None,
    };
    let (names, threshold) = (&["Intel".to_owned()], Decimal::new(2, 2));
    let of = Move { dataset, key: &key, values: &values, threshold, market: &market, names, period };
    let mut found = Vec::new();
    for (index, &(minute, text)) in headlines.iter().enumerate() {
        let parts: Vec<_> = text.split(" #").map(str::to_owned).collect();
        let segments: Vec<_> = parts[0].lines().map(str::to_owned).collect();
        found.extend(findings(&rules, &index.to_string(), at(minute), &segments, &parts[1..]));
    }
    let causes = causes_among(&of, &found);
    found.sort_by_key(|one| Reverse(one.news.item_id.clone()));
    assert_eq!(causes, causes_among(&of, &found), "the order of the items matters");
    causes.into_iter().map(|one| (one.item_id.parse().unwrap(), one.basis.unwrap())).collect()
}

const HARBOUR: [(i64, &str); 3] = [
    (-60, "Intel to send processors to Ostermark harbour"),
    (20, "Intel signs a deal with Ostermark harbour"),
    (70, "Ostermark harbour picks Intel for its cranes"),
];

#[test]
fn report_outranks_an_event_and_a_subject_of_several_headlines_is_no_cause() {
    let own = [(50, "Intel is upgraded to buy"), (380, "Intel climbs as cranes go digital")];
    assert_eq!(causes("INTC", Up, &[&own[..], &HARBOUR].concat()), [(1, Basis::Report), (0, Basis::Event)]);
}

#[test]
fn event_explains_only_a_move_that_begins_within_half_an_hour() {
    let is_cause =
        |minute| !causes_on(AFTERNOON, "INTC", Down, &[(minute, "Intel recalls a processor")]).is_empty();
    assert_eq!([EVE, 239, 240, 311, 312].map(is_cause), [false, false, true, true, false]);
}

#[test]
fn of_the_nights_events_only_its_own_results_guidance_or_merger_explain_the_open() {
    for (title, direction, is_cause) in [
        ("Intel cuts its guidance", Down, true),
        ("UPDATE 1-Intel misses profit estimates", Down, true),
        ("Lorne agrees to buy Intel at a premium", Up, true),
        ("Lorne Capital cuts its Intel forecast", Down, false),
        ("Intel grows its revenue from cranes", Up, false),
        ("Intel is downgraded to sell", Down, false),
        ("How to claim your share of the Intel class action", Down, false),
    ] {
        for minute in [EVE, -10, 5] {
            let count = |day| causes_on(day, "INTC", direction, &[(minute, title)]).len();
            assert_eq!([GAP, AFTERNOON].map(count), [usize::from(is_cause), 0], "{title} at {minute}");
        }
    }
}

#[test]
fn report_of_a_much_smaller_move_is_no_cause() {
    let count = |title| causes("INTC", Down, &[(50, title)]).len();
    assert_eq!(["Intel falls 1% on tariffs", "Intel falls 2.5% on tariffs"].map(count), [0, 1]);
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
fn routine_news_is_no_cause_even_beside_the_move() {
    for title in ["Intel unveils a processor", "Lorne raises its Intel price target"] {
        assert_eq!(causes("INTC", Up, &[(55, title)]), [], "{title}");
    }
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
        (sunday, "Intel cuts its guidance"),
    ];
    assert_eq!(
        causes_on(Day { days_later: 5, ..USUAL }, "INTC", Down, &headlines),
        [(0, Basis::Report), (2, Basis::Event)]
    );
}

#[test]
fn event_yields_to_a_report_of_the_opposite_move_of_the_same_day() {
    let headlines = [(50, "Intel wins an order"), (55, "Intel plunges after its chief's arrest")];
    assert_eq!(causes("INTC", Up, &headlines[..1]), [(0, Basis::Event)]);
    assert_eq!(causes("INTC", Up, &headlines), []);
    assert_eq!(causes("INTC", Up, &[headlines[0], (EVE, headlines[1].1)]), [(0, Basis::Event)]);
}

#[test]
fn share_that_moves_alone_gets_a_sectors_report_only_if_the_headline_names_it() {
    let headlines = [
        (90, "Chip stocks slide on new tariffs. What it means for Intel"),
        (90, "Chip stocks slide on a port strike #INTC"),
        (50, "Intel is downgraded to sell"),
    ];
    assert_eq!(causes("INTC", Down, &headlines), [(2, Basis::Event), (0, Basis::Sector)]);
}

#[test]
fn shares_that_move_together_get_a_sectors_report_that_the_headlines_tie_to_them() {
    let (pair, three) = (Day { peers: &["AMD"], ..GAP }, Day { peers: &["AMD", "NVDA"], ..GAP });
    let chips = ["Intel shows a chip", "AMD hires chip designers"];
    for (day, report, others, is_cause) in [
        (pair, "Chip stocks slide on tariffs #INTC", &[][..], true),
        (pair, "Chip stocks slide on tariffs #AMD", &[], false),
        (three, "Chip stocks slide on tariffs #AMD", &[], false),
        (three, "Chip stocks slide on tariffs #AMD #NVDA", &[], true),
        (pair, "Chipmakers slide on tariffs", &chips, true),
        (pair, "Chip stocks slide on tariffs", &chips[..1], false),
        (GAP, "Chip stocks slide on tariffs", &chips, false),
        (three, "Chip stocks jump on a truce", &chips, false),
        (three, "Bank stocks slide on rate fears", &chips, false),
    ] {
        let headlines: Vec<_> = [&[report], others].concat().into_iter().map(|title| (30, title)).collect();
        let expected = Vec::from_iter(is_cause.then_some((0, Basis::Sector)));
        assert_eq!(causes_on(day, "INTC", Down, &headlines), expected, "{report} {others:?}");
    }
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
fn move_that_the_market_made_gets_the_markets_cause_and_none_of_its_own() {
    let headlines = [
        (50, "Intel is sued over a patent"),
        (90, "Intel falls on its logo"),
        (70, "Stocks fall as oil climbs"),
    ];
    let bases = |market| {
        causes_on(Day { market, ..USUAL }, "INTC", Down, &headlines)
            .into_iter()
            .map(|(_, basis)| basis)
            .collect::<Vec<_>>()
    };
    assert_eq!(bases(2), [Basis::Report, Basis::Event]);
    assert_eq!(bases(3), [Basis::Report, Basis::Event, Basis::Market]);
    assert_eq!(bases(4), [Basis::Market]);
}

#[test]
fn report_from_before_the_open_explains_no_later_move_of_the_market() {
    let count = |day| causes_on(day, MARKET, Up, &[(-10, "Futures rise as traders await data")]).len();
    assert_eq!([GAP, Day { minute: 70, ..AFTERNOON }].map(count), [1, 0]);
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
