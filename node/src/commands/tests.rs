//! Tests that the flags of all commands and their environment variables are complete and free of collisions.

use std::collections::BTreeMap;

use clap::{Arg, CommandFactory as _};
use config::Sources;

use super::Cli;

/// All flags, each with its command.
fn flags(command: &clap::Command, chain: &str, found: &mut Vec<(String, Arg)>) {
    let named = command.get_arguments().filter(|argument| !argument.is_positional());
    found.extend(named.map(|flag| (format!("{chain}: {}", flag.get_id()), flag.clone())));
    for subcommand in command.get_subcommands() {
        flags(subcommand, &format!("{chain} {}", subcommand.get_name()), found);
    }
}

/// The variable of every flag; those without one fail here.
fn variables() -> Vec<(String, String, Arg)> {
    let mut found = Vec::new();
    // Before it is built, a command has neither `--help` nor `--version`.
    flags(&Cli::command(), "skep", &mut found);
    let without = found.iter().filter(|(_, flag)| flag.get_env().is_none());
    let without: Vec<_> = without.map(|(what, _)| what).collect();
    assert!(without.is_empty(), "no variable: {without:#?}");
    let variable = |flag: &Arg| Some(flag.get_env()?.to_str()?.to_owned());
    found.into_iter().filter_map(|(what, flag)| Some((variable(&flag)?, what, flag))).collect()
}

#[test]
fn no_command_has_two_arguments_of_one_name() {
    // Also those that clap adds to each: `model serve` had a `version` of its own, and panicked.
    Cli::command().debug_assert();
}

#[test]
fn every_flag_has_a_variable_and_no_variable_means_two_things() {
    let mut meanings = BTreeMap::new();
    for (variable, what, flag) in variables() {
        assert!(variable.starts_with("SKEP_"), "{variable} of {what}");
        let values: Vec<_> = flag.get_value_names().unwrap_or_default().to_vec();
        let meaning =
            (flag.get_long().map(str::to_owned), flag.get_action().takes_values(), values);
        let (first, other) =
            meanings.entry(variable.clone()).or_insert_with(|| (meaning.clone(), what.clone()));
        assert_eq!(*first, meaning, "{variable} of {other} and {what}");
    }
}

#[test]
fn no_variable_of_a_flag_is_taken_for_a_setting() {
    let defaults = config::merged(&Sources::default()).unwrap();
    for (variable, what, _) in variables() {
        let environment = vec![(variable, "7".to_owned())];
        let merged = config::merged(&Sources {
            environment,
            flag_variables: super::variables::of_flags(),
            ..Sources::default()
        });
        assert_eq!(merged.map_err(|error| format!("{what}: {error}")), Ok(defaults.clone()));
    }
}

#[test]
fn the_variables_of_flags_include_those_of_subcommands_and_earlier_ones() {
    let found = super::variables::of_flags();
    for name in ["SKEP_DATA", "SKEP_PER_DAY", "SKEP_WAIT_S", "SKEP_WAIT_TIMEOUT"] {
        assert!(found.contains(name), "{name}");
    }
}

#[test]
fn a_wait_is_limited_by_the_earlier_flag_too() {
    for command in [["job", "status"], ["cluster", "backup"]] {
        let job = (command[0] == "job").then_some("1");
        let line = ["skep"].into_iter().chain(command).chain(job).chain(["--wait-s", "5"]);
        let matches = Cli::command().try_get_matches_from(line).unwrap();
        let (_, matches) = matches.subcommand().unwrap();
        let (_, matches) = matches.subcommand().unwrap();
        assert_eq!(matches.get_one::<u64>("wait_timeout"), Some(&5), "{command:?}");
    }
}
