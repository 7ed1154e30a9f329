//! Flags for the settings of a node, the same for every command that uses them.

use std::ffi::OsStr;
use std::path::PathBuf;

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use cli::failure::{Exit, Failure};
use config::Sources;
use protocol::nodes::{SHARDS, SHARDS_MAX};

/// Flags that say where settings come from.
#[derive(Debug, clap::Args)]
pub(super) struct Settings {
    /// A file with settings
    #[arg(long, env = "SKEP_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Any setting; the variable has one per line
    #[arg(long, env = "SKEP_SET", value_name = "KEY=VALUE", value_parser = PairsParser)]
    #[arg(hide_env_values = true)]
    set: Vec<Pairs>,
}

/// Keys and values of settings: one from a flag, or one from each line of the flag's environment variable.
#[derive(Debug, Clone)]
struct Pairs(Vec<(String, String)>);

impl Settings {
    /// The root keys, for a command that reads encrypted files without a node.
    pub(super) fn root_keys(&self) -> Result<base::root_key::RootKeys, Failure> {
        let root = config::root_keys(&self.sources(&[]));
        root.map_err(|error| Failure::new(Exit::Usage, error.to_string()))
    }

    /// All sources, weakest first. `named` has the settings with a flag of their own.
    pub(super) fn sources(&self, named: &[(&str, &Option<String>)]) -> Sources<'_> {
        let mut flags: Vec<_> = self.set.iter().flat_map(|pairs| pairs.0.clone()).collect();
        for (key, value) in named {
            flags.extend(value.iter().map(|value| ((*key).to_owned(), value.clone())));
        }
        Sources {
            file: self.config.as_deref(),
            environment: config::environment(),
            flag_variables: super::variables::of_flags(),
            flags,
        }
    }
}

/// Reads the flag `--shards`.
pub(super) fn shard_count() -> impl TypedValueParser<Value = u32> {
    clap::value_parser!(u32).range(i64::from(SHARDS)..=i64::from(SHARDS_MAX))
}

/// Reads [`Pairs`]. The error of clap's own parsers quotes the value, which may have the password of `mail.url`.
#[derive(Clone)]
struct PairsParser;

impl TypedValueParser for PairsParser {
    type Value = Pairs;

    fn parse_ref(
        &self,
        command: &clap::Command,
        _: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<Pairs, clap::Error> {
        value.to_str().ok_or("must be UTF-8").and_then(pairs).map_err(|wrong| {
            let shown = config::without_passwords(&value.to_string_lossy());
            let message = format!("invalid value '{shown}' for '--set <KEY=VALUE>': {wrong}");
            command.clone().error(ErrorKind::ValueValidation, message)
        })
    }
}

fn pairs(text: &str) -> Result<Pairs, &'static str> {
    let pair = |line: &str| {
        let (key, value) = line.split_once('=').ok_or("must be KEY=VALUE")?;
        Ok((key.trim().to_owned(), value.to_owned()))
    };
    config::set_lines(text).map(pair).collect::<Result<_, _>>().map(Pairs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_has_a_setting_per_line_and_a_value_may_hold_commas_and_equals_signs() {
        let text = "\nnode.labels=zone=a,rack=7\n  http.shutdown_timeout_s =3\n";
        let wanted = [("node.labels", "zone=a,rack=7"), ("http.shutdown_timeout_s", "3")];
        let got = pairs(text).unwrap().0;
        assert_eq!(got, wanted.map(|(key, value)| (key.to_owned(), value.to_owned())));
        assert!(pairs("").unwrap().0.is_empty());
        assert_eq!(pairs("http.shutdown_timeout_s=3\nslots").unwrap_err(), "must be KEY=VALUE");
    }
}
