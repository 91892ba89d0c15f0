//! What made-up headlines say.

use super::*;
use Direction::{Down, Up};

fn headline(title: &str) -> Headline {
    Headline::new(title, "ACME", &["Acme".to_owned(), "Acme Robotics".to_owned(), "한빛전자".to_owned()])
}

/// The direction of a move that is told with its reason.
fn explained(title: &str, mover: Mover) -> Option<Direction> {
    headline(title).report(mover).filter(|report| report.has_reason).map(|report| report.direction)
}

#[test]
fn move_with_a_reason_is_a_report_in_any_word_order() {
    for (title, direction) in [
        ("Acme jumps on a pact with Lorne", Up),
        ("Acme Robotics Inc. (NASDAQ: ACME) Stock Is Falling After Its Founder's Arrest", Down),
        ("Acme's shares plunge 12% as talks end - Daily Wire", Down),
        ("Acme, Lorne and Ostermark Holdings rally amid hopes of a truce", Up),
        ("Acme beats estimates, but ACME stock slips on its chief's remarks", Down),
        ("Acme jumps after its best quarter in years", Up),
        ("Acme plunges most since 2020 after a weak forecast", Down),
        ("Acme falls most in five years on a weak forecast", Down),
        ("Acme closes up 5% on a pact with Lorne", Up),
        ("Acme continues to climb on robot demand", Up),
        ("Acme jumps 8% Tuesday on robot demand", Up),
        ("Export rules sink Acme stock", Down),
        ("Harbour order sends Acme soaring", Up),
        ("Acme Stock Tumbles. Why Lorne Downgraded It.", Down),
        ("Acme hits a record high on robot demand. Is it too late?", Up),
        ("Acme names a new chief, shares jump 9%", Up),
        ("Acme to buy Lorne; stock slides", Down),
        ("Acme Opens a Plant. Why the Stock Is Rising.", Up),
        ("Acme tops estimates, but its stock sinks on a weak forecast", Down),
        ("Acme beats estimates but shares drop on weak sales", Down),
        ("Acme stock falls. Blame tariffs.", Down),
        ("Acme Climbs 5%: A Partnership With Lorne Fuels the Rally", Up),
        ("Acme hits a 52-week low on tariffs", Down),
        ("[특징주] 한빛전자, 자사주 소각에 7% 급등", Up),
        ("공장 화재에 한빛전자 5%↓", Down),
    ] {
        assert_eq!(explained(title, Mover::Company), Some(direction), "{title}");
    }
}

#[test]
fn move_without_a_reason_or_of_something_else_explains_nothing() {
    for title in [
        "Why Acme Stock Is Falling Today",
        "Acme stock rises on Tuesday",
        "Acme gains over 5% after hours",
        "Acme drops 4% despite strong sales",
        "Acme stock rises. This analyst sees a 60% gain",
        "Acme drops its lawsuit after a ruling",
        "Acme's sales jump on robot demand",
        "Acme could soar on robot demand",
        "Will Acme rally after its results?",
        "Acme is down 24% this year as rivals catch up",
        "Dow slides on Acme, Lorne soars after its results",
        "Acme is down 24% since March as rivals catch up",
        "Acme ends up in court over patents",
        "Acme to shed 15% of its staff after a weak quarter",
        "Acme sheds 5,000 jobs after a weak quarter",
        "Acme turns down a $10 billion bid after a review",
        "Acme turns down $10 billion bid after a review",
        "What to do if Acme stock falls after earnings",
        "Prediction: Acme stock soars after earnings",
        "Lorne lifts Acme price target",
        "Lorne Capital boosts Acme stock position",
        "Fund sells Acme, doubles down on Lorne",
        "Acme soars on no news",
        "Stocks rise as Acme surges; Ostermark Holdings soars",
        "Acme falls even as orders pour in",
        "Acme jumps as much as 9%",
        "Acme stock sinks as market gains",
        "Acme pulls back after a long winning streak",
        "Acme gains 4%: the robot rally has two winners",
        "Demand can push Acme stock higher",
        "Acme wins an order, but shares fall",
        "Acme rival names a new chief. The stock jumps.",
        "Lorne signs a pact with Acme, shares jump",
        "Acme cuts Lorne to neutral; shares dip",
        "Acme names a new chief. Its stock is up 40% this year.",
        "Acme names a new chief, stocks fall",
        "한빛전자, 영업이익 28%↑",
    ] {
        assert_eq!(explained(title, Mover::Company), None, "{title}");
    }
}

#[test]
fn market_and_sector_are_told_apart() {
    for (title, market, sector) in [
        ("Stocks slide as oil climbs", Some(Down), None),
        ("S&P 500, Dow rise after the truce", Some(Up), None),
        ("U.S. equity futures lower pre-bell amid a port strike", Some(Down), None),
        ("Rate fears rattle Wall Street", Some(Down), None),
        ("금리 우려에 코스피 급락", Some(Down), None),
        ("Robot stocks tumble after Lorne's results", None, Some(Down)),
        ("Tariffs add to the robot stock rout", None, Some(Down)),
        ("Shares of robot-related companies are trading lower following new tariffs", None, Some(Down)),
        ("US equity indexes finish higher amid a truce", Some(Up), None),
        ("Stocks fall after midday", None, None),
        ("Lorne stock soars on its results", None, None),
        ("Lorne sinks as Wall Street doubts its turnaround", None, None),
        ("Lorne boosts buyback, Wall Street cheers", None, None),
        ("Wall Street analyst rides a robot", None, None),
    ] {
        assert_eq!(
            [Mover::Market, Mover::Sector].map(|mover| explained(title, mover)),
            [market, sector],
            "{title}"
        );
    }
}

#[test]
fn only_a_short_name_at_the_end_is_a_publisher() {
    assert_eq!(
        split_publisher("Acme buys back shares - Lorne Finance"),
        ("Acme buys back shares", Some("Lorne Finance"))
    );
    for title in [
        "Results are in - Acme beats estimates",
        "Breaking - Acme",
        "A bad day for robots - $ACME",
        "Robot makers meet new tariffs - Acme hit hardest",
        "Third quarter call transcript - Acme Inc.",
    ] {
        assert_eq!(split_publisher(title), (title, None));
    }
}

#[test]
fn any_mix_of_words_and_separators_is_read() {
    let pieces = [
        "Acme",
        "ACME",
        "한빛전자",
        "에",
        "stock",
        "falls",
        "on",
        "sinks",
        "and",
        ",",
        ":",
        " - ",
        "?",
        "İ",
        "'s",
        " ",
        " ",
        " ",
    ];
    let mut random = fastrand::Rng::with_seed(1);
    let mut reports = 0;
    for _ in 0..500 {
        let title: String = (0..14).map(|_| random.choice(pieces).unwrap()).collect();
        let read = headline(&title);
        let is_report = read.report(Mover::Company).is_some();
        assert!(read.names_the_company() || !(is_report || read.is_about_another()), "{title}");
        assert!(!read.keywords().contains("acme"), "{title}");
        reports += usize::from(is_report);
    }
    assert!(reports > 0);
}
