//! A provider on a loopback port that limits, refuses symbols, is late and revises, and a collector that asks it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use sqlx::PgPool;

use super::bench::{CollectorBench, instant};
use crate::collect::DatasetReport;
use crate::config::Config;
use crate::instant::text;

/// The close of each bar, by symbol and minute of the session.
pub(super) type Closes = BTreeMap<(String, i32), i32>;

#[derive(Default)]
pub(super) struct Provider {
    pub closes: Closes,
    /// Minutes from this one on are not published yet.
    pub stale_from: Option<i32>,
    /// By how many minutes a symbol is late.
    pub lags: HashMap<String, i32>,
    /// A request with one of these fails.
    pub refused: BTreeSet<String>,
    /// Requests a minute; more get status 429.
    pub limit: Option<usize>,
    /// The first bar of each symbol in a response has the volume 0, and not 1.
    pub cuts_first_volume: bool,
    /// How long each response takes.
    pub latency: Duration,
    /// Of the current minute.
    pub requests: usize,
    pub bytes: usize,
    now: i32,
}

pub(super) fn start(minute: i32) -> DateTime<Utc> {
    instant("13:30:00") + TimeDelta::minutes(minute.into())
}

pub(super) fn symbol(number: usize) -> String {
    format!("S{number:04}")
}

impl Provider {
    fn respond(&mut self, query: &str) -> (u16, String) {
        let query: HashMap<_, _> = url::form_urlencoded::parse(query.as_bytes()).collect();
        self.requests += 1;
        if self.limit.is_some_and(|limit| self.requests > limit) {
            return (429, String::new());
        }
        if query["s"].split(',').any(|symbol| self.refused.contains(symbol)) {
            return (403, "not in your plan".to_owned());
        }
        let Some(from) = query.get("from") else {
            let item = json!({ "id": query["s"], "title": query["s"], "date_published": start(0) });
            return (
                200,
                json!({ "version": "https://jsonfeed.org/version/1.1", "items": [item] }).to_string(),
            );
        };
        let minute = |at: &str| {
            i32::try_from((at.parse::<DateTime<Utc>>().unwrap() - start(0)).num_minutes()).unwrap()
        };
        let (from, to, mut rows) = (minute(from), minute(&query["to"]), Vec::new());
        for symbol in query["s"].split(',') {
            let published =
                (self.now - self.lags.get(symbol).unwrap_or(&0)).min(self.stale_from.unwrap_or(i32::MAX));
            let span = (symbol.to_owned(), from)..(symbol.to_owned(), to.min(published).max(from));
            let bars = self.closes.range(span);
            rows.extend(bars.enumerate().map(|(place, ((_, at), close))| {
                let volume = u8::from(place > 0 || !self.cuts_first_volume);
                format!("{},{symbol},1,999,1,{close},{volume}\n", start(*at).timestamp())
            }));
        }
        let body =
            if rows.is_empty() { "[]".to_owned() } else { format!("t,symbol,o,h,l,c,v\n{}", rows.concat()) };
        self.bytes += body.len();
        (200, body)
    }
}

pub(super) struct Market {
    pub bench: CollectorBench,
    provider: Arc<Mutex<Provider>>,
    address: String,
    minutes: i32,
    /// The entry of the session, which [`Self::configure`] reads.
    pub extended_hours: &'static str,
}

impl Market {
    /// A session of `minutes` in which each of the `symbols` trades each minute. `entries` go into the source's table.
    pub(super) fn new(db: &PgPool, symbols: usize, minutes: i32, entries: &str) -> Self {
        let closes =
            (0..symbols).flat_map(|number| (0..minutes).map(move |minute| ((symbol(number), minute), 100)));
        let provider = Arc::new(Mutex::new(Provider { closes: closes.collect(), ..Provider::default() }));
        let (listener, served) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::clone(&provider));
        let address = format!("http://{}/?s={{symbol}}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head: String = lines.take_while(|line| !line.is_empty()).collect();
                let Some(query) = head.split(['?', ' ']).nth(2) else { continue };
                let (status, body) = served.lock().unwrap().respond(query);
                let response = format!(
                    "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                );
                let latency = served.lock().unwrap().latency;
                std::thread::spawn(move || {
                    std::thread::sleep(latency);
                    let _ = stream.write_all(response.as_bytes());
                });
            }
        });
        let mut market =
            Self { bench: CollectorBench::new(db), provider, address, minutes, extended_hours: "false" };
        market.configure(symbols, entries);
        market
    }

    /// In `entries`, `NEWS` stands for an address with one headline for each symbol.
    pub(super) fn configure(&mut self, symbols: usize, entries: &str) {
        let instruments: Vec<_> =
            (0..symbols).map(|number| format!("{{ symbol = '{}' }}", symbol(number))).collect();
        let text = format!(
            "[datasets.us8]\nzone = 'UTC'\ninstruments = [{}]\n\
             session = {{ first_window = '13:30', last_window = '{}', weekdays = ['Wed'], extended_hours = {} }}\n\
             triggers = {{ {} }}\n\
             thresholds = {{ thirty_minutes = '0.01', session_open = '0.04' }}\n\
             [[datasets.us8.sources.bars]]\nname = 'provider'\nurl = '{}&from={{from}}&to={{to}}'\n{}",
            instruments.join(", "),
            start(self.minutes - 1).format("%H:%M"),
            self.extended_hours,
            if self.extended_hours == "false" { "" } else { "previous_close = '0.05', large_move = '0.04'" },
            self.address,
            entries.replace("NEWS", &self.address),
        );
        self.bench.collector.config = Config::load(&text).unwrap();
    }

    pub(super) fn provider(&self) -> MutexGuard<'_, Provider> {
        self.provider.lock().unwrap()
    }

    /// Moves the provider's clock to the start of `minute`, and returns the request of the schedule.
    pub(super) fn tick(&self, minute: i32) -> Value {
        self.bench.collector.fetcher.end_pauses();
        let mut provider = self.provider();
        (provider.now, provider.requests, provider.bytes) = (minute, 0, 0);
        json!({ "dataset": "us8", "at": start(minute) })
    }

    pub(super) async fn run(&self, minute: i32) -> DatasetReport {
        self.bench.ask(self.tick(minute)).await.unwrap()
    }

    pub(super) async fn stored(&self) -> Closes {
        let bars =
            "select symbol, extract(epoch from window_start - $1)::int / 60, close::int from price_bar";
        let bars = sqlx::query_as(bars).bind(start(0)).fetch_all(&self.bench.collector.db).await.unwrap();
        bars.into_iter().map(|(symbol, minute, close)| ((symbol, minute), close)).collect()
    }

    pub(super) async fn assert_all_stored(&self, case: &str) {
        let (stored, provider) = (self.stored().await, self.provider());
        let wrong: Vec<_> =
            provider.closes.iter().filter(|(bar, close)| stored.get(bar) != Some(close)).collect();
        assert!(wrong.is_empty() && stored.len() == provider.closes.len(), "{case}: {wrong:?}");
    }

    /// What a reader of one symbol's bars, or of all triggers, is told once no job is open.
    pub(super) async fn is_complete(&self, symbol: Option<&str>, from: i32, to: i32) -> bool {
        let collector = &self.bench.collector;
        sqlx::query("delete from tailcar_outbox.job").execute(&collector.db).await.unwrap();
        let list = symbol.map_or("triggers?".to_owned(), |symbol| format!("bars?symbol={symbol}&"));
        let address = format!("/v1/{list}dataset=us8&from={}&to={}", text(start(from)), text(start(to)));
        self.bench.get(&address).await["complete"].as_bool().unwrap()
    }
}
