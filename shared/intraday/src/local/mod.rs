//! The whole market pipeline in one process, on nothing but PostgreSQL: the collector, a worker and the pages.
//!
//! It may be killed at any time. The next start collects what is missing and finishes the open jobs.

mod exchanges;
pub(crate) mod missed_news;
mod names;
mod objects;
mod schedule;
mod watchlist;

use std::path::PathBuf;

use aws_config::SdkConfig;
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use chrono::Utc;
use sqlx::PgPool;
use tailcar::lambda::aws;
use tailcar::{Failed, Limit, Pipeline, Worker, api};
use tokio::net::TcpListener;

pub use self::names::how_to_name;
use self::objects::Folder;
pub use self::watchlist::{configuration, set_extended_hours, set_model};
use crate::collect::Collector;
use crate::config::Config;
use crate::config::calendar::WINDOW;
use crate::explain::{self, notify};
use crate::input::sources::Fetcher;
use crate::job_types::{self, NEWS, PRICE};
use crate::model::{Model, health};
use crate::news::{self, NewsHandler};
use crate::pages;
use crate::price::PriceHandler;

/// A catch-up's news jobs are a group. So many of them run at once, which leaves room for the current headlines.
const CATCH_UP_JOBS: u32 = 4;

pub struct Market {
    collector: Collector<Folder>,
}

impl Market {
    /// Migrates `db`, tries the model and the webhook, and looks for the names that `config` lacks. Since the watch list may have changed, it searches
    /// the stored news again. Objects are kept in `folder`.
    pub async fn prepare(
        mut config: Config,
        db: PgPool,
        folder: PathBuf,
        aws: &SdkConfig,
    ) -> Result<Self, Failed> {
        config.notifications.has_terminal = true;
        tailcar::migrate(&db).await?;
        tailcar::database::migrate::migrate_own(&db, &crate::MIGRATIONS).await?;
        if let Some(model) = &config.model {
            health::check(model, aws, &db).await?;
        }
        if let Some(webhook) = &config.notifications.webhook {
            notify::try_webhook(webhook, &db).await?;
        }
        let fetcher = Fetcher::new(aws::s3(aws))?;
        for dataset in &mut config.datasets {
            // There is no queue to publish to.
            dataset.triggers.publish_to = None;
            if let Some(&last) = schedule::wanted(dataset, Utc::now()).last() {
                names::find(dataset, &fetcher, last..last + WINDOW, &folder).await?;
            }
        }
        if let Some(since) =
            config.datasets.iter().flat_map(|dataset| schedule::wanted(dataset, Utc::now())).min()
        {
            news::reread(&db, &config, since).await?;
        }
        Ok(Self { collector: Collector { config, db, artifacts: Folder(folder), fetcher } })
    }

    pub fn config(&self) -> &Config {
        &self.collector.config
    }

    /// Collects, runs the jobs and serves the pages until `stop` is ready.
    pub async fn run_until(&self, pages: TcpListener, stop: impl Future) -> Result<(), Failed> {
        let Collector { config, db, artifacts, .. } = &self.collector;
        let market = api::router(pages::routes(config.clone()), db.clone());
        let (config, objects) = (config.clone(), artifacts.clone());
        // The jobs of a session's prices wait for each other's lock.
        let worker =
            Worker::new(db.clone(), move || pipeline(config, objects)).concurrency(PRICE.destination, 1);
        // Only this machine can reach the pages.
        let console =
            worker.router().layer(axum::Extension(tailcar::api::Caller("the local user".to_owned())));
        let router = market.merge(console).layer(from_fn(refuse_other_sites));
        tokio::select! {
            ended = worker.run_until(stop) => Ok(ended?),
            ended = axum::serve(pages, router) => Ok(ended?),
            never = Box::pin(schedule::run(&self.collector)) => never,
        }
    }
}

fn pipeline(config: Config, objects: Folder) -> Pipeline {
    let news = config.clone();
    let rates = job_types::ALL
        .into_iter()
        .filter_map(|each| Some((each.destination, config.rate(each.destination)?)));
    rates
        .fold(explain::pipeline(&config), |pipeline, (destination, rate)| pipeline.limit(destination, rate))
        .limit(NEWS.destination, Limit::concurrency(CATCH_UP_JOBS))
        .handler_with(config.limits(NEWS), async move |start| {
            Ok(NewsHandler::new(news.clone(), objects, Model::configured(&news, start)))
        })
        .handler(PriceHandler(config))
}

/// A site in the user's browser could read from loopback by pointing its own name there.
async fn refuse_other_sites(request: Request, next: Next) -> Response {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    if matches!(host.split(':').next(), Some("127.0.0.1" | "localhost")) {
        next.run(request).await
    } else {
        (StatusCode::FORBIDDEN, "Open these pages at 127.0.0.1 or localhost.").into_response()
    }
}
