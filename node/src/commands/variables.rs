//! Flags from environment variables, in the forms that orchestrators and people use.

use std::collections::BTreeSet;

use clap::builder::Resettable;
use clap::{Arg, ArgAction, Command, CommandFactory as _, FromArgMatches as _};
use config::{boolean, is_service};

use super::Cli;

/// The variable of each renamed flag, and its earlier variable, which is read if only that one is set.
pub(crate) const EARLIER: [(&str, &str); 1] = [("SKEP_WAIT_TIMEOUT", "SKEP_WAIT_S")];

impl Cli {
    /// Reads the command line and the variables, or ends the process with an error.
    #[must_use]
    pub fn read() -> Self {
        let mut command = super::help::grouped(prepared(Self::command()));
        let parsed = command.try_get_matches_from_mut(std::env::args_os());
        let matches = parsed.unwrap_or_else(|error| super::help::exit(error, &command));
        Self::from_arg_matches(&matches).unwrap_or_else(|error| error.format(&mut command).exit())
    }
}

/// Applies the common rules for variables to every flag of a command.
pub(super) fn prepared(command: Command) -> Command {
    command.mut_args(lenient).mut_subcommands(prepared)
}

fn lenient(flag: Arg) -> Arg {
    let flag = with_earlier_variable(flag);
    let is_switch = matches!(flag.get_action(), ArgAction::SetTrue);
    let value = flag.get_env().and_then(|name| std::env::var(name).ok());
    let is_unset = |value: &str| is_service(value) || is_switch && value.is_empty();
    let flag = if value.is_some_and(|value| is_unset(&value)) {
        flag.env(Resettable::Reset)
    } else {
        flag
    };
    if is_switch { flag.value_parser(switch) } else { flag }
}

fn with_earlier_variable(flag: Arg) -> Arg {
    let is_set = |name: &str| std::env::var_os(name).is_some();
    let renamed = EARLIER.iter().find(|(name, _)| flag.get_env().is_some_and(|env| env == *name));
    match renamed {
        Some((name, earlier)) if !is_set(name) && is_set(earlier) => flag.env(*earlier),
        Some(_) | None => flag,
    }
}

fn switch(value: &str) -> Result<bool, String> {
    boolean(value).map_err(|wanted| format!("must be {wanted}"))
}

/// The variables of all flags.
pub(super) fn of_flags() -> BTreeSet<String> {
    let mut found = EARLIER.map(|(_, earlier)| earlier.to_owned()).into();
    collect(&Cli::command(), &mut found);
    found
}

fn collect(command: &Command, found: &mut BTreeSet<String>) {
    let variables = command.get_arguments().filter_map(|flag| flag.get_env()?.to_str());
    found.extend(variables.map(str::to_owned));
    command.get_subcommands().for_each(|command| collect(command, found));
}
