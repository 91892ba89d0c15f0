//! Puts the pipeline's SAM template together from the parts in `templates/`.

use std::collections::BTreeMap;

use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{AutoEscape, Environment, UndefinedBehavior, Value, context};
use serde::{Deserialize, Serialize};
use tailcar::deploy::Needs;

use super::python::Python;
use crate::Error;

macro_rules! parts {
    ($($name:literal)*) => {
        [$((concat!($name, ".yaml"), include_str!(concat!("../../templates/", $name, ".yaml")))),*]
    };
}

const PARTS: [(&str, &str); 15] = parts!(
    "template" "parameters" "database" "network" "policies" "function" "migrator" "relay" "wake" "destination"
    "repair" "receiver" "artifacts" "people" "alarms"
);
/// The longest name of a destination. Its Lambda function is named `STACK-DESTINATION-consumer`, in at most 64 characters, so
/// this leaves 24 characters for the name of the CloudFormation stack.
const DESTINATION_MAX: usize = 30;
/// The most destinations in one CloudFormation stack. Each adds outputs, of which a stack may have 200. Each also adds its
/// queue's URL to the environment variables, for which Lambda allows 4 KB in all.
const DESTINATIONS_MAX: usize = 20;
/// What those 4 KB leave for the relay's lists of queues, at most.
const QUEUE_LISTS_BYTES: usize = 3_800;

/// Everything that a template is rendered from. It is also stored in the template's last lines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Description {
    pub kind: Kind,
    pub name: String,
    pub code_uri: String,
    /// The Python module and runtime, if the pipeline's consumers are in Python. The relay and the other Lambda functions then
    /// run the `tailcar` binary itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub python: Option<Python>,
    /// The seconds of each `Timeout` that the user has given a destination's consumer. Its other times are derived from that.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub timeouts: BTreeMap<String, i64>,
    #[serde(flatten)]
    pub needs: Needs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    /// One binary, which `Description::name` names, serves as every Lambda function.
    Pipeline,
    /// Each Lambda function is a binary of its own that calls a `main` of `tailcar::serve`. The template has the same
    /// parameters as one that `python3 -m tools.stack new-template` prints.
    Binaries,
    /// The stock market pipeline of this repository (`shared/intraday`). Each binary is named after its Lambda function, and
    /// some read that pipeline's configuration.
    Market,
}

impl Description {
    pub fn render(&self) -> Result<String, Error> {
        self.check_names()?;
        let mut parts = Environment::new();
        parts.set_syntax(
            SyntaxConfig::builder()
                .trim_blocks(true)
                .lstrip_blocks(true)
                .keep_trailing_newline(true)
                .build()?,
        );
        parts.set_auto_escape_callback(|_| AutoEscape::None);
        parts.set_undefined_behavior(UndefinedBehavior::Strict);
        for (name, text) in PARTS {
            parts.add_template(name, text)?;
        }
        let description = self.clone();
        parts.add_function("build", move |function: &str| description.build(function));
        parts.add_function("heading", |title: &str| format!("# ── {:─<104}", format!("{title} ")));
        parts.add_filter("logical", logical);
        let values = context! {
            needs => serde_json::to_string(&self.needs)?,
            python => Serde(&self.python),
            received_queues => Serde(&self.needs.received_queues),
            own_times => self.own_times(),
            concurrency => self.concurrency(),
            ..Value::from(Serde(self))
        };
        Ok(parts.get_template("template.yaml")?.render(values)?)
    }

    /// Returns how many invocations of each consumer run concurrently, unless a deploy says otherwise.
    pub fn concurrency(&self) -> usize {
        match self.kind {
            // This is what a new AWS account's ten concurrent executions leave beside the other functions.
            Kind::Pipeline => 4,
            Kind::Binaries => 5,
            Kind::Market => 2,
        }
    }

    /// Derives the times of each destination that has its own timeout, in the proportions of the default times. AWS recommends a
    /// visibility timeout of six function timeouts.
    fn own_times(&self) -> Value {
        let times = |timeout: i64| context! { timeout, visibility => 6 * timeout, reconciler_delay => 6 * timeout + 30 };
        Value::from_pairs(self.timeouts.iter().map(|(name, timeout)| (name.as_str(), times(*timeout))))
    }

    /// Returns the metadata that tells SAM how to build `function`, which is any function but a Python
    /// consumer.
    fn build(&self, function: &str) -> String {
        if self.python.is_some() {
            format!("{{ BuildMethod: makefile, WorkingDirectory: {} }}", self.code_uri)
        } else {
            format!(
                "{{ BuildMethod: rust-cargolambda, BuildProperties: {{ Binary: {} }} }}",
                self.binary(function)
            )
        }
    }

    fn binary(&self, function: &str) -> String {
        match (self.kind, function) {
            (Kind::Pipeline, _) => self.name.clone(),
            (Kind::Binaries, "relay" | "dead-letter" | "monitor" | "migrator") => {
                format!("{}-{function}", self.name)
            }
            // A workspace with a binary for each function may have none named `api`, so `operator` serves as that function too.
            (Kind::Binaries, "api") => "operator".to_owned(),
            _ => function.to_owned(),
        }
    }

    /// Refuses names and numbers of queues that AWS would refuse only halfway through a deploy.
    fn check_names(&self) -> Result<(), String> {
        let Needs { destinations, event_queues, received_queues, .. } = &self.needs;
        if destinations.len() > DESTINATIONS_MAX {
            return Err(format!(
                "a stack can have at most {DESTINATIONS_MAX} destinations: let job types share one with .destination(…)"
            ));
        }
        // Each entry has its name twice, beside the shortest URL or ARN that a queue can have.
        let urls = destinations.keys().map(|name| 2 * name.len() + 59);
        let arns = event_queues.iter().map(|name| 2 * name.len() + 37);
        if urls.chain(arns).sum::<usize>() > QUEUE_LISTS_BYTES {
            return Err(format!(
                "the addresses of {} queues do not fit into the relay's environment variables, for which Lambda allows 4 KB: \
                 publish to fewer queues, or give them shorter names",
                destinations.len() + event_queues.len()
            ));
        }
        let queues =
            destinations.keys().flat_map(|name| ["Queue", "DeadLetterQueue"].map(|suffix| (name, suffix)));
        let mut owners =
            BTreeMap::from([("ScheduleDeadLetterQueue".to_owned(), "the schedules' dead-letter queue")]);
        for (name, suffix) in
            queues.chain(event_queues.iter().chain(received_queues).map(|name| (name, "QueueArn")))
        {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
            if !name.starts_with(|first: char| first.is_ascii_alphanumeric()) || !name.bytes().all(is_allowed)
            {
                return Err(format!(
                    "{name:?} is not a valid queue name: use letters and digits, joined by - or _"
                ));
            }
            if let Some(other) = owners.insert(logical(name) + suffix, name) {
                return Err(format!(
                    "{name} and {other} would have the same name in the template: rename one"
                ));
            }
        }
        let too_long = destinations.keys().find(|name| name.len() > DESTINATION_MAX);
        too_long.map_or(Ok(()), |name| {
            Err(format!("destination name {name} exceeds {DESTINATION_MAX} characters"))
        })
    }
}

/// Converts a name for use in a logical id of CloudFormation, such as `big-orders` into `BigOrders`.
pub fn logical(name: &str) -> String {
    let words = name.split(['-', '_', '.']).filter_map(|word| word.split_at_checked(1));
    words.map(|(first, rest)| first.to_ascii_uppercase() + rest).collect()
}
