//! AWS clients with short timeouts, so that a missing network route causes an error before the function itself times out.
//!
//! ```
//! # async fn example() -> Result<(), tailcar::Failed> {
//! use tailcar::lambda::aws;
//!
//! let s3 = aws::s3(&aws::load().await);
//! # Ok(()) }
//! ```

use std::time::Duration;

use aws_config::environment::EnvironmentVariableRegionProvider;
use aws_config::meta::region::RegionProviderChain;
use aws_config::profile::ProfileFileRegionProvider;
use aws_config::retry::RetryConfig;
use aws_config::timeout::TimeoutConfig;
use aws_config::{BehaviorVersion, ConfigLoader, SdkConfig};

use super::http;

/// The limit for connecting. In a VPC that lacks an endpoint for the service, a call would otherwise hang at this step.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The limit for one try, including the body of the response.
const TRY_TIMEOUT: Duration = Duration::from_secs(8);
/// The limit for one call, including its retries.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// The most tries for one call. The SDK backs off between them.
const TRIES_MAX: u32 = 3;

/// Returns a configuration loader with Tailcar's HTTP client, for clients that need other limits or credentials than [`load`]
/// sets.
pub fn defaults() -> ConfigLoader {
    // The version is fixed instead of `latest`, because users build with newer SDKs than the tests do, and the default retries
    // and timeouts of those may differ.
    #[allow(deprecated, reason = "the SDK deprecates each version as soon as there is another")]
    let behavior = BehaviorVersion::v2026_01_12();
    aws_config::defaults(behavior).http_client(http::for_aws())
}

/// Loads the configuration for all clients from the environment. `AWS_ENDPOINT_URL` points them at a local emulator of AWS.
pub async fn load() -> SdkConfig {
    with_timeouts().load().await
}

/// Like [`load`], for a machine that may be outside AWS. It takes the region only from the environment or the profile, whereas
/// the SDK's default chain would also ask EC2's metadata service.
pub(crate) async fn load_without_calls() -> SdkConfig {
    let region = RegionProviderChain::first_try(EnvironmentVariableRegionProvider::new())
        .or_else(ProfileFileRegionProvider::new());
    with_timeouts().region(region).load().await
}

fn with_timeouts() -> ConfigLoader {
    defaults().timeout_config(timeouts()).retry_config(RetryConfig::standard().with_max_attempts(TRIES_MAX))
}

/// Removes all timeouts except the one for connecting. This is for the AWS calls that a user's job handler makes: they may take
/// long, and the SDK must not abort and repeat them for that.
pub(crate) fn without_call_timeouts(config: &SdkConfig) -> SdkConfig {
    config
        .to_builder()
        .timeout_config(TimeoutConfig::builder().connect_timeout(CONNECT_TIMEOUT).build())
        .build()
}

/// Adds Tailcar's default timeouts wherever `config` sets none. This is for the AWS calls that Tailcar itself makes during a
/// handler.
pub(crate) fn with_call_timeouts(config: &SdkConfig) -> SdkConfig {
    let set = config.timeout_config().map_or_default(TimeoutConfig::to_builder);
    config.to_builder().timeout_config(set.take_unset_from(timeouts().into_builder()).build()).build()
}

fn timeouts() -> TimeoutConfig {
    TimeoutConfig::builder()
        .connect_timeout(CONNECT_TIMEOUT)
        .operation_attempt_timeout(TRY_TIMEOUT)
        .operation_timeout(CALL_TIMEOUT)
        .build()
}

/// Creates a client for S3. With a custom endpoint it puts the bucket in the URL's path, since the bucket has no DNS name there.
pub fn s3(config: &SdkConfig) -> aws_sdk_s3::Client {
    let path_style = config.endpoint_url().is_some();
    let config = aws_sdk_s3::config::Builder::from(config).force_path_style(path_style).build();
    aws_sdk_s3::Client::from_conf(config)
}

/// Creates a client for SQS.
pub fn sqs(config: &SdkConfig) -> aws_sdk_sqs::Client {
    aws_sdk_sqs::Client::new(config)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handlers_calls_have_only_a_connect_timeout_and_ours_get_the_others_back() {
        let ours = SdkConfig::builder().timeout_config(timeouts()).build();

        let handlers = without_call_timeouts(&ours);

        let left = handlers.timeout_config().unwrap();
        assert_eq!((left.connect_timeout(), left.operation_attempt_timeout()), (Some(CONNECT_TIMEOUT), None));
        assert_eq!(left.operation_timeout(), None);
        assert_eq!(with_call_timeouts(&handlers).timeout_config(), ours.timeout_config());
    }
}
