//! The flags that choose an AWS account and region. Without them the environment and the default profile decide.

use aws_config::profile::ProfileFileCredentialsProvider;
use aws_config::provider_config::ProviderConfig;
use aws_config::{Region, SdkConfig};
use aws_sdk_sts::config::SharedCredentialsProvider;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use tailcar::lambda::{aws, http};

#[derive(Args, Default)]
#[expect(clippy::doc_markdown, reason = "these comments are the help text")]
pub struct Account {
    /// The AWS region. Overrides AWS_REGION and the profile's region.
    #[arg(long, global = true, value_parser = NonEmptyStringValueParser::new())]
    region: Option<String>,
    /// The AWS profile. Overrides AWS_PROFILE and any credentials in the environment.
    #[arg(long, global = true, value_parser = NonEmptyStringValueParser::new())]
    profile: Option<String>,
}

impl Account {
    pub fn is_chosen(&self) -> bool {
        self.region.is_some() || self.profile.is_some()
    }

    pub fn profile(&self) -> Option<String> {
        self.profile.clone().or_else(|| std::env::var("AWS_PROFILE").ok())
    }

    pub async fn load(&self) -> SdkConfig {
        let mut loader = aws::defaults();
        if let Some(region) = &self.region {
            loader = loader.region(Region::new(region.clone()));
        }
        let Some(profile) = &self.profile else { return loader.load().await };
        let config = loader.profile_name(profile).load().await;
        // Take the credentials from the profile explicitly. The SDK would otherwise prefer keys in the environment,
        // and so act on a different account than `aws` and `sam` do with the same `--profile`.
        let clients = ProviderConfig::without_region().with_http_client(http::for_aws());
        let clients =
            clients.with_region(config.region().cloned()).with_behavior_version(config.behavior_version());
        let credentials = ProfileFileCredentialsProvider::builder().configure(&clients).profile_name(profile);
        config
            .into_builder()
            .credentials_provider(SharedCredentialsProvider::new(credentials.build()))
            .build()
    }
}
