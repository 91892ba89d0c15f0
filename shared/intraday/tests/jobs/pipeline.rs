//! A collector and three consumers without a network.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::Request;
use chrono::{DateTime, TimeDelta, Utc};
use intraday::config::location::BUNDLED;
use intraday::config::{Config, TriggerSettings};
use intraday::explain::ExplainHandler;
use intraday::explain::choice::ChooseHandler;
use intraday::explain::notify::NotifyHandler;
use intraday::input::feeds::document::{ItemDocument, VERSION};
use intraday::job_types::{NEWS, PRICE};
use intraday::model::Model;
use intraday::news::{Documents, NewsHandler};
use intraday::price::PriceHandler;
use serde_json::{Value, json};
use sqlx::{PgPool, Row};
use tailcar::artifact::objects::GetError;
use tailcar::consumer::{Engine, Limits};
use tailcar::job::identity::sha256_hex;
use tailcar::lambda::time_left::TimeLeft;
use tailcar::window::{self, NewWindow, Opened};
use tailcar::{Handler, NewJob, Part, WindowRef, enqueue};
use testkit::inbox::{self, Inbox};
use tower::ServiceExt;

use crate::probe::{Pause, Probe, Probed};

pub const DATASET: &str = "us8";
pub const DESTINATIONS: [&str; 3] = ["news", "price", "explain"];

/// A minute after 09:30 in New York on 2018-04-04.
pub fn at(minute: i64) -> DateTime<Utc> {
    testkit::windows::first_minute() + TimeDelta::minutes(minute)
}

/// Documents in memory.
#[derive(Clone, Default)]
pub struct Shelf {
    documents: Arc<Mutex<HashMap<String, Vec<u8>>>>,
    pub unavailable: bool,
}

impl Documents for Shelf {
    async fn get(&self, part: &Part) -> Result<Vec<u8>, GetError> {
        if self.unavailable {
            return Err(GetError::Unavailable("the bucket cannot be reached".into()));
        }
        self.documents.lock().unwrap().get(&part.key).cloned().ok_or(GetError::Missing)
    }
}

#[derive(Clone)]
pub struct Pipeline {
    pub db: PgPool,
    pub config: Config,
    pub shelf: Shelf,
    pub model: Option<Model>,
    pub probe: Probe,
}

impl Pipeline {
    /// With fixed thresholds only, so that two bars make a trigger.
    pub fn new(db: PgPool) -> Self {
        let mut pipeline = Self::shipped(db);
        pipeline.config.datasets[0].triggers = TriggerSettings::default();
        pipeline
    }

    pub fn shipped(db: PgPool) -> Self {
        Self {
            db,
            config: Config::load(BUNDLED).unwrap(),
            shelf: Shelf::default(),
            model: None,
            probe: Probe::None,
        }
    }

    pub fn probed(&self, probe: Probe) -> Self {
        Self { probe, ..self.clone() }
    }

    pub async fn clear(&self) {
        let truncate = "truncate artifact, trading_session, mention_bucket, model_answer, integration_event, job cascade";
        sqlx::query(truncate).execute(&self.db).await.unwrap();
    }

    /// Collects or corrects a minute and enqueues its job.
    pub async fn collect(&self, minute: i64, closes: &[(&str, &str)]) {
        let window = self.store(minute, closes, false).await;
        let mut tx = self.db.begin().await.unwrap();
        enqueue(&mut tx, &[price_job(&window)]).await.unwrap();
        tx.commit().await.unwrap();
    }

    /// Stores a past minute, without a job.
    pub async fn backfill(&self, minute: i64, closes: &[(&str, &str)]) {
        self.store(minute, closes, true).await;
    }

    async fn store(&self, minute: i64, closes: &[(&str, &str)], backfilled: bool) -> WindowRef {
        let configured = &self.config.datasets[0];
        let is_extended =
            configured.session.has_extended_hours() && configured.session_date(at(minute)).is_none();
        let dataset = if is_extended { "us8.extended" } else { DATASET };
        let seen = window::read_many(&self.db, dataset, &[at(minute)]).await.unwrap();
        let generation = seen.get(&at(minute)).map_or(1, |seen| seen.generation + 1);
        let key = format!("window/{minute}/{generation}");
        let digest = sha256_hex(key.as_bytes());
        let mut tx = self.db.begin().await.unwrap();
        testkit::artifacts::referenced(&mut *tx, &key).await;
        let new = NewWindow {
            dataset,
            start: at(minute),
            session_date: at(minute).date_naive(),
            content_digest: &digest,
            bar_count: i32::try_from(closes.len()).unwrap(),
            artifact_key: (!closes.is_empty()).then_some(key.as_str()),
            backfilled,
        };
        if generation == 1 {
            assert_eq!(window::open(&mut *tx, &new).await.unwrap(), Opened::Opened);
        } else {
            window::correct(&mut *tx, &new, generation - 1).await.unwrap();
        }
        sqlx::query("delete from price_bar where window_start = $1")
            .bind(at(minute))
            .execute(&mut *tx)
            .await
            .unwrap();
        let (symbols, closes): (Vec<_>, Vec<_>) = closes.iter().copied().unzip();
        sqlx::query(
            "insert into price_bar (dataset, symbol, window_start, open, high, low, close, volume)
             select $1, symbol, $2, close, close, close, close, 1 from unnest($3, $4::numeric[]) as bar (symbol, close)",
        )
        .bind(dataset).bind(at(minute)).bind(symbols).bind(closes).execute(&mut *tx).await.unwrap();
        tx.commit().await.unwrap();
        WindowRef { dataset: dataset.to_owned(), start: at(minute), generation }
    }

    /// Collects one revision of an item, with its document and its job.
    pub async fn publish(&self, item: &str, title: &str, published_at: DateTime<Utc>) {
        self.publish_tagged(item, title, published_at, &[]).await;
    }

    /// The same, with the tickers that its provider sends.
    pub async fn publish_tagged(&self, item: &str, title: &str, published_at: DateTime<Utc>, tags: &[&str]) {
        let (item_id, revision) = (sha256_hex(item.as_bytes()), sha256_hex(title.as_bytes()));
        let key = format!("news/{item_id}/{revision}");
        let document = ItemDocument {
            own_id: None,
            has_time: true,
            version: VERSION,
            item_id: item_id.clone(),
            revision: revision.clone(),
            dataset: DATASET.to_owned(),
            feed: "wire".to_owned(),
            title: title.to_owned(),
            text: String::new(),
            link: Some(format!("https://wire.example/{item}")),
            published_at,
            symbols: tags.iter().map(ToString::to_string).collect(),
        };
        self.shelf.documents.lock().unwrap().insert(key.clone(), serde_json::to_vec(&document).unwrap());

        let mut tx = self.db.begin().await.unwrap();
        testkit::artifacts::referenced(&mut *tx, &key).await;
        sqlx::query(
            "insert into news_revision (item_id, revision, dataset, feed, title, link, published_at,
                                        artifact_key, artifact_offset, artifact_length, tags)
             values ($1, $2, $3, $4, $5, $6, $7, $8, 0, 1, $9)",
        )
        .bind(&item_id)
        .bind(&revision)
        .bind(DATASET)
        .bind(&document.feed)
        .bind(title)
        .bind(&document.link)
        .bind(published_at)
        .bind(&key)
        .bind(tags)
        .execute(&mut *tx)
        .await
        .unwrap();
        enqueue(&mut tx, &[news_job(&item_id, &revision, &key)]).await.unwrap();
        tx.commit().await.unwrap();
    }

    /// Replaces all documents, and returns those from before.
    pub fn swap_documents(&self, documents: HashMap<String, Vec<u8>>) -> HashMap<String, Vec<u8>> {
        std::mem::replace(&mut self.shelf.documents.lock().unwrap(), documents)
    }

    /// Redrives or dismisses the one cause of all dead jobs, and returns what `tailcar dead` has advised for it.
    pub async fn act_on_dead(&self, action: &str) -> String {
        let causes = async || {
            let api = tailcar::api::router(tailcar::api::routes(), self.db.clone());
            let response =
                api.oneshot(Request::get("/v1/pipeline").body(Body::empty()).unwrap()).await.unwrap();
            let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
            serde_json::from_slice::<Value>(&body).unwrap()["causes"].take()
        };
        let [cause]: [Value; 1] = serde_json::from_value(causes().await).unwrap();
        let request =
            json!({ "action": action, "job_ids": cause["job_ids"], "who": "ada", "why": "advised" });
        tailcar::repair::operator::answer(&self.db, &request).await.unwrap();
        assert_eq!(causes().await, json!([]));
        cause["advice"].as_str().unwrap().to_owned()
    }

    /// The bodies of all messages ever sent to a destination, oldest first.
    pub async fn messages(&self, destination: &str) -> Vec<String> {
        sqlx::query_scalar(
            "select tailcar_outbox.tailcar_message(1, job_type, job_id, generation)
               from tailcar_outbox.tailcar_job_detail, generate_series(0, redrive_generation) as generation
              where destination = $1
              order by generation, created_at, enqueued_at",
        )
        .bind(destination)
        .fetch_all(&self.db)
        .await
        .unwrap()
    }

    /// Delivers the messages one by one, in this order.
    pub async fn deliver(&self, destination: &str, bodies: &[String]) {
        match destination {
            "price" => self.run(PriceHandler(self.config.clone()), bodies).await,
            "explain" => {
                for body in bodies.chunks(1) {
                    Box::pin(self.deliver_by_type(body)).await;
                }
            }
            _ => {
                let handler = NewsHandler::new(self.config.clone(), self.shelf.clone(), self.model.clone());
                self.run(handler, bodies).await;
            }
        }
    }

    async fn deliver_by_type(&self, body: &[String]) {
        let job_type = sqlx::query_scalar::<_, String>(
            "select job_type from tailcar_outbox.job where job_id = $1::jsonb ->> 'job_id'",
        );
        let (config, model) = (self.config.clone(), self.model.clone());
        match job_type.bind(&body[0]).fetch_one(&self.db).await.unwrap().as_str() {
            "choose" => self.run(ChooseHandler { config, model }, body).await,
            "notify" => self.run(NotifyHandler::new(&config, self.db.clone()).unwrap(), body).await,
            _ => self.run(ExplainHandler { config, model }, body).await,
        }
    }

    pub async fn deliver_all(&self, destination: &str) {
        self.deliver(destination, &self.messages(destination).await).await;
    }

    /// The messages of the unfinished jobs of a destination, oldest first.
    pub async fn waiting(&self, destination: &str) -> Vec<String> {
        let waiting =
            "select tailcar_outbox.tailcar_message(1, job_type, job_id, redrive_generation) from tailcar_outbox.outbox
                        where destination = $1 order by sequence";
        sqlx::query_scalar(waiting).bind(destination).fetch_all(&self.db).await.unwrap()
    }

    /// Makes the jobs that have succeeded new again, as if they had been purged and enqueued once more.
    pub async fn forget_successes(&self) {
        let again = "with forgotten as (delete from tailcar_outbox.job_success returning *)
                     insert into tailcar_outbox.outbox (job_id, job_type, destination, created_at, max_attempts, send_at)
                     select job_id, job_type, destination, created_at, max_attempts, now() from forgotten";
        sqlx::query(again).execute(&self.db).await.unwrap();
    }

    /// Runs jobs until none is left. None may fail for good.
    pub async fn settle(&self) {
        let open = "select to_jsonb(job) from tailcar_outbox.jobs as job where finished_at is null or dead_reason <> 'STALE' limit 1";
        for _ in 0..20 {
            self.pass_time().await;
            for destination in DESTINATIONS {
                self.deliver(destination, &self.waiting(destination).await).await;
            }
            if self.rows(open).await.is_empty() {
                return;
            }
        }
        panic!("{:?}", self.rows(open).await);
    }

    /// Drops the consumer when the job has written its effects, and lets its lease end.
    pub async fn kill_before_commit(&self, destination: &str, message: String) {
        let pause = Arc::new(Pause::default());
        let (doomed, messages) = (self.probed(Probe::Pause(Arc::clone(&pause))), [message]);
        tokio::select! {
            () = doomed.deliver(destination, &messages) => {}
            () = pause.reached.notified() => {}
        }
        sqlx::query("update tailcar_outbox.outbox set lease_until = now() where status = 'CLAIMED'")
            .execute(&self.db)
            .await
            .unwrap();
    }

    async fn run<H: Handler>(&self, handler: H, bodies: &[String]) {
        let handler = Probed(handler, self.probe.clone());
        let engine = Engine::new(self.db.clone(), Inbox::default(), handler, Limits::default());
        for body in bodies {
            let event = inbox::event(&[("message", body.clone())]);
            engine.consume(event, TimeLeft::lasting(Duration::from_mins(1))).await.unwrap();
        }
    }

    pub async fn until_somebody_waits_for_a_lock(&self) {
        let waiting = "select to_jsonb(pid) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
        while self.rows(waiting).await.is_empty() {}
    }

    /// Makes every job in RETRY due now, and lets a minute pass since the news were read and the moves found.
    pub async fn pass_time(&self) {
        let later = "update tailcar_outbox.outbox set next_attempt_at = now() where status = 'RETRY';
                     update news_item set extracted_at = extracted_at - interval '1 min';
                     update price_trigger set created_at = now() - interval '1 min' where created_at > now() - interval '1 min'";
        sqlx::raw_sql(later).execute(&self.db).await.unwrap();
    }

    /// How many jobs of a destination are in each state. DEAD jobs are counted by reason.
    pub async fn jobs(&self, destination: &str) -> Vec<(String, i64)> {
        let rows = sqlx::query(
            "select coalesce(dead_reason, status) as state, count(*) as jobs
               from tailcar_outbox.jobs where destination = $1 group by 1 order by 1",
        )
        .bind(destination)
        .fetch_all(&self.db)
        .await
        .unwrap();
        rows.into_iter().map(|row| (row.get("state"), row.get("jobs"))).collect()
    }

    /// The rows of a statement without parameters, each as JSON.
    pub async fn rows(&self, statement: &'static str) -> Vec<Value> {
        sqlx::query_scalar(statement).fetch_all(&self.db).await.unwrap()
    }
}

fn price_job(window: &WindowRef) -> NewJob {
    let start = window.start.to_rfc3339_opts(chrono::SecondsFormat::Secs, true);
    let identity = PRICE
        .identity()
        .text("dataset", &window.dataset)
        .text("window_start", &start)
        .integer("window_generation", window.generation.into());
    let payload = json!({"dataset": window.dataset, "window_start": start});
    NewJob { window: Some(window.clone()), ..NewJob::new(&PRICE, identity, payload) }
}

fn news_job(item_id: &str, revision: &str, key: &str) -> NewJob {
    let identity = NEWS.identity().text("item_id", item_id).text("revision", revision);
    let payload = json!({"item_id": item_id, "revision": revision});
    let artifact = Some(Part { key: key.to_owned(), offset: 0, length: 1 });
    NewJob { artifact, ..NewJob::new(&NEWS, identity, payload) }
}
