//! Explain jobs: one explanation for one revision of one trigger.
//!
//! If the trigger was withdrawn or replaced meanwhile, the job is stale: the newer revision has its own job.
//! An explanation is a function of the bars and the news: whoever changes either enqueues another job ([`revise`]).
//!
//! [`gather`] collects the evidence, `causes` weighs its news, [`compose`] turns it into a verdict and a text, [`rows`]
//! writes them, [`events`] publishes them and [`notify`] tells people.
//! A model may put the cause into words ([`wording`]) or choose it ([`choice`]); verdict and figures are always computed.

mod causes;
pub mod choice;
pub mod closes;
pub mod compose;
pub mod events;
pub mod evidence;
pub mod gather;
pub(crate) mod headline;
pub mod market;
pub mod notify;
pub mod relevance;
pub mod revise;
pub mod rows;
mod since_close;
mod split;
mod subject;
pub mod tone;
pub mod trigger;
pub mod wording;

use sqlx::PgConnection;
use tailcar::{Failure, Handler, Job, JobType, Pipeline};
use tracing::info;

use self::choice::{Cause, ChooseHandler};
use self::compose::{Explanation, ExplanationVerdict};
use self::evidence::{News, TriggerEvidence};
use self::notify::NotifyHandler;
use self::trigger::Values;
use crate::config::Config;
use crate::job_types::EXPLAIN;
use crate::model::Model;
pub use subject::Subject;

/// The handlers of the destination `explain`.
pub fn pipeline(config: &Config) -> Pipeline {
    let [explain, choose, notify] = [(); 3].map(|()| config.clone());
    Pipeline::new()
        .handler_with(config.limits(EXPLAIN), async move |start| {
            Ok(ExplainHandler { model: Model::configured(&explain, start), config: explain })
        })
        .handler_from(async move |start| {
            Ok(ChooseHandler { model: Model::configured(&choose, start), config: choose })
        })
        .handler_from(async move |start| Ok(NotifyHandler::new(&notify, start.connections(1))?))
}

/// Explains triggers with the thresholds and time zones of its configuration.
#[derive(Clone, Debug)]
pub struct ExplainHandler {
    pub config: Config,
    pub model: Option<Model>,
}

/// The cause as a model words it, with the news that it cites.
#[derive(Clone, Debug)]
pub struct Worded {
    cause: String,
    news: Vec<News>,
}

impl Handler for ExplainHandler {
    type Payload = Subject;
    type Prepared = Option<Worded>;

    fn job_type(&self) -> JobType {
        self.config.limits(EXPLAIN)
    }

    async fn prepare(&self, job: &Job<Subject>) -> Result<Option<Worded>, Failure> {
        let (Some(model), None) = (&self.model, self.config.chooser()) else { return Ok(None) };
        // Outside of a transaction, so the locks end at once.
        let mut connection = model.db.acquire().await?;
        let (mut evidence, _) =
            read(&mut connection, &self.config, &job.payload).await?.ok_or(Failure::Stale)?;
        drop(connection);
        let reports = split::reports(&evidence.news);
        split::weigh(&mut evidence, &reports);
        // Without news there is nothing to word, and a fall of the market would cost thousands of requests.
        if compose::verdict(&evidence) != ExplanationVerdict::News {
            return Ok(None);
        }
        let check = |response: &str| wording::line(response, &wording::causes(&evidence));
        let cause = model.ask(&wording::prompt(&evidence), job.is_last_attempt(), check).await?;
        Ok(cause.map(|cause| Worded { cause, news: evidence.news }))
    }

    async fn apply(
        &self,
        tx: &mut PgConnection,
        job: &Job<Subject>,
        worded: Option<Worded>,
    ) -> Result<(), Failure> {
        explain(tx, &self.config, &job.payload, worded).await
    }
}

async fn explain(
    tx: &mut PgConnection,
    config: &Config,
    subject: &Subject,
    worded: Option<Worded>,
) -> Result<(), Failure> {
    let dataset = config.dataset_of_job(&subject.dataset)?;
    let (mut evidence, values) = read(tx, config, subject).await?.ok_or(Failure::Stale)?;
    let reports = split::reports(&evidence.news);
    let standing = match config.chooser() {
        Some(settings) => choice::consult(tx, settings, dataset, &mut evidence).await?,
        None => Cause::Stands,
    };
    split::weigh(&mut evidence, &reports);
    let cause = evidence.cause().filter(|_| standing == Cause::Stands);
    notify::explained(tx, &config.notifications, dataset, &evidence, cause).await?;

    // With other news its numbers would mean something else.
    let sentences = worded.filter(|worded| worded.news == evidence.news).map(|worded| worded.cause);
    let explanation = Explanation::of(&evidence, dataset.zone, sentences);
    let written = rows::write(tx, subject, &explanation).await?;
    if written {
        events::explained(tx, dataset, &subject.key, &values, &explanation).await?;
    }
    info!(verdict = explanation.verdict.as_str(), written, "explained the trigger");
    Ok(())
}

/// Locks the trigger's row, and the news that bear on it, until the transaction ends. `None` if `subject` is outdated.
async fn read(
    db: &mut PgConnection,
    config: &Config,
    subject: &Subject,
) -> Result<Option<(TriggerEvidence, Values)>, Failure> {
    let dataset = config.dataset_of_job(&subject.dataset)?;
    let Some((values, context)) = rows::lock(db, subject).await? else { return Ok(None) };
    let symbols =
        context.as_ref().map(|context| gather::news_symbols(&subject.key, values.r#move(), &context.market));
    revise::lock_news(db, config, &symbols.unwrap_or(vec![&subject.key.symbol])).await?;
    Ok(Some((gather::evidence(db, dataset, subject, &values, context).await?, values)))
}
