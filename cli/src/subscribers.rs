//! Finds out whether a deployed pipeline's alarms reach anybody. SNS sends no alarm to an email address until its owner has
//! confirmed the subscription.

use serde::Deserialize;

use crate::Error;
use crate::cloudformation::List;
use crate::endpoint::endpoint;
use crate::signed::{Client, Request};
use crate::stack::Stack;

/// Prints a warning if the alarms' topic has no confirmed subscriber. This check never fails the command, since jobs run
/// without alarms too, and the caller may lack the permission to read the topic.
pub async fn warn_if_none(stack: &Stack) {
    let Ok(topic) = stack.output("AlarmTopicArn") else { return };
    match has_confirmed_subscriber(stack, topic).await {
        Ok(true) => {}
        Ok(false) => {
            let remedy = match stack.parameters.get("AlarmEmail").filter(|address| address.contains('@')) {
                Some(address) => format!("open the link in the email that AWS sent to {address}"),
                None => format!("deploy with AlarmEmail=you@example.com, or subscribe to {topic}"),
            };
            eprintln!(
                "warning: nobody will receive the alarms, because their topic has no confirmed subscriber: {remedy}"
            );
        }
        Err(error) => eprintln!(
            "Could not check the alarms' subscribers: sns:ListSubscriptionsByTopic failed ({error})"
        ),
    }
}

/// Whether `topic` has a confirmed subscription. Only the first page of the list is read, which has up to a hundred
/// subscriptions.
async fn has_confirmed_subscriber(stack: &Stack, topic: &str) -> Result<bool, Error> {
    let client = Client::new(&stack.aws, &endpoint(&stack.aws, "SNS").await?)?;
    let body = &url::form_urlencoded::Serializer::new(String::new())
        .extend_pairs([
            ("Action", "ListSubscriptionsByTopic"),
            ("Version", "2010-03-31"),
            ("TopicArn", topic),
        ])
        .finish();
    let headers = &[("content-type", "application/x-www-form-urlencoded")];
    let response = client.post(Request { service: "sns", path: "/", headers, body }).await?;
    if !response.status().is_success() {
        return Err(response.status().to_string().into());
    }
    lists_confirmed(&response.text().await?)
}

fn lists_confirmed(xml: &str) -> Result<bool, Error> {
    let response: Response = quick_xml::de::from_str(xml)?;
    let subscriptions = response.list_subscriptions_by_topic_result.subscriptions.member;
    // A subscription gets its ARN when it is confirmed. Before that, and after its deletion, SNS lists a word such as
    // `PendingConfirmation` in place of the ARN.
    Ok(subscriptions.iter().any(|subscription| subscription.subscription_arn.starts_with("arn:")))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    list_subscriptions_by_topic_result: Page,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    #[serde(default)]
    subscriptions: List<Subscription>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Subscription {
    subscription_arn: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscription_counts_only_once_it_is_confirmed() {
        let lists = |arns: &[&str]| {
            let members =
                arns.iter().map(|arn| format!("<member><SubscriptionArn>{arn}</SubscriptionArn></member>"));
            let list = format!("<Subscriptions>{}</Subscriptions>", members.collect::<Vec<_>>().concat());
            lists_confirmed(&format!(
                "<R><ListSubscriptionsByTopicResult>{list}</ListSubscriptionsByTopicResult></R>"
            ))
            .unwrap()
        };

        assert!(!lists(&[]) && !lists(&["PendingConfirmation", "Deleted"]));
        assert!(lists(&["PendingConfirmation", "arn:aws:sns:eu-west-1:123456789012:shop-jobs-alarms:1"]));
    }
}
