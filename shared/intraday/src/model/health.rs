//! Whether the model works: a trial call at the start, and its last failure for the pages.

use aws_config::SdkConfig;
use serde_json::{Value, json};
use sqlx::PgPool;
use tailcar::Failed;
use tailcar::fault::FaultPoint;
use tracing::warn;

use super::client::{AskError, Client};
use super::prompt::{CHOICE, HEADLINES_BYTES_MAX, Prompt, object_schema};
use super::{SERVER_TIMEOUT, WORKER_TIMEOUT, parsed};
use crate::config::ModelSettings;
use crate::input::printable::{printable, shortened};

const FAILURE_CHARS_MAX: usize = 400;
const CODE_WORD: &str = "marigold";
const FILLER: &str =
    "Lorne Mills shares edge higher after Q3 sales beat estimates as Keld's tariffs weigh - Wire";
const FORGOT: &str =
    "the model did not repeat the first word of a long prompt; set its context length to 16384 tokens";

/// As long as the longest prompt about a move. It asks for its first word, which is the first that a server drops.
fn trial() -> Prompt {
    let mut input = format!("{CODE_WORD}\n");
    for number in 1.. {
        if input.len() >= CHOICE.len() + HEADLINES_BYTES_MAX {
            break;
        }
        input.extend([number.to_string().as_str(), " 09:30 ", FILLER, "\n"]);
    }
    Prompt {
        instructions: r#"Respond with JSON only, with the first word of the user's message: {"word": "…"}"#,
        input,
        schema: object_schema(&json!({"word": {"type": "string"}})),
    }
}

/// Makes one call, since some servers list their models for any key. Only a wrong URL or key is an error: other trouble may
/// pass, and the rules work meanwhile.
pub(crate) async fn check(settings: &ModelSettings, aws: &SdkConfig, db: &PgPool) -> Result<(), Failed> {
    let timeout = if settings.server.is_some() { SERVER_TIMEOUT } else { WORKER_TIMEOUT } / 2;
    let failure = match Client::new(settings, aws, timeout).ask(&trial()).await {
        Err(error @ (AskError::Unreachable(_) | AskError::WrongUrl(_) | AskError::WrongKey(_))) => {
            return Err(error.into());
        }
        Err(error) => Some(error.summary()),
        Ok(answer) => match answer.whole().and_then(parsed::<Value>) {
            Ok(response) if response.to_string().to_lowercase().contains(CODE_WORD) => None,
            Ok(_) => Some(FORGOT.to_owned()),
            Err(unusable) => Some(unusable.to_string()),
        },
    };
    if let Some(failure) = &failure {
        warn!("starting even though a test call failed: {failure}");
    }
    Ok(record(db, &settings.id, failure).await?)
}

/// Stores how a call of `model`, or of the webhook, ended. Of calls that overlap either may win: the next one replaces it.
pub(crate) async fn record(db: &PgPool, model: &str, failure: Option<String>) -> Result<(), sqlx::Error> {
    sqlx::query!(
        r#"
        -- model::health::record
        with recovered as (delete from model_failure where model = $1 and $2::text is null)
        insert into model_failure (model, failure)
        select $1, $2
         where $2 is not null
            on conflict (model) do update
           set failed_at = now(), failure = $2
        "#,
        model,
        failure.map(|failure| shortened(&printable(&failure), FAILURE_CHARS_MAX)),
    )
    .execute(db)
    .fault_point("model::health::record")
    .await?;
    Ok(())
}
