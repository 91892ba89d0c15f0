//! The causes of real moves, and of invented ones among real headlines. The days are in `days/` below `TAILCAR_SAMPLES`.

use std::fs;
use std::path::{Path, PathBuf};

use regex_lite::Regex;

use super::*;
use crate::explain::closes::{Close, Closes};
use crate::explain::market::{Moves, Sample};
use crate::input::error::Origin;
use crate::input::{bars, feeds};
use crate::news::extraction::segments;
use crate::price::triggers::scan::{self, Triggers};

struct RealDay {
    folder: PathBuf,
    dataset: Dataset,
    closes: Closes,
    findings: Vec<Found>,
    /// Those of the day itself, and not of the half hour before it.
    triggers: Triggers,
}

impl RealDay {
    fn all() -> Vec<Self> {
        let root = Path::new(&std::env::var_os("TAILCAR_SAMPLES").expect("run it with `make test-samples`"))
            .join("days");
        let text = fs::read_to_string(root.join("tailcar.toml")).unwrap().replace("FOLDER", "days");
        let config = Config::load(&text).unwrap();
        let rules = RulesExtractor::new(&config);
        config.datasets.into_iter().map(|dataset| Self::read(&root, dataset, &rules)).collect()
    }

    fn read(root: &Path, dataset: Dataset, rules: &RulesExtractor) -> Self {
        let date = chrono::NaiveDate::parse_from_str(&dataset.name, "d%Y%m%d").unwrap();
        let (folder, mut closes) = (root.join(date.to_string()), Closes::new());
        for file in folder.join("bars").read_dir().unwrap().map(Result::unwrap) {
            let origin = Origin::new("bars", file.file_name().to_str().unwrap());
            let found = bars::parse(
                &fs::read(file.path()).unwrap(),
                &origin,
                &dataset,
                &dataset.bars[0].shape,
                |_| true,
            );
            for (at, minute) in found.bars {
                for (symbol, bar) in minute {
                    let close =
                        dataset.session_date(at).map(|session| Close { at, session, price: bar.close });
                    closes.entry(symbol).or_default().extend(close);
                }
            }
        }
        let feed = fs::read(folder.join("news/headlines.xml")).unwrap();
        let items = feeds::parse(&feed, &Origin::new("news", "headlines.xml"), &dataset).items;
        let read = |item: &feeds::FeedItem| {
            let segments = segments::split(&item.title, &item.text);
            findings(rules, &item.item_id, item.published_at.unwrap(), &segments, &item.symbols)
        };
        let findings = items.iter().filter(|item| item.has_time).flat_map(read).collect();
        let mut triggers = scan::triggers(&closes, &dataset);
        triggers.retain(|_, (values, _)| values.session == date);
        Self { folder, dataset, closes, findings, triggers }
    }

    fn cause(
        &self,
        key: &TriggerKey,
        values: &Values,
        threshold: Decimal,
        market: &Market,
    ) -> Option<String> {
        let dataset = &self.dataset;
        let instrument = dataset.instruments.iter().find(|one| one.symbol == key.symbol);
        let (names, period) = (instrument.map_or(&[][..], |one| &one.names), Period::around(dataset, key.at));
        let of = Move { dataset, key, values, threshold, market, names, period };
        causes_among(&of, &self.findings).into_iter().next().map(|news| news.title)
    }

    /// The cause of a gap of 5 % that only `symbol` is given. The others keep their prices.
    fn cause_of_invented_gap(&self, symbol: &str, direction: Direction) -> Option<String> {
        let night = self.closes[symbol].windows(2).find(|pair| pair[0].session != pair[1].session).unwrap();
        let (close, open, threshold) = (night[0], night[1], Decimal::new(5, 2));
        let key = TriggerKey { symbol: symbol.to_owned(), rule: Rule::PreviousClose, direction, at: open.at };
        let values = Values {
            session: open.session,
            extended_hours: None,
            reference_at: close.at,
            reference_close: Decimal::ONE,
            close: Decimal::ONE + direction.along(threshold),
        };
        let moves = Moves::between(Sample::of(self.closes.len()), &self.closes, close.at, open.at);
        self.cause(&key, &values, threshold, &moves.beside(&key, threshold))
    }
}

/// How many of `outcomes` are true, and how many there are.
fn tally(outcomes: &[bool]) -> (usize, usize) {
    (outcomes.iter().filter(|outcome| **outcome).count(), outcomes.len())
}

#[test]
#[ignore = "needs real market data: make test-samples"]
fn real_days_keep_their_stories_and_explain_few_invented_gaps() {
    let (mut stories, mut wrong, mut invented) = (Vec::new(), Vec::new(), Vec::new());
    for day in RealDay::all() {
        // The columns are the symbol, the span, the direction, a pattern for the cause, and when that first appeared.
        let labels = fs::read_to_string(day.folder.join("expect.tsv")).unwrap();
        let rows = labels.lines().skip(1).map(|line| line.split('\t').collect::<Vec<_>>());
        let rows: Vec<_> = rows.filter(|row| row[3] != "none").collect();
        let mut causes = Vec::new();
        for (key, (values, context)) in &day.triggers {
            let cause = day.cause(key, values, context.threshold, &context.market);
            let peers: Vec<_> = context.market.peers(values.r#move()).map(|peer| &peer.symbol).collect();
            println!("{} {} {peers:?} {cause:?}", key.id(&day.dataset.name), values.r#move());
            causes.extend(cause.map(|cause| (key, cause)));
        }
        let fits = |row: &[&str], key: &TriggerKey, cause: &str| {
            row[2] == key.direction.as_str()
                && Regex::new(&format!("(?i){}", row[3])).unwrap().is_match(cause)
        };
        for row in rows.iter().filter(|row| !row[4].starts_with("never") && !row[4].starts_with("not before"))
        {
            let Some((start, end)) = row[1].split_once('-') else { continue };
            stories.push(causes.iter().any(|(key, cause)| {
                let clock = key.at.with_timezone(&day.dataset.zone).format("%R").to_string();
                (key.symbol == row[0] || key.is_market())
                    && (start..=end).contains(&clock.as_str())
                    && fits(row, key, cause)
            }));
        }
        wrong.extend(causes.iter().map(|(key, cause)| {
            !rows.iter().any(|row| (row[0] == key.symbol || row[0] == MARKET) && fits(row, key, cause))
        }));
        let is_calm = |symbol: &&String| day.triggers.keys().all(|key| key.symbol != **symbol);
        for symbol in
            day.closes.keys().filter(is_calm).filter(|symbol| !["SPY", "QQQ"].contains(&symbol.as_str()))
        {
            for direction in Direction::ALL {
                let cause = day.cause_of_invented_gap(symbol, direction);
                invented.push(
                    cause.inspect(|cause| println!("invented: {symbol} {direction:?} {cause}")).is_some(),
                );
            }
        }
    }
    let (stories, wrong, invented) = (tally(&stories), tally(&wrong), tally(&invented));
    println!("stories right {stories:?}, causes wrong {wrong:?}, invented gaps with a cause {invented:?}");
    assert!(stories.1 > 0 && stories.0 * 10 >= stories.1 * 9, "stories right: {stories:?}");
    assert!(wrong.0 * 100 <= wrong.1 * 15, "causes wrong: {wrong:?}");
    assert!(invented.1 > 0 && invented.0 * 25 <= invented.1, "invented gaps with a cause: {invented:?}");
}
