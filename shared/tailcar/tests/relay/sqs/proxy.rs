//! Calls through the AWS SDK follow the proxy variables. Servers on loopback play the proxy and SQS.

use std::process::Command;

use axum::Router;
use serde_json::json;
use testkit::http::Server;

/// Responds to any request with one queue, whose name tells who has responded.
async fn server(name: &'static str) -> Server {
    Server::start(Router::new().fallback(async move || json!({ "QueueUrls": [name] }).to_string())).await
}

#[tokio::test]
#[ignore = "the program that the other test starts"]
async fn list_queues() {
    let sqs = tailcar::lambda::aws::sqs(&tailcar::lambda::aws::load().await);
    println!("responded: {:?}", sqs.list_queues().send().await.unwrap().queue_urls());
}

#[tokio::test]
async fn aws_calls_use_the_proxy_unless_their_host_is_exempt() {
    let (proxy, sqs) = (server("proxy").await, server("sqs").await);
    let (through, exempt) = (("HTTP_PROXY", proxy.url()), ("NO_PROXY", "127.0.0.1".to_owned()));
    for (variables, expected) in
        [(vec![], "sqs"), (vec![through.clone()], "proxy"), (vec![through, exempt], "sqs")]
    {
        let mut program = Command::new(std::env::current_exe().unwrap());
        program
            .args(["--ignored", "--exact", "--nocapture", "relay::sqs::proxy::list_queues"])
            .env_clear()
            .envs([
                ("AWS_ACCESS_KEY_ID", "test"),
                ("AWS_SECRET_ACCESS_KEY", "test"),
                ("AWS_REGION", "eu-west-1"),
            ])
            .envs([("AWS_ENDPOINT_URL", &*sqs.url()), ("AWS_EC2_METADATA_DISABLED", "true")])
            .envs(variables);

        let output = tokio::task::spawn_blocking(move || program.output()).await.unwrap().unwrap();

        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(printed.contains(&format!("responded: [{expected:?}]")), "{printed}");
    }
}
