//! Finds the endpoint of an AWS service that the command calls without the service's SDK crate.

use aws_config::SdkConfig;
use aws_sdk_sqs::config::endpoint::{DefaultResolver, Params, ResolveEndpoint};
use aws_types::service_config::ServiceConfigKey;

/// Returns the endpoint's URL, from the AWS settings or else from the region. `service` is the service's id
/// in the SDK, such as `Lambda`.
pub async fn endpoint(config: &SdkConfig, service: &str) -> Result<String, crate::Error> {
    let key = ServiceConfigKey::builder()
        .service_id(service)
        .env("AWS_ENDPOINT_URL")
        .profile("endpoint_url")
        .build()?;
    let configured = config.service_config().and_then(|services| services.load_config(key));
    if let Some(url) = configured.as_deref().or(config.endpoint_url()) {
        return Ok(url.to_owned());
    }
    // Let the SQS crate resolve its own endpoint, and replace `sqs` in the result with this service's name. SQS has the same
    // rules for partitions, FIPS and dual-stack addresses, and its crate is compiled anyway.
    let parameters = Params::builder()
        .set_region(config.region().map(ToString::to_string))
        .set_use_fips(config.use_fips())
        .set_use_dual_stack(config.use_dual_stack())
        .build()?;
    let of_sqs = DefaultResolver::new().resolve_endpoint(&parameters).await?;
    Ok(of_sqs.url().replacen("//sqs", &format!("//{}", service.to_lowercase()), 1))
}

#[cfg(test)]
mod tests {
    use aws_config::Region;

    use super::*;

    #[tokio::test]
    async fn endpoint_follows_the_partition_fips_and_dual_stack() {
        for (region, fips, dual_stack, host) in [
            ("eu-west-1", false, false, "cloudformation.eu-west-1.amazonaws.com"),
            ("us-east-1", true, false, "cloudformation-fips.us-east-1.amazonaws.com"),
            ("us-east-1", false, true, "cloudformation.us-east-1.api.aws"),
            ("us-gov-west-1", true, false, "cloudformation.us-gov-west-1.amazonaws.com"),
            ("cn-north-1", false, false, "cloudformation.cn-north-1.amazonaws.com.cn"),
        ] {
            let config =
                SdkConfig::builder().region(Region::new(region)).use_fips(fips).use_dual_stack(dual_stack);
            assert_eq!(endpoint(&config.build(), "CloudFormation").await.unwrap(), format!("https://{host}"));
        }
    }
}
