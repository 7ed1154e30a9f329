//! The meaning of environment variables, with the same rule for nodes and for the commands that launch them. A
//! variable that begins with `SKEP_` may belong to another program: Kubernetes sets `SKEP_HTTP_SERVICE_HOST` and
//! more in every container beside a service named `skep-http`.

use std::collections::BTreeSet;

use toml::{Table, Value};

use crate::{distance, earlier, keys};

/// Variables of the binary and its tests that belong to no flag.
pub const WITHOUT_FLAG: [&str; 7] = [
    "SKEP_BIN",
    "SKEP_FAILPOINTS",
    "SKEP_KEEP",
    "SKEP_KEY",
    "SKEP_LOG",
    "SKEP_PREVIOUS_BIN",
    "SKEP_VERSION",
];
/// Variables whose name is not the key of the setting.
const NAMED_OTHERWISE: [(&str, &str); 1] = [("SKEP_ENGINE_DELAY_MS", "inference.delay_ms")];
/// Most letters by which a misspelt variable differs from a setting.
const MISSPELT_MAX: usize = 2;

/// Whether an environment variable names a setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Meaning {
    /// The setting with this key.
    Setting(String),
    /// No setting, but nearly one.
    Misspelt,
    /// `SKEP_*` of another program.
    Foreign,
    /// Not a setting: it belongs to a flag, or does not begin with `SKEP_`.
    None,
}

/// The variables of this process that are text.
#[must_use]
pub fn environment() -> Vec<(String, String)> {
    let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
        Some((name.into_string().ok()?, value.into_string().ok()?))
    };
    std::env::vars_os().filter_map(text).collect()
}

/// Finds the meaning of variables.
#[derive(Debug)]
pub struct Variables {
    keys: Vec<String>,
    of_flags: BTreeSet<String>,
}

impl Variables {
    /// `defaults` has every setting. Earlier keys have their variables, too. `of_flags` are the variables of the
    /// command line.
    #[must_use]
    pub fn new(defaults: &Table, of_flags: BTreeSet<String>) -> Self {
        let keys = keys(defaults).into_iter().chain(earlier::keys()).collect();
        Self { keys, of_flags }
    }

    /// `SKEP_INFERENCE_DELAY_MS` is `inference.delay_ms`, and so is `SKEP_INFERENCE__DELAY_MS`.
    #[must_use]
    pub fn meaning(&self, name: &str, value: &str) -> Meaning {
        let Some(rest) = name.strip_prefix("SKEP_") else { return Meaning::None };
        if let Some((_, key)) = NAMED_OTHERWISE.iter().find(|(other, _)| *other == name) {
            return Meaning::Setting((*key).to_owned());
        }
        if is_service(value) {
            return Meaning::Foreign;
        }
        if self.of_flags.contains(name) || WITHOUT_FLAG.contains(&name) {
            return Meaning::None;
        }
        let wanted = rest.to_lowercase().replace("__", "_");
        let far = |key: &String| distance(&key.replace('.', "_"), &wanted);
        let length = wanted.chars().count();
        let similar = self.keys.iter().filter(|key| key.len().abs_diff(length) <= MISSPELT_MAX);
        match similar.map(|key| (far(key), key)).min() {
            Some((0, key)) => Meaning::Setting(key.clone()),
            Some((1..=MISSPELT_MAX, _)) => Meaning::Misspelt,
            Some(_) | None => Meaning::Foreign,
        }
    }
}

/// The settings in the text of the variable `SKEP_SET`.
pub fn set_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.trim().is_empty())
}

/// Whether a value is the address that Kubernetes sets for a service. For a service named `skep-http` it is in
/// `SKEP_HTTP_PORT`, which is otherwise the variable of a flag.
#[must_use]
pub fn is_service(value: &str) -> bool {
    ["tcp://", "udp://", "sctp://"].iter().any(|protocol| value.starts_with(protocol))
}

/// Yes or no, in the usual words.
pub fn boolean(text: &str) -> Result<bool, &'static str> {
    match text.trim().to_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "on" | "1" => Ok(true),
        "false" | "f" | "no" | "n" | "off" | "0" => Ok(false),
        _ => Err("true or false"),
    }
}

/// Converts a text to the type of the setting's default.
pub(super) fn typed(default: &Value, text: &str) -> Result<Value, &'static str> {
    match default {
        Value::Integer(_) => text.trim().parse().map(Value::Integer).map_err(|_| "a whole number"),
        Value::Boolean(_) => boolean(text).map(Value::Boolean),
        Value::String(_)
        | Value::Float(_)
        | Value::Datetime(_)
        | Value::Array(_)
        | Value::Table(_) => Ok(Value::String(text.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLAGS: [&str; 5] =
        ["SKEP_DATA", "SKEP_HTTP_PORT", "SKEP_PER_DAY", "SKEP_WAIT_S", "SKEP_WAIT_TIMEOUT"];

    fn meaning(name: &str, value: &str) -> Meaning {
        Variables::new(&crate::DEFAULTS.parse().unwrap(), FLAGS.map(str::to_owned).into())
            .meaning(name, value)
    }

    #[test]
    fn a_variable_is_a_setting_or_a_flag_or_foreign() {
        let setting = |key: &str| Meaning::Setting(key.to_owned());
        for (name, wanted) in [
            ("SKEP_ENGINE_DELAY_MS", setting("inference.delay_ms")),
            ("SKEP_INFERENCE_SLOTS", setting("inference.slots")),
            ("SKEP_INFERENCE__SLOTS", setting("inference.slots")),
            ("SKEP_INFERENCE_SLOT", Meaning::Misspelt),
            ("SKEP_HTTP_DRAIN_S", setting("http.drain_s")),
            ("SKEP_HTTP_DRAIN", Meaning::Misspelt),
            ("SKEP_PER_DAY", Meaning::None),
            ("SKEP_WAIT_S", Meaning::None),
            ("SKEP_WAIT_TIMEOUT", Meaning::None),
            ("SKEP_HTTP_PORT", Meaning::None),
            ("SKEP_KEY", Meaning::None),
            ("SKEP_DATA", Meaning::None),
            ("PATH", Meaning::None),
            ("SKEP_STORAGE_ROOT_KEY", Meaning::Foreign),
            ("SKEP_WHATEVER", Meaning::Foreign),
        ] {
            assert_eq!(meaning(name, "7"), wanted, "{name}");
        }
    }

    #[test]
    fn variables_that_kubernetes_sets_for_services_are_foreign() {
        // Services named after sections and flags.
        for service in ["HTTP", "PEER", "NODE", "LOG", "S3", "CACHE", "BACKUP", "CLUSTER", "DATA"] {
            for (rest, value) in [
                ("SERVICE_HOST", "10.0.0.9"),
                ("SERVICE_PORT", "7700"),
                ("SERVICE_PORT_HTTP", "7700"),
                ("PORT", "tcp://10.0.0.9:7700"),
                ("PORT_7700_TCP", "tcp://10.0.0.9:7700"),
                ("PORT_7700_TCP_PROTO", "tcp"),
                ("PORT_7700_TCP_PORT", "7700"),
                ("PORT_7700_TCP_ADDR", "10.0.0.9"),
            ] {
                let name = format!("SKEP_{service}_{rest}");
                assert_eq!(meaning(&name, value), Meaning::Foreign, "{name}");
            }
        }
    }

    #[test]
    fn yes_and_no_have_several_words() {
        for text in ["1", "yes", "On", "TRUE", "y"] {
            assert_eq!(boolean(text), Ok(true), "{text}");
        }
        for text in ["0", "no", "Off", "FALSE", "n"] {
            assert_eq!(boolean(text), Ok(false), "{text}");
        }
        for text in ["", "2", "maybe"] {
            assert_eq!(boolean(text), Err("true or false"), "{text}");
        }
    }
}
