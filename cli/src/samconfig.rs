//! Reads and completes `samconfig.toml`, which holds the default arguments of `sam deploy`.

use std::path::Path;

pub const FILE: &str = "samconfig.toml";
/// The key is not `template_file`, with which `sam deploy --guided` would save its answers in the build's folder.
const BUILT_TEMPLATE: &str = "\
# Without a build, SAM would fall back to the source template, and upload the whole folder with .git and .env.
template = \".aws-sam/build/template.yaml\"
";

/// Returns the value that `sam deploy` would take from `file` for the parameter `name`. Returns `None` if the
/// parameter is not set, or if the file is missing or invalid.
pub fn parameter(file: &Path, name: &str) -> Option<String> {
    let config: toml::Table = std::fs::read_to_string(file).ok()?.parse().ok()?;
    let of = |command| config.get("default")?.get(command)?.get("parameters")?.get(name)?.as_str();
    of("deploy").or_else(|| of("global")).map(str::to_owned)
}

/// Makes each environment in `config` deploy and package only what `sam build` has written, unless it names a template already.
/// Returns `None` if nothing has to change, or if `config` is invalid.
pub fn requiring_a_build(config: &str) -> Option<String> {
    let environments: toml::Table = config.parse().ok()?;
    let mut changed = config.to_owned();
    for (name, environment) in environments.iter().filter(|(_, environment)| environment.is_table()) {
        for command in ["deploy", "package"] {
            let has = |command, key| {
                environment.get(command).and_then(|of| of.get("parameters")?.get(key)).is_some()
            };
            if [command, "global"].into_iter().any(|of| has(of, "template") || has(of, "template_file")) {
                continue;
            }
            let header = format!("[{name}.{command}.parameters]");
            // Both are parsed, since a header may have spaces, quotes and a comment.
            let table = header.parse::<toml::Table>().ok()?;
            changed = match changed.lines().find(|line| line.parse().as_ref() == Ok(&table)) {
                Some(line) => changed.replacen(line, &format!("{line}\n{}", BUILT_TEMPLATE.trim_end()), 1),
                None => format!("{changed}\n{header}\n{BUILT_TEMPLATE}"),
            };
        }
    }
    (changed != config && changed.parse::<toml::Table>().is_ok()).then_some(changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_environment_gets_the_built_template_unless_it_names_one() {
        let old = "version = 0.1\n[ default.deploy.parameters ] # mine\nstack_name = 'shop'\n\
                   [staging.deploy.parameters]\nstack_name = 'staging'\n[own.global.parameters]\ntemplate_file = 'out.yaml'";

        let new = requiring_a_build(old).unwrap();

        let config: toml::Table = new.parse().unwrap();
        for (name, command) in [("default", "deploy"), ("default", "package"), ("staging", "deploy")] {
            assert_eq!(
                config[name][command]["parameters"]["template"].as_str(),
                Some(".aws-sam/build/template.yaml")
            );
        }
        assert!(old.lines().all(|line| new.contains(line)) && config["own"].get("deploy").is_none(), "{new}");
        assert_eq!(requiring_a_build(&new), None);
        assert_eq!(requiring_a_build(include_str!("../templates/samconfig.toml")), None);
    }
}
