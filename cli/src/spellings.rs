//! Adds the spellings that people type out of habit to every subcommand: `retry` for `redrive`, `-y` for
//! `--yes`, and states and reasons in either case.

use clap::builder::{PossibleValuesParser, StringValueParser, TypedValueParser};
use clap::{Arg, Command};

pub fn add(command: Command) -> Command {
    command.mut_subcommands(|subcommand| {
        let aliases = (subcommand.get_name() == "redrive").then_some("retry");
        subcommand.aliases(aliases).mut_args(of_argument)
    })
}

fn of_argument(argument: Arg) -> Arg {
    match argument.get_long() {
        Some("yes") => argument.short('y'),
        Some("state") => {
            let states = PossibleValuesParser::new(argument.get_possible_values());
            argument.ignore_case(true).value_parser(states.map(|state| state.to_ascii_lowercase()))
        }
        // Dead reasons are stored in capitals, so any other spelling would silently match no job.
        Some("reason") => {
            argument.value_parser(StringValueParser::new().map(|reason| reason.to_ascii_uppercase()))
        }
        _ => argument,
    }
}
