//! Reads which SQS queues a stack receives. The migrator reads them too, so that a mistake fails the deploy.

use std::collections::BTreeMap;

use crate::process::settings::Reader;

/// Reads `RECEIVED_QUEUE_ARNS`, whose entries have the form `name=arn`, and returns the pipeline's name for each ARN.
pub(crate) fn read(env: &mut Reader) -> BTreeMap<String, String> {
    let mut names = BTreeMap::new();
    for entry in env.optional("RECEIVED_QUEUE_ARNS").unwrap_or_default().split_terminator(',') {
        let Some((name, arn)) = entry.split_once('=') else {
            env.error(format!("invalid entry {entry} in RECEIVED_QUEUE_ARNS: expected name=arn"));
            continue;
        };
        if let Some(other) = names.insert(arn.to_owned(), name.to_owned()) {
            env.error(format!(
                "{other} and {name} are the same queue, so each would get only some of its messages"
            ));
        }
    }
    names
}

/// Refuses to receive a queue of the stack itself, whose messages the receiver would take away from their consumer. The ARNs of
/// those queues begin with `OWN_QUEUE_PREFIX`.
pub(crate) fn refuse_own<'a>(env: &mut Reader, destinations: impl Iterator<Item = &'a String>) {
    let prefix = env.optional("OWN_QUEUE_PREFIX").unwrap_or_default();
    let own = own_queues(&prefix, destinations);
    for (arn, name) in read(env).into_iter().filter(|(arn, _)| own.contains(arn)) {
        env.error(format!("cannot receive {name} from {arn}, which is one of the stack's own queues"));
    }
}

/// Returns the names that the template gives to the queues of `stack`.
pub(crate) fn own_queues<'a>(stack: &str, destinations: impl Iterator<Item = &'a String>) -> Vec<String> {
    let of_jobs =
        destinations.flat_map(|name| [format!("{stack}-{name}"), format!("{stack}-{name}-dead-letter")]);
    of_jobs.chain([format!("{stack}_wake"), format!("{stack}-schedule-dead-letter")]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(queues: &str) -> String {
        let variables = [("RECEIVED_QUEUE_ARNS", queues), ("OWN_QUEUE_PREFIX", "arn:1:shop")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let checked = Reader::run(variables.into(), |env| refuse_own(env, ["mail".to_owned()].iter()));
        checked.err().map_or_default(|error| error.to_string())
    }

    #[test]
    fn only_a_queue_of_the_stack_itself_or_one_that_is_named_twice_is_refused() {
        for own in ["-mail", "-mail-dead-letter", "_wake", "-schedule-dead-letter"] {
            assert!(refusal(&format!("a=arn:1:shop{own}")).contains("the stack's own queues"), "{own}");
        }
        assert!(refusal("a=arn:1:x,b=arn:1:x").contains("a and b are the same queue"));
        assert_eq!(refusal("a=arn:1:shop-uploads,b=arn:2:shop-mail"), "");
    }
}
