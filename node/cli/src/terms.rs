//! Flags for limits, shared by the commands that set them. A flag that is not given changes nothing.

use std::str::FromStr;

use clap::{Arg, ArgAction, ArgMatches, Command};
use protocol::plans::LIMITS;
use serde_json::{Map, Value};

/// A limit on the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LimitValue {
    Unlimited,
    Limit(u64),
}

impl LimitValue {
    pub(super) fn limit(self) -> Option<u64> {
        match self {
            Self::Unlimited => None,
            Self::Limit(limit) => Some(limit),
        }
    }
}

impl FromStr for LimitValue {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "unlimited" {
            return Ok(LimitValue::Unlimited);
        }
        text.parse().map(LimitValue::Limit).map_err(|_| "must be a whole number, or `unlimited`")
    }
}

impl From<LimitValue> for Value {
    fn from(most: LimitValue) -> Value {
        match most {
            LimitValue::Unlimited => Value::Null,
            LimitValue::Limit(limit) => limit.into(),
        }
    }
}

const HEADING: &str = "Limits, each a number or `unlimited`";
const SHADOW: &str = "shadow";

/// The fields of the API for the flags that are given. Each of [`LIMITS`] has a flag.
#[derive(Debug, Default)]
pub(super) struct LimitFlags(Map<String, Value>);

impl LimitFlags {
    pub(super) fn given(self) -> Map<String, Value> {
        self.0
    }
}

impl clap::Args for LimitFlags {
    fn augment_args(command: Command) -> Command {
        // clap wants names that last as long as the process.
        let flag = |name: &'static str| {
            let variable = format!("SKEP_{}", name.to_uppercase());
            Arg::new(name).long(&*name.replace('_', "-").leak()).env(&*variable.leak())
        };
        let limits = LIMITS.iter().map(|limit| {
            let help = limit.about.replace("`null`", "`unlimited`");
            flag(limit.name).value_name("N").value_parser(LimitValue::from_str).help(help)
        });
        let shadow =
            flag(SHADOW).value_name("POLICY").value_delimiter(',').action(ArgAction::Append);
        let help = "Policies that count and never refuse, separated by commas; `none` for none";
        command.next_help_heading(HEADING).args(limits).arg(shadow.help(help))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for LimitFlags {
    fn from_arg_matches(given: &ArgMatches) -> Result<Self, clap::Error> {
        let value = |name| Some((name, Value::from(*given.get_one::<LimitValue>(name)?)));
        let limits = LIMITS.iter().filter_map(|limit| value(limit.name));
        let shadow = given.get_many(SHADOW).map(|it| (SHADOW, words(&Vec::from_iter(it.cloned()))));
        Ok(Self(limits.chain(shadow).map(|(name, value)| (name.to_owned(), value)).collect()))
    }

    fn update_from_arg_matches(&mut self, given: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(given).map(|flags| self.0.extend(flags.0))
    }
}

/// A list of words; `none` alone is the empty one.
pub(super) fn words(given: &[String]) -> Value {
    if given == ["none"] { Value::Array(Vec::new()) } else { given.into() }
}

/// A word; `none` removes the current one.
pub(super) fn word(given: String) -> Value {
    if given == "none" { Value::Null } else { given.into() }
}

/// A limit in a table.
pub(super) fn shown(limit: Option<u64>) -> String {
    limit.map_or_else(|| "unlimited".to_owned(), |limit| limit.to_string())
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::json;

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        terms: LimitFlags,
    }

    fn given(flags: &[&str]) -> Value {
        let flags = [&["skep"], flags].concat();
        Value::Object(Flags::try_parse_from(flags).unwrap().terms.given())
    }

    #[test]
    fn a_flag_sets_lifts_or_says_nothing() {
        assert_eq!(given(&[]), json!({}));
        let some = given(&["--rate", "5", "--key-burst", "unlimited", "--max-backlog", "0"]);
        assert_eq!(some, json!({"rate": 5, "key_burst": null, "max_backlog": 0}));
        assert_eq!(given(&["--shadow", "rate,per_day"]), json!({"shadow": ["rate", "per_day"]}));
        assert_eq!(given(&["--shadow", "none"]), json!({"shadow": []}));
    }

    #[test]
    fn every_limit_that_the_client_knows_has_a_flag() {
        for name in client::tenants::LIMITS {
            let flag = format!("--{}", name.replace('_', "-"));
            assert_eq!(given(&[&flag, "7"]), json!({ name: 7 }), "{flag}");
        }
    }

    #[test]
    fn an_invalid_limit_is_refused() {
        for wrong in ["-1", "1.5", "", "Unlimited", "null", "99999999999999999999"] {
            let flag = format!("--rate={wrong}");
            assert!(Flags::try_parse_from(["skep", &flag]).is_err(), "{wrong}");
        }
    }
}
