//! A collector with its own folders, a bucket in memory that can be made to fail, and the counts that the
//! tests check.

use std::sync::Mutex;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::Request;
use chrono::{DateTime, Utc};
use futures::future::BoxFuture;
use serde_json::json;
use sqlx::PgPool;
use tailcar::artifact::objects::ObjectWriter;
use tailcar::lambda::time_left::TimeLeft;
use tower::ServiceExt;

use crate::collect::run::DatasetReport;
use crate::collect::{CollectError, CollectRequest, Collector};
use crate::config::Config;
use crate::fixture::Folder;
use crate::input::sources::Fetcher;

/// Something another process does while we write an artifact.
type Meanwhile = BoxFuture<'static, ()>;

#[derive(Default)]
pub(super) struct MemoryBucket {
    /// The key of each object, in the order they were written.
    pub objects: Mutex<Vec<String>>,
    /// Runs during the next PUT.
    pub meanwhile: Mutex<Option<Meanwhile>>,
    /// Whether PUTs fail.
    pub broken: Mutex<bool>,
}

impl ObjectWriter for MemoryBucket {
    async fn put(&self, key: &str, _body: Vec<u8>) -> Result<(), tailcar::artifact::objects::BoxError> {
        if *self.broken.lock().unwrap() {
            return Err("the bucket is broken".into());
        }
        let meanwhile = self.meanwhile.lock().unwrap().take();
        if let Some(meanwhile) = meanwhile {
            meanwhile.await;
        }
        let mut objects = self.objects.lock().unwrap();
        if objects.iter().all(|known| known != key) {
            objects.push(key.to_owned());
        }
        Ok(())
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct RowCounts {
    pub windows: i64,
    pub bars: i64,
    pub price_jobs: i64,
    pub news_jobs: i64,
    pub events: i64,
    pub revisions: i64,
    pub artifacts: i64,
    pub objects: usize,
}

pub(super) struct CollectorBench {
    pub collector: Collector<MemoryBucket>,
    pub bars: Folder,
    pub news: Folder,
}

impl CollectorBench {
    /// A collector of us8 with empty folders.
    pub(super) fn new(db: &PgPool) -> Self {
        Self::over(db, Folder::with(&[]), Folder::with(&[]), "")
    }

    /// `more` holds further sources in the syntax of the configuration file.
    pub(super) fn over(db: &PgPool, bars: Folder, news: Folder, more: &str) -> Self {
        let text = crate::config::location::BUNDLED
            .replace("input/bars", bars.path().to_str().unwrap())
            .replace("input/news", news.path().to_str().unwrap());
        let s3 = aws_sdk_s3::Config::builder().behavior_version_latest().build();
        let collector = Collector {
            config: Config::load(&format!("{text}\n{more}")).unwrap(),
            db: db.clone(),
            artifacts: MemoryBucket::default(),
            fetcher: Fetcher::new(aws_sdk_s3::Client::from_conf(s3)).unwrap(),
        };
        Self { collector, bars, news }
    }

    pub(super) async fn ask(&self, request: serde_json::Value) -> Result<DatasetReport, CollectError> {
        let request = CollectRequest::parse(request).unwrap();
        let time = TimeLeft::lasting(Duration::from_mins(1));
        let mut report = self.collector.run(&request, time, None).await?;
        Ok(report.datasets.remove(0))
    }

    /// Runs as if the schedule fired at this UTC time of 2018-04-04.
    pub(super) async fn at(&self, time: &str) -> DatasetReport {
        self.ask(json!({ "dataset": "us8", "at": instant(time) })).await.unwrap()
    }

    /// Collects the windows between two UTC times of 2018-04-04.
    pub(super) async fn range(&self, from: &str, to: &str, backfill: bool) -> DatasetReport {
        let request =
            json!({ "dataset": "us8", "from": instant(from), "to": instant(to), "backfill": backfill });
        self.ask(request).await.unwrap()
    }

    /// What the API responds.
    pub(super) async fn get(&self, address: &str) -> serde_json::Value {
        serde_json::from_str(&self.page(address).await).unwrap()
    }

    pub(super) async fn page(&self, address: &str) -> String {
        let router = tailcar::api::router(
            crate::pages::routes(self.collector.config.clone()),
            self.collector.db.clone(),
        );
        let response = router.oneshot(Request::get(address).body(Body::empty()).unwrap()).await.unwrap();
        String::from_utf8(to_bytes(response.into_body(), usize::MAX).await.unwrap().into()).unwrap()
    }

    pub(super) async fn counts(&self) -> RowCounts {
        let row = sqlx::query!(
            r#"
            select (select count(*) from tailcar_outbox.collection_window) as "windows!",
                   (select count(*) from price_bar) as "bars!",
                   (select count(*) from tailcar_outbox.job where job_type = 'price') as "price_jobs!",
                   (select count(*) from tailcar_outbox.job where job_type = 'news') as "news_jobs!",
                   (select count(*) from tailcar_outbox.tailcar_messages) as "events!",
                   (select count(*) from news_revision) as "revisions!",
                   (select count(*) from tailcar_outbox.artifact where state = 'REFERENCED') as "artifacts!"
            "#
        )
        .fetch_one(&self.collector.db)
        .await
        .unwrap();
        RowCounts {
            windows: row.windows,
            bars: row.bars,
            price_jobs: row.price_jobs,
            news_jobs: row.news_jobs,
            events: row.events,
            revisions: row.revisions,
            artifacts: row.artifacts,
            objects: self.collector.artifacts.objects.lock().unwrap().len(),
        }
    }

    pub(super) async fn generation(&self, time: &str) -> i32 {
        let start = instant(time);
        let seen = tailcar::window::read_many(&self.collector.db, "us8", &[start]).await.unwrap();
        seen[&start].generation
    }
}

/// A UTC time of 2018-04-04. The session of us8 is 13:30 to 20:00.
pub(super) fn instant(time: &str) -> DateTime<Utc> {
    format!("2018-04-04T{time}Z").parse().unwrap()
}

/// A bars file with a row for each symbol and UTC time, all at one price.
pub(super) fn csv(symbols: &[&str], times: &[&str], price: &str) -> String {
    let row = |time: &str, symbol: &str| {
        format!("2018-04-04T{time}:00Z,{symbol},{price},{price},{price},{price},1\n")
    };
    let rows = times.iter().flat_map(|time| symbols.iter().map(|symbol| row(time, symbol)));
    "timestamp,symbol,open,high,low,close,volume\n".to_owned() + &rows.collect::<String>()
}

pub(super) fn messages(report: &DatasetReport) -> Vec<String> {
    report.errors.kept.iter().map(ToString::to_string).collect()
}
