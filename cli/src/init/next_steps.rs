//! Prints the commands that the user runs after `tailcar init`, to deploy and test the pipeline's CloudFormation stack.
//!
//! The commands do not save their parameters in `samconfig.toml`. CloudFormation remembers a stack's
//! parameters anyway, and a second stack must not inherit the first one's database.

use std::path::Path;
use std::{env, fmt};

use url::Url;
use yaml_rust2::YamlLoader;

use super::TEMPLATE;
use super::template_file::TemplateFile;
use crate::samconfig;

const DEPLOY: &str = "sam deploy --no-confirm-changeset --parameter-overrides";
/// The variable with the URL of the stack's database. `DATABASE_URL` has to stay the development database, since `sqlx::query!`
/// connects to it during the build.
const URL_VARIABLE: &str = "PRODUCTION_DATABASE_URL";
const IN_VPC: &str = "
For an RDS database that is not open to the whole internet, also pass its VPC (see \"The network\" in docs/deploy/database.md):

    VpcId=vpc-… SubnetIds=subnet-…,subnet-… DatabaseSecurityGroupId=sg-… VpcEndpoints=…

Set VpcEndpoints to none if the subnets have a NAT gateway, to interface if they have an endpoint for S3 only, or else to their
route tables, as in rtb-…,rtb-….
";
const FIRST_BUILD: &str = "The first build takes many minutes, and shows no progress.";
const LONG_WORK: &str = "Work that outlasts an invocation runs in steps: see docs/jobs/long.md.";
/// The `MaximumConcurrency` whose cost is shown as an example.
const HIGHER_CONCURRENCY: usize = 10;
/// How many jobs of a batch run concurrently, if they may.
const BATCH_SIZE: usize = 10;
/// The connections of a consumer in Rust, and so how many slow transactions it runs side by side.
const RUST_CONNECTIONS: usize = 4;

/// The longest name of a stack that can create an Aurora cluster. CloudFormation names the cluster and its
/// writer after the stack, and RDS refuses the result if it is longer. The template cannot choose the
/// cluster's name itself, since that would replace the clusters of deployed stacks.
const AURORA_STACK_NAME_MAX: usize = 25;

pub(super) struct NextSteps {
    build: String,
    is_python: bool,
    /// The template's default for `MaximumConcurrency`.
    concurrency: usize,
    /// How many destinations have a consumer in Lambda.
    consumers: usize,
    stack: String,
    /// The value of `URL_VARIABLE`.
    url: String,
    /// The template's parameters that have no default and that the user must fill in, each as `NAME=…`.
    required: Vec<String>,
    /// The required parameters of the template that `init` has replaced, if there was one. CloudFormation remembers their
    /// values from the last deploy, so the user need not give them again.
    answered: Option<Vec<String>>,
}

impl NextSteps {
    pub fn new(path: &Path, new: &TemplateFile, old: Option<&TemplateFile>) -> Self {
        Self {
            build: build_command(path, new.description().python.is_some()),
            is_python: new.description().python.is_some(),
            concurrency: new.description().concurrency(),
            consumers: new.description().needs.destinations.values().filter(|each| !each.for_workers).count(),
            stack: samconfig::parameter(&path.with_file_name(samconfig::FILE), "stack_name")
                .unwrap_or_else(|| new.description().name.clone()),
            url: env::var(URL_VARIABLE).unwrap_or_default(),
            required: required(new),
            answered: old.map(required),
        }
    }

    fn write_first_deploy(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (stack, others) = (&self.stack, self.required.concat());
        let new = stack.trim_end_matches("-jobs").replace('-', "_");
        let existing = database_name(&self.url).unwrap_or("…".to_owned());
        let host = parsed(&self.url).and_then(|url| url.host_str().map(str::to_ascii_lowercase));
        let direct =
            host.as_deref().and_then(direct_host_of_neon).map(|host| format!(" DatabaseHost={host}"));
        let (direct, network) =
            (direct.unwrap_or_default(), if host.as_deref().is_none_or(is_rds) { IN_VPC } else { "" });
        let aurora = if stack.len() > AURORA_STACK_NAME_MAX {
            format!(
                ". To do so, first shorten stack_name in samconfig.toml\n\
                 to {AURORA_STACK_NAME_MAX} characters, and run `tailcar init` again."
            )
        } else {
            format!(":\n\n    {DEPLOY} NewDatabase=aurora DatabaseName={new}{others}")
        };
        writeln!(
            f,
            "against your own database, which must be reachable from Lambda. Export its URL as {URL_VARIABLE}:

    aws secretsmanager create-secret --name {stack}-database || true
    SECRET=$(printenv {URL_VARIABLE} | aws secretsmanager put-secret-value --secret-id {stack}-database --secret-string file:///dev/stdin --query ARN --output text)
    {DEPLOY} DatabaseSecretArn=\"$SECRET\" DatabaseName={existing}{direct}{others}
{network}
Or deploy with a new Aurora cluster, which costs money even when idle and outlives the stack{aurora}

AlarmEmail is the address that receives the alarms, or none. If the first deploy fails, fix the problem given in the
failure reason, run `sam delete`, wait a minute, and then rerun these commands."
        )
    }

    /// Says how many jobs the consumers finish, and how many database connections that takes.
    fn write_capacity(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (serial, concurrent) = (self.concurrency, self.concurrency * BATCH_SIZE);
        let (rate, per_invocation, with_django) = if self.is_python {
            let rate = format!(
                "{serial} jobs per second. With pipeline.batch_concurrency(…, {BATCH_SIZE}) it finishes {concurrent}, if the
handlers are thread-safe. Transactional jobs still run one at a time within an invocation"
            );
            (rate, 1, ", or twice as many with Django")
        } else {
            let rate = format!(
                "{concurrent} external jobs per second, or up to {} transactional ones, or {serial} that have a single attempt",
                serial * RUST_CONNECTIONS
            );
            (rate, RUST_CONNECTIONS, "")
        };
        let [now, higher] = [serial, HIGHER_CONCURRENCY].map(|each| each * per_invocation * self.consumers);
        writeln!(
            f,
            "
By default each destination runs in up to {serial} concurrent invocations. If each job takes a second, a destination
finishes about {rate}.
The consumers then use up to {now} database connections in total{with_django}.
MaximumConcurrency={HIGHER_CONCURRENCY} raises throughput proportionally, and the number of connections to {higher}.

{LONG_WORK}
"
        )
    }
}

impl fmt::Display for NextSteps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "    {}", self.build)?;
        if let Some(answered) = &self.answered {
            let added: String =
                self.required.iter().filter(|each| !answered.contains(each)).cloned().collect();
            let option = if added.is_empty() { "" } else { " --parameter-overrides" };
            write!(f, "    sam deploy{option}{added}\n\nIf the stack does not exist yet, deploy ")?;
        } else if self.is_python {
            write!(f, "\nThen deploy ")?;
        } else {
            write!(f, "\n{FIRST_BUILD}\nThen deploy ")?;
        }
        self.write_first_deploy(f)?;
        if self.consumers > 0 {
            self.write_capacity(f)?;
        }
        writeln!(f, "Then send a test job:\n\n    tailcar smoke --stack {}", self.stack)
    }
}

/// Returns `None` also if the host or the database's name might be part of a badly encoded password.
fn parsed(url: &str) -> Option<Url> {
    Url::parse(url).ok().filter(|url| !url[url::Position::BeforePath..].contains('@'))
}

/// Returns the database's name from `url`, for printing in a shell command. Returns `None` if the name would need quoting.
fn database_name(url: &str) -> Option<String> {
    let url = parsed(url)?;
    let name = url.path().strip_prefix('/').filter(|name| !name.is_empty())?;
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte)).then(|| name.to_owned())
}

/// In China, the region comes after `rds` and not before it.
fn is_rds(host: &str) -> bool {
    host.contains(".rds.") && host.trim_end_matches(".cn").ends_with(".amazonaws.com")
}

/// Neon's console gives the address of its pooler by default, at which the functions cannot log in.
fn direct_host_of_neon(host: &str) -> Option<String> {
    let (endpoint, domain) = host.split_once("-pooler.")?;
    let is_plain = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
    (is_plain && domain.ends_with(".neon.tech")).then(|| format!("{endpoint}.{domain}"))
}

fn required(template: &TemplateFile) -> Vec<String> {
    let documents = YamlLoader::load_from_str(&template.to_string()).unwrap_or_default();
    (documents.iter().filter_map(|document| document["Parameters"].as_hash()).flatten())
        .filter(|(_, parameter)| parameter["Default"].is_badvalue())
        .filter_map(|(name, _)| name.as_str().filter(|name| *name != "DatabaseName"))
        .map(|name| format!(" {name}=…"))
        .collect()
}

/// Returns the shell command that builds the template. It leaves the user in the template's folder, so that `sam deploy` does
/// not pick up the build or the `samconfig.toml` of another application.
fn build_command(template: &Path, is_python: bool) -> String {
    let (folder, file) =
        (quoted(template.parent().unwrap_or(template)), template.file_name().unwrap_or_default());
    let option =
        if file == TEMPLATE { String::new() } else { format!(" --template {}", quoted(file.as_ref())) };
    if file == template {
        format!("sam build{option}")
    } else if is_python {
        // Build before changing the folder, since the paths in requirements.txt are relative to the current
        // one.
        format!(
            "sam build --template {} --build-dir {folder}/.aws-sam/build && cd {folder}",
            quoted(template)
        )
    } else {
        format!("cd {folder} && sam build{option}")
    }
}

fn quoted(path: &Path) -> String {
    let text = path.to_string_lossy();
    shlex::try_quote(&text).unwrap_or_default().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_command_names_a_template_that_sam_would_not_find() {
        for (template, is_python, command) in [
            ("template.yaml", true, "sam build"),
            ("jobs.yaml", false, "sam build --template jobs.yaml"),
            ("my jobs/template.yaml", false, "cd 'my jobs' && sam build"),
            ("jobs/template.yaml", false, "cd jobs && sam build"),
            (
                "jobs/a.yaml",
                true,
                "sam build --template jobs/a.yaml --build-dir jobs/.aws-sam/build && cd jobs",
            ),
        ] {
            assert_eq!(build_command(Path::new(template), is_python), command);
        }
    }

    #[test]
    fn deploy_names_only_the_parameters_that_have_no_value_yet() {
        let template = |queues: &[&str]| {
            let description = serde_json::json!({
                "kind": "pipeline", "name": "shop", "code_uri": ".", "destinations": {}, "event_queues": queues,
            });
            TemplateFile::new(&serde_json::from_value(description).unwrap()).unwrap()
        };
        let (one, two) = (template(&["audit"]), template(&["audit", "crm"]));
        for (new, old, command) in [
            (
                &one,
                None,
                "--parameter-overrides NewDatabase=aurora DatabaseName=shop AuditQueueArn=… AlarmEmail=…\n",
            ),
            (&one, Some(&one), "sam deploy\n"),
            (&two, Some(&one), "sam deploy --parameter-overrides CrmQueueArn=…\n"),
        ] {
            let steps = NextSteps::new(Path::new(TEMPLATE), new, old).to_string();
            assert!(steps.contains(command), "{steps}");
        }
    }

    #[test]
    fn rate_and_connections_follow_the_templates_concurrency_and_its_consumers() {
        let python = serde_json::json!({ "app": "shop.jobs:pipeline", "runtime": "python3.13" });
        for (python, figures) in [
            (
                None,
                ["about 40 external", "up to 16 transactional", "up to 32 database", "connections to 80."],
            ),
            (Some(python), ["about 4 jobs", "finishes 40", "up to 8 database", "connections to 20."]),
        ] {
            let (lambda, workers) = (
                serde_json::json!({ "max_receives": 20 }),
                serde_json::json!({ "max_receives": 20, "for_workers": true }),
            );
            let description = serde_json::json!({
                "kind": "pipeline", "name": "shop", "code_uri": ".", "python": python,
                "destinations": { "fax": lambda, "mail": lambda, "video": workers },
            });
            let template = TemplateFile::new(&serde_json::from_value(description).unwrap()).unwrap();

            let steps = NextSteps::new(Path::new(TEMPLATE), &template, None).to_string();

            assert!(figures.iter().all(|figure| steps.contains(figure)), "{steps}");
        }
    }

    #[test]
    fn new_cluster_is_offered_only_under_a_name_that_rds_accepts() {
        for (length, is_offered) in [(25, true), (26, false)] {
            let description = serde_json::json!({
                "kind": "pipeline", "name": "a".repeat(length), "code_uri": ".", "destinations": {},
            });
            let template = TemplateFile::new(&serde_json::from_value(description).unwrap()).unwrap();

            let steps = NextSteps::new(Path::new(TEMPLATE), &template, None).to_string();

            let said = (steps.contains("NewDatabase=aurora"), steps.contains("shorten stack_name"));
            assert_eq!(said, (is_offered, !is_offered), "{steps}");
        }
    }

    #[test]
    fn deploy_command_fits_the_host_of_the_database() {
        let description =
            serde_json::json!({ "kind": "pipeline", "name": "shop", "code_uri": ".", "destinations": {} });
        let template = TemplateFile::new(&serde_json::from_value(description).unwrap()).unwrap();
        for (host, needs_vpc, direct) in [
            ("shop.abc123.eu-west-1.rds.amazonaws.com:5432", true, None),
            ("shop.abc123.rds.cn-north-1.amazonaws.com.cn", true, None),
            ("rds.example.com", false, None),
            ("ep-a-1-pooler.eu-west-2.aws.neon.tech", false, Some("ep-a-1.eu-west-2.aws.neon.tech")),
            ("ep-a-1.eu-west-2.aws.neon.tech", false, None),
            ("my-pooler.example.com", false, None),
        ] {
            let url = format!("postgres://ada:hunter2@{host}/shop");

            let steps = NextSteps { url, ..NextSteps::new(Path::new(TEMPLATE), &template, None) }.to_string();

            assert_eq!(steps.contains("VpcId=vpc-… SubnetIds="), needs_vpc, "{steps}");
            assert_eq!(steps.split_whitespace().find_map(|word| word.strip_prefix("DatabaseHost=")), direct);
            assert!(!steps.contains("hunter2"), "{steps}");
        }
    }

    #[test]
    fn no_part_of_a_password_and_no_shell_syntax_is_taken_for_the_databases_name() {
        assert_eq!(database_name("postgres://ada:secret@db/shop?sslmode=require").unwrap(), "shop");
        for url in
            ["postgres://ada:1/secret?x@db/shop", "postgres://db/$(id)", "postgres://db/", "dbname=shop"]
        {
            assert_eq!(database_name(url), None, "{url}");
        }
    }
}
