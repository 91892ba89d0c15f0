//! The resources that a process passes to the code that creates its handlers.

#[cfg(feature = "lambda")]
use aws_config::SdkConfig;
use sqlx::PgPool;

use crate::consumer::ConsumerSettings;
use crate::database::pool::Pools;
#[cfg(feature = "lambda")]
use crate::{artifact::objects::Artifacts, lambda::aws, process::settings::SettingsError};

/// The settings, connections and AWS configuration from which a handler can be built when its process starts.
#[derive(Debug)]
pub struct Start {
    /// The settings of the consumer that runs the handler.
    pub settings: ConsumerSettings,
    /// *(feature `lambda`)*
    /// The configuration for a handler's AWS clients. Its only timeout is for connecting, so that the SDK does not abandon a slow
    /// call and repeat it.
    #[cfg(feature = "lambda")]
    pub aws: SdkConfig,
    pub(crate) pools: Pools,
}

impl Start {
    #[cfg_attr(
        not(feature = "lambda"),
        expect(clippy::unused_async, reason = "only the AWS configuration is loaded")
    )]
    pub(crate) async fn outside_lambda(settings: ConsumerSettings, pools: Pools) -> Self {
        Self {
            settings,
            #[cfg(feature = "lambda")]
            aws: aws::without_call_timeouts(&aws::load_without_calls().await),
            pools,
        }
    }

    #[cfg(feature = "lambda")]
    pub(crate) fn new(settings: ConsumerSettings, pools: Pools, aws: &SdkConfig) -> Self {
        Self { settings, aws: aws::without_call_timeouts(aws), pools }
    }

    #[cfg(feature = "pipeline")]
    pub(crate) fn duplicate(&self) -> Self {
        Self { settings: self.settings.clone(), aws: self.aws.clone(), pools: self.pools.clone() }
    }

    /// Returns a separate pool of at most `max` connections, for use in the handler's `prepare`. Tailcar's own pool is reserved
    /// for completing jobs, which must not have to wait for a `prepare`.
    pub fn connections(&self, max: u32) -> PgPool {
        self.pools.for_handler(max)
    }

    /// *(feature `lambda`)*
    /// Returns a client for the S3 bucket that holds the jobs' artifacts, which are objects with input that is too large for a
    /// payload.
    ///
    /// # Errors
    ///
    /// Fails if `ARTIFACT_BUCKET` is not set.
    #[cfg(feature = "lambda")]
    pub fn artifacts(&self) -> Result<Artifacts, SettingsError> {
        let bucket = self.settings.artifact_bucket.as_deref();
        let bucket = bucket.ok_or_else(|| SettingsError(vec!["ARTIFACT_BUCKET is not set".to_owned()]))?;
        Ok(Artifacts::new(aws::s3(&aws::with_call_timeouts(&self.aws)), bucket))
    }
}
