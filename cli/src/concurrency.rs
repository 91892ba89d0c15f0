//! Compares what a deployed pipeline uses under a backlog with two limits: the AWS account's on concurrent Lambda executions, and
//! the database's on connections.
//!
//! A new AWS account may run only ten Lambda executions at once. Busy consumers can use them all, and Lambda
//! then throttles the relay.

use serde_json::json;

use crate::Error;
use crate::stack::Stack;

pub const REMEDY: &str = "raise Lambda's \"Concurrent executions\" quota in Service Quotas (free of charge)";
/// How many concurrent Lambda executions a deployed pipeline needs for each of its functions, apart from the consumers. An
/// entry counts only if the CloudFormation stack has the output that the entry names.
const OTHERS: [(&str, u64); 8] = [
    ("RelayFunctionName", 2), // Two runs of the relay overlap.
    ("WakeUrl", 1),
    ("ReconcilerFunctionName", 1),
    ("MonitorFunctionName", 1),
    ("JanitorFunctionName", 1),
    ("SweeperFunctionName", 1),
    ("CollectorFunctionName", 1),
    ("ApiFunctionName", 1), // This serves one person's command or console.
];
const RUST_CONNECTIONS: u64 = 4;
/// Tailcar's own connection, and the one that Django or another ORM opens for a job without a transaction.
const PYTHON_CONNECTIONS: u64 = 2;
const API_CONNECTIONS: u64 = 2;

struct Consumer {
    invocations: u64,
    /// The connections of each invocation.
    connections: u64,
}

/// Prints a warning for each limit that is too low for the stack's functions.
///
/// This never fails the smoke test: a few test jobs pass under any limit, and the caller may lack the
/// permission to read a limit.
pub async fn warn_if_too_low(stack: &Stack) {
    let (consumers, receivers) = (consumers(stack).await, receivers(stack).await);
    warn_of_executions(stack, &consumers, receivers).await;
    warn_of_connections(stack, &consumers, receivers).await;
}

async fn warn_of_executions(stack: &Stack, consumers: &[Consumer], receivers: u64) {
    let limit = match account_limit(stack).await {
        Ok(limit) => limit,
        Err(error) => {
            return eprintln!(
                "Could not check the account's concurrency limit: lambda:GetAccountSettings {error}"
            );
        }
    };
    let others = OTHERS.iter().filter(|(output, _)| stack.output(output).is_ok()).map(|(_, count)| *count);
    let need = others.chain(consumers.iter().map(|each| each.invocations)).sum::<u64>() + receivers;
    if limit < need {
        eprintln!(
            "warning: this account allows {limit} concurrent executions, but the stack needs {need} at full load. \
             Its relay would be throttled, and jobs would wait: {REMEDY}"
        );
    }
}

async fn account_limit(stack: &Stack) -> Result<u64, Error> {
    let settings = stack
        .read_lambda("/2016-08-19/account-settings")
        .await
        .map_err(|error| format!("failed ({error})"))?;
    Ok(settings["AccountLimit"]["UnreservedConcurrentExecutions"].as_u64().ok_or("returned no limit")?)
}

/// Prints a warning if the database allows fewer connections than the stack's functions need.
async fn warn_of_connections(stack: &Stack, consumers: &[Consumer], receivers: u64) {
    let is_set = |parameter| stack.parameters.get(parameter).is_some_and(|value| !value.is_empty());
    if is_set("PoolerHost") {
        return;
    }
    // With IAM each function has its own user. A new Aurora cluster always has that.
    let has_aurora = stack.parameters.get("NewDatabase").is_some_and(|value| value == "aurora");
    let request =
        json!({ "action": "size_smoke", "shares_login": !has_aurora && !is_set("DatabaseResourceId") });
    let response = stack.invoke_operator(&request).await.unwrap_or_default();
    let (Some(allowed), Some(used)) = (response["allowed"].as_u64(), response["used_by_others"].as_u64())
    else {
        return eprintln!(
            "Could not check the database's connection limit: the operator function did not report it"
        );
    };
    let of_consumers: u64 = consumers.iter().map(|each| each.invocations * each.connections).sum();
    let need = of_consumers + receivers + other_connections(stack);
    if need + used > allowed {
        eprintln!(
            "warning: the database allows {allowed} connections, of which other applications currently use {used}, but the stack \
             needs up to {need} at full load, {of_consumers} of them for its consumers. Lower MaximumConcurrency, allow more \
             connections, or set PoolerHost"
        );
    }
}

/// Counts the connections of all functions but the consumers and the receiver, as in docs/reference/database.md.
fn other_connections(stack: &Stack) -> u64 {
    let destinations = stack.output("Destinations").map_or(0, |names| names.split(',').count()) as u64;
    let (relays, dead_letter) = (2 * (destinations + 1).min(4), 2 * destinations);
    let with_one_each = ["Reconciler", "Janitor", "Monitor", "Operator", "Sweeper", "Collector"]
        .iter()
        .filter(|function| stack.output(&format!("{function}FunctionName")).is_ok());
    relays + dead_letter + with_one_each.count() as u64 + API_CONNECTIONS
}

fn default_concurrency(stack: &Stack) -> u64 {
    stack.parameters.get("MaximumConcurrency").and_then(|text| text.parse().ok()).unwrap_or_default()
}

async fn receivers(stack: &Stack) -> u64 {
    match stack.output("ReceiverFunctionName") {
        Ok(name) => invocations(stack, name).await,
        Err(_) => 0,
    }
}

/// Returns how many invocations of a function can run at once. Each of its queues has a limit of its own, which the template can
/// override.
async fn invocations(stack: &Stack, function: &str) -> u64 {
    let path = format!("/2015-03-31/event-source-mappings?FunctionName={function}");
    let listed = stack.read_lambda(&path).await.unwrap_or_default();
    let mappings = listed["EventSourceMappings"].as_array().into_iter().flatten();
    let limits = mappings.filter_map(|mapping| mapping["ScalingConfig"]["MaximumConcurrency"].as_u64());
    limits.reduce(u64::saturating_add).unwrap_or_else(|| default_concurrency(stack))
}

async fn consumers(stack: &Stack) -> Vec<Consumer> {
    let mut consumers = Vec::new();
    for (_, name) in stack.outputs.iter().filter(|(output, _)| output.ends_with("ConsumerFunctionName")) {
        let path = format!("/2015-03-31/functions/{name}/configuration");
        let function = stack.read_lambda(&path).await.unwrap_or_default();
        let is_python = function["Runtime"].as_str().is_some_and(|runtime| runtime.starts_with("python"));
        let pool = function["Environment"]["Variables"]["DATABASE_CONNECTIONS_MAX"].as_str();
        let in_rust = pool.and_then(|text| text.parse().ok()).unwrap_or(RUST_CONNECTIONS);
        consumers.push(Consumer {
            invocations: invocations(stack, name).await,
            connections: if is_python { PYTHON_CONNECTIONS } else { in_rust },
        });
    }
    consumers
}
