//! The HTTP clients of this process. All of them use ring for TLS, so that only one crypto library is
//! compiled and shipped.
//!
//! ```
//! # async fn example() -> Result<(), tailcar::Failed> {
//! let client = tailcar::lambda::http::client().timeout(std::time::Duration::from_secs(10)).build()?;
//! # Ok(()) }
//! ```

use aws_sdk_sqs::config::{RuntimeComponents, SharedHttpClient};
use aws_smithy_http_client::proxy::ProxyConfig;
use aws_smithy_http_client::tls::Provider;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use aws_smithy_http_client::{Builder, Connector};

/// Returns the HTTP client for the AWS SDK. Like the default one, it follows `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.
pub fn for_aws() -> SharedHttpClient {
    // Only a connector can be given a proxy, so the SDK builds its default client in this way too.
    Builder::new().build_with_connector_fn(|settings, components| {
        let mut connector = Connector::builder().proxy_config(ProxyConfig::from_env());
        connector.set_connector_settings(settings.cloned());
        connector.set_sleep_impl(components.and_then(RuntimeComponents::sleep_impl));
        connector.tls_provider(Provider::Rustls(CryptoMode::Ring)).build()
    })
}

/// Returns a builder for an HTTP client, for all requests that do not go through the AWS SDK.
pub fn client() -> reqwest::ClientBuilder {
    // Installing ring as the default provider fails only if a provider is installed already, which is fine.
    #[allow(
        deprecated,
        reason = "for its lack of post-quantum algorithms, but the AWS SDK and sqlx use it too"
    )]
    let _ = rustls::crypto::ring::default_provider().install_default();
    reqwest::Client::builder()
}
