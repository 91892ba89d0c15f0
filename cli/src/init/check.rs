//! Checks the values that a user has set in the pipeline's SAM template.
//!
//! Lambda would refuse some mistakes only halfway through a deploy. With other mistakes the deploy succeeds,
//! and then no consumer starts, or messages are delivered again while their jobs still run. A value that is
//! not a number, such as a `!Ref`, is left for CloudFormation to check.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use yaml_rust2::{Yaml, YamlLoader};

use super::render::logical;
use super::template_file::TemplateFile;

const WINDOW: &str = "MaximumBatchingWindowInSeconds";
/// A function's properties are indented by six spaces, so a line with more belongs to the value of one, such as its `Tags`.
const WITHIN_PROPERTY: &str = "       ";
/// One receive from SQS returns at most this many messages. Lambda needs a batching window to gather more.
const BATCH_WITHOUT_WINDOW_MAX: i64 = 10;
/// With a batching window, Lambda may hold a message of a quiet queue this long, however short the window is.
const QUIET_WAIT_SECONDS: i64 = 20;
/// The minor version of the oldest Python that the library supports.
const PYTHON_MINOR_MIN: u32 = 10;
/// The minor version of the newest Python that SAM is known to build. Lambda's runtime comes some weeks after a release of Python.
const PYTHON_MINOR_KNOWN: u32 = 14;
const DEPRECATED_RUNTIMES: [&str; 1] = ["python3.10"];
/// A consumer reserves its last second for releasing the jobs that it has not finished, so it needs at least three.
const TIMEOUT_SECONDS: RangeInclusive<i64> = 3..=900;
const MEMORY_MB: RangeInclusive<i64> = 128..=10_240;
const LOG_RETENTION_DAYS: [i64; 22] =
    [1, 3, 5, 7, 14, 30, 60, 90, 120, 150, 180, 365, 400, 545, 731, 1096, 1827, 2192, 2557, 2922, 3288, 3653];

/// Checks the SAM template in `text`. The error describes the first mistake. It begins with the name of the section that has
/// the mistake, as that stands after `# >>>` in the template.
pub(super) fn check<'a>(text: &str, destinations: impl Iterator<Item = &'a String>) -> Result<(), String> {
    // The parser also refuses a repeated key. SAM would silently take the key's last value.
    let documents = YamlLoader::load_from_str(text).map_err(|error| {
        let line = text.lines().take(error.marker().line()).last().unwrap_or_default();
        format!("invalid YAML near `{}`: {}", line.trim(), error.info())
    })?;
    let [template] = &documents[..] else {
        return Err("the template must be a single YAML document".to_owned());
    };
    let times =
        Times::read(&template["Mappings"]["Times"]["standard"]).map_err(|error| format!("times: {error}"))?;
    check_settings(template)?;
    check_boundary(text, template).map_err(|error| format!("permissions boundary: {error}"))?;
    for name in destinations {
        let consumer = &template["Resources"][&*format!("{}ConsumerFunction", logical(name))];
        check_function(&consumer["Properties"]).map_err(|error| format!("properties of {name}: {error}"))?;
        let queue = &template["Resources"][&*format!("{}Queue", logical(name))];
        let times = times.of(&consumer["Properties"], &queue["Properties"]);
        check_batches(&consumer["Properties"]["Events"]["Queue"]["Properties"], &times)
            .map_err(|error| format!("batches of {name}: {error}"))?;
    }
    Ok(())
}

/// Reads the `Timeout` of each destination that has one in its section `properties of …`.
pub(super) fn own_timeouts<'a>(
    template: &TemplateFile,
    destinations: impl Iterator<Item = &'a String>,
) -> Result<BTreeMap<String, i64>, String> {
    let mut timeouts = BTreeMap::new();
    for name in destinations {
        let section = format!("properties of {name}");
        // Each line is parsed alone, since the others may refer to anchors outside the section.
        let text = template.region(&section).unwrap_or_default();
        let properties = text.lines().filter(|line| !line.starts_with(WITHIN_PROPERTY));
        let lines = properties.flat_map(|line| YamlLoader::load_from_str(line).unwrap_or_default());
        for line in lines.filter(|line| !line["Timeout"].is_badvalue()) {
            let seconds =
                number(&line, "Timeout", TIMEOUT_SECONDS).map_err(|error| format!("{section}: {error}"))?;
            timeouts.insert(
                name.clone(),
                seconds.ok_or(format!("{section}: Timeout must be a whole number of seconds"))?,
            );
        }
    }
    Ok(timeouts)
}

/// Warns of a Python runtime that Lambda has deprecated, or that SAM may not know yet.
pub(super) fn runtime_warning(text: &str) -> Option<String> {
    let documents = YamlLoader::load_from_str(text).ok()?;
    let runtime = documents.first()?["Metadata"]["PythonRuntime"].as_str()?;
    if DEPRECATED_RUNTIMES.contains(&runtime) {
        return Some(format!(
            "Lambda has deprecated {runtime}, and will stop creating and updating such functions: set a newer PythonRuntime"
        ));
    }
    (python_minor(runtime)? > PYTHON_MINOR_KNOWN).then(|| {
        format!(
            "SAM may not support {runtime} yet. If `sam build` rejects it, install Python 3.{PYTHON_MINOR_KNOWN} and set \
             PythonRuntime to python3.{PYTHON_MINOR_KNOWN}"
        )
    })
}

fn python_minor(runtime: &str) -> Option<u32> {
    runtime.strip_prefix("python3.")?.parse().ok()
}

/// Returns the environment variables that the template gives to every function. The value of one that CloudFormation computes is
/// only a placeholder.
pub(super) fn shared_variables(text: &str) -> BTreeMap<String, String> {
    let documents = YamlLoader::load_from_str(text).unwrap_or_default();
    let variables =
        documents.iter().filter_map(|each| each["Globals"]["Function"]["Environment"]["Variables"].as_hash());
    let as_text = |value: &Yaml| match value {
        Yaml::String(text) | Yaml::Real(text) => Some(text.clone()),
        Yaml::Integer(number) => Some(number.to_string()),
        Yaml::Boolean(flag) => Some(flag.to_string()),
        _ => None,
    };
    variables
        .flatten()
        .filter_map(|(name, value)| Some((as_text(name)?, as_text(value).unwrap_or_default())))
        .collect()
}

fn check_settings(template: &Yaml) -> Result<(), String> {
    let settings = &template["Metadata"];
    if whole(&settings["LogRetentionDays"]).is_some_and(|days| !LOG_RETENTION_DAYS.contains(&days)) {
        return Err(format!("settings: LogRetentionDays must be one of {LOG_RETENTION_DAYS:?}"));
    }
    if settings["EndpointsReach"]
        .as_str()
        .is_some_and(|reach| !["this-account", "any-account"].contains(&reach))
    {
        return Err("settings: EndpointsReach must be this-account or any-account".to_owned());
    }
    match &settings["PythonRuntime"] {
        Yaml::BadValue => {}
        runtime if runtime.as_str().and_then(python_minor) >= Some(PYTHON_MINOR_MIN) => {}
        _ => {
            return Err(format!(
                "runtime of the consumers: PythonRuntime must be python3.{PYTHON_MINOR_MIN} or later"
            ));
        }
    }
    check_function(&template["Resources"]["RelayFunction"]["Properties"])
        .map_err(|error| format!("properties of the relay: {error}"))?;
    check_function(&template["Globals"]["Function"])
        .map_err(|error| format!("properties of all functions: {error}"))
}

fn check_boundary(text: &str, template: &Yaml) -> Result<(), &'static str> {
    // The YAML parser drops tags, so only the raw text can tell `!Ref Boundary` from the bare name of a
    // policy.
    let section = text.lines().skip_while(|line| !line.contains("# >>> permissions boundary"));
    let has_tag = (section.take_while(|line| !line.contains("# <<<")))
        .any(|line| line.split('#').next().is_some_and(|code| code.contains('!')));
    match &template["Resources"]["MigratorRole"]["Properties"]["PermissionsBoundary"] {
        Yaml::Array(_) | Yaml::Hash(_) => Ok(()),
        Yaml::String(value) if value.contains("{{resolve:") || (has_tag && !value.starts_with("arn:")) => {
            Ok(())
        }
        Yaml::String(arn) if arn.contains("${") && !has_tag => {
            Err("an ARN with ${…} must be tagged with !Sub")
        }
        Yaml::String(arn) if is_policy_arn(arn) => Ok(()),
        _ => Err(
            "expected a policy ARN, such as arn:aws:iam::123456789012:policy/developers, or !Ref AWS::NoValue",
        ),
    }
}

fn is_policy_arn(arn: &str) -> bool {
    let arn = arn.replace("${AWS::", "${");
    let ["arn", _, "iam", "", account, resource] = arn.split(':').collect::<Vec<_>>()[..] else {
        return false;
    };
    let is_account =
        account == "aws" || (account.len() == 12 && account.bytes().all(|byte| byte.is_ascii_digit()));
    let is_policy =
        resource.starts_with("policy/") && !resource.ends_with('/') && !resource.contains([' ', '*']);
    (is_account || account.contains("${"))
        && (is_policy || resource.trim_start_matches("policy").starts_with("${"))
}

fn check_function(properties: &Yaml) -> Result<(), String> {
    number(properties, "MemorySize", MEMORY_MB)?;
    number(&properties["EphemeralStorage"], "Size", 512..=10_240)?;
    match properties["Architectures"]
        .as_vec()
        .map(|list| list.iter().map(Yaml::as_str).collect::<Vec<_>>())
        .as_deref()
    {
        None | Some([None | Some("x86_64" | "arm64")]) => Ok(()),
        Some(_) => Err("Architectures must be [x86_64] or [arm64]".to_owned()),
    }
}

/// A job's lease and its queue's visibility timeout, both in seconds.
struct Times {
    /// How much longer the lease is than the function's timeout.
    margin: i64,
    lease: i64,
    visibility: i64,
}

impl Times {
    fn read(profile: &Yaml) -> Result<Self, String> {
        let seconds =
            |name, allowed| number(profile, name, allowed)?.ok_or(format!("{name} must be an integer"));
        // The upper limits are those of Lambda and SQS.
        let margin = seconds("LeaseMargin", 1..=900)?;
        let lease = seconds("ConsumerTimeout", TIMEOUT_SECONDS)? + margin;
        let visibility = seconds("Visibility", 1..=43_200)?;
        if visibility <= lease {
            return Err(format!("Visibility must be greater than {lease} (ConsumerTimeout + LeaseMargin)"));
        }
        if seconds("ReconcilerDelay", i64::MIN..=i64::MAX)? < visibility {
            return Err(format!("ReconcilerDelay must be at least {visibility} (the value of Visibility)"));
        }
        Ok(Self { margin, lease, visibility })
    }

    /// Returns the times of one destination, whose function and queue may have their own.
    fn of(&self, function: &Yaml, queue: &Yaml) -> Self {
        Self {
            margin: self.margin,
            lease: whole(&function["Timeout"]).map_or(self.lease, |timeout| timeout + self.margin),
            visibility: whole(&queue["VisibilityTimeout"]).unwrap_or(self.visibility),
        }
    }
}

fn check_batches(source: &Yaml, times: &Times) -> Result<(), String> {
    number(&source["ScalingConfig"], "MaximumConcurrency", 2..=1_000)?;
    if source["ScalingConfig"].as_hash().is_some_and(|config| !config.is_empty())
        && source["ProvisionedPollerConfig"].is_hash()
    {
        return Err(
            "Lambda does not allow ProvisionedPollerConfig together with ScalingConfig: remove one of them"
                .to_owned(),
        );
    }
    let size = number(source, "BatchSize", 1..=10_000)?;
    let window = if source[WINDOW].is_badvalue() { Some(0) } else { number(source, WINDOW, 0..=300)? };
    if window == Some(0) && size.is_some_and(|size| size > BATCH_WITHOUT_WINDOW_MAX) {
        return Err(format!("a BatchSize above {BATCH_WITHOUT_WINDOW_MAX} requires `{WINDOW}: 1` or more"));
    }
    // Count the wait for the batch too, since the visibility timeout is already running while Lambda gathers
    // messages.
    let wait = window.filter(|window| *window > 0).map_or(0, |window| window.max(QUIET_WAIT_SECONDS));
    if times.visibility <= wait + times.lease {
        return Err(format!(
            "Visibility must be greater than {}, since a message may wait {wait} s for its batch and its job is then leased for {} \
             s",
            wait + times.lease,
            times.lease
        ));
    }
    Ok(())
}

/// Returns the value if it is a whole number, with or without quotes.
fn whole(value: &Yaml) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.parse().ok())
}

fn number(mapping: &Yaml, name: &str, allowed: RangeInclusive<i64>) -> Result<Option<i64>, String> {
    match whole(&mapping[name]) {
        Some(number) if !allowed.contains(&number) => {
            Err(format!("{name} must be between {} and {}, not {number}", allowed.start(), allowed.end()))
        }
        number => Ok(number),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn value_that_cloudformation_would_refuse_is_refused_with_its_section() {
        let description = json!({ "kind": "pipeline", "name": "shop", "code_uri": ".", "destinations": { "mail": { "max_receives": 20 } } });
        let template = TemplateFile::new(&serde_json::from_value(description).unwrap()).unwrap().to_string();
        let checked = |from, to: &str| {
            assert!(template.contains(from), "{from}");
            check(&template.replace(from, to), ["mail".to_owned()].iter())
        };
        let own = "# >>> properties of mail";
        for (from, right, wrong, place) in [
            ("&log-days 30", "&log-days 365", "&log-days 10", "settings: LogRetentionDays"),
            ("# >>> settings", "PythonRuntime: python3.10", "PythonRuntime: python3.8", "runtime of the"),
            ("# >>> settings", "PythonRuntime: python3.14", "PythonRuntime: 3.12", "runtime of the"),
            ("MemorySize: 128", "MemorySize: 256", "MemorySize: 64", "properties of the relay: MemorySize"),
            ("reach this-account", "reach any-account", "reach all", "settings: EndpointsReach"),
            (
                "MemorySize: 512",
                "MemorySize: !Ref Memory",
                "MemorySize: 64",
                "properties of all functions: MemorySize",
            ),
            ("[x86_64]", "[arm64]", "[aarch64]", "properties of all functions: Architectures"),
            (own, "MemorySize: 10240", "MemorySize: '10241'", "properties of mail: MemorySize"),
            (
                own,
                "EphemeralStorage: { Size: 512 }",
                "EphemeralStorage: { Size: 1 }",
                "properties of mail: Size",
            ),
            (
                "Concurrency: !Ref MaximumConcurrency",
                "Concurrency: 2",
                "Concurrency: 1",
                "batches of mail: MaximumConcurrency",
            ),
        ] {
            assert_eq!(checked(from, right), Ok(()));
            assert!(checked(from, wrong).unwrap_err().starts_with(place), "{wrong}");
        }
        for (right, wrong) in [
            ("!Ref Boundary", "developers # required!"),
            ("{ Ref: Boundary }", ""),
            ("arn:aws:iam::aws:policy/PowerUserAccess", "arn:aws:iam::1234:policy/a"),
            ("arn:aws-cn:iam::123456789012:policy/a/b", "arn:aws:iam::123456789012:role/a"),
            ("!Sub arn:aws:iam::${AWS::AccountId}:policy/a", "arn:aws:iam::${AWS::AccountId}:policy/a"),
            ("'{{resolve:ssm:boundary}}'", "!Sub arn:aws:iam:${AWS::Region}:${AWS::AccountId}:policy/a"),
        ] {
            let with = |value| checked("of-roles !Ref AWS::NoValue", &format!("of-roles {value}"));
            assert_eq!(with(right), Ok(()), "{right}");
            assert!(with(wrong).unwrap_err().starts_with("permissions boundary: "), "{wrong}");
        }
    }

    #[test]
    fn only_a_runtime_that_is_deprecated_or_newer_than_sam_is_warned_of() {
        let of = |runtime| runtime_warning(&format!("Metadata: {{ PythonRuntime: &name {runtime} }}"));

        assert!(of("python3.10").unwrap().contains("deprecated"));
        assert_eq!([of("python3.11"), of("python3.14")], [None, None]);
        assert!(of("python3.15").unwrap().contains("set PythonRuntime to python3.14"));
    }
}
