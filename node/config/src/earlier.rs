//! Earlier keys of settings. They can be set wherever the new ones can, so that files, flags and variables
//! of an earlier release keep working.

/// The earlier key, and the key.
const KEYS: [(&str, &str); 12] = [
    ("backup.every_s", "backup.interval_s"),
    ("backup.keep", "backup.retained_backups"),
    ("backup.to", "backup.location"),
    ("cache.disk_mb", "cache.disk_mib"),
    ("cache.memory_mb", "cache.memory_mib"),
    ("http.drain_s", "http.shutdown_timeout_s"),
    ("inference.batch_limit_s", "inference.batch_timeout_s"),
    ("inference.models_mib", "inference.models_memory_mib"),
    ("node.certificate_s", "node.certificate_ttl_s"),
    ("storage.checkpoint_s", "storage.checkpoint_interval_s"),
    ("storage.keep_entries", "storage.log_retained_entries"),
    ("storage.sweep_s", "storage.blob_gc_interval_s"),
];

/// Every earlier key.
pub(super) fn keys() -> impl Iterator<Item = String> {
    KEYS.into_iter().map(|(earlier, _)| earlier.to_owned())
}

/// The key that a setting has now.
pub(super) fn current(key: &str) -> &str {
    KEYS.iter().find(|(earlier, _)| *earlier == key).map_or(key, |(_, current)| current)
}

/// Puts earlier keys first, so that the new key wins where one source sets both.
pub fn put_earlier_first<T>(settings: &mut [T], key: impl Fn(&T) -> &str) {
    settings.sort_by_key(|setting| current(key(setting)) == key(setting));
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use toml::{Table, Value};

    use super::*;
    use crate::{Sources, merged};

    fn value<'a>(table: &'a Table, key: &str) -> &'a Value {
        let (section, name) = key.split_once('.').unwrap();
        &table[section][name]
    }

    /// A file that sets these keys, in this order.
    fn file(settings: &[(&str, &str)]) -> tempfile::NamedTempFile {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        for (key, value) in settings {
            writeln!(file, "{key} = {value}").unwrap();
        }
        file
    }

    fn variable(key: &str) -> String {
        format!("SKEP_{}", key.replace('.', "_").to_uppercase())
    }

    #[test]
    fn every_earlier_key_sets_the_new_one_in_a_file_a_variable_and_a_flag() {
        for (earlier, key) in KEYS {
            let file = file(&[(earlier, "7")]);
            let seven = || "7".to_owned();
            for sources in [
                Sources { file: Some(file.path()), ..Sources::default() },
                Sources { environment: vec![(variable(earlier), seven())], ..Sources::default() },
                Sources { flags: vec![(earlier.to_owned(), seven())], ..Sources::default() },
            ] {
                let table = merged(&sources).unwrap();
                assert_eq!(value(&table, key).to_string().trim_matches('"'), "7", "{sources:?}");
                let (section, name) = earlier.split_once('.').unwrap();
                assert!(table[section].get(name).is_none(), "{earlier} is in the result");
            }
        }
    }

    #[test]
    fn the_new_key_wins_over_the_earlier_one_of_the_same_source() {
        for (earlier, key) in KEYS {
            let both = [(key, "8"), (earlier, "7")];
            let file = file(&both);
            let environment = both.map(|(key, value)| (variable(key), value.to_owned())).into();
            for sources in [
                Sources { file: Some(file.path()), ..Sources::default() },
                Sources { environment, ..Sources::default() },
            ] {
                let table = merged(&sources).unwrap();
                assert_eq!(value(&table, key).to_string().trim_matches('"'), "8", "{sources:?}");
            }
        }
    }

    #[test]
    fn an_error_names_the_key_that_was_written() {
        let flags = vec![("http.drain_s".to_owned(), "soon".to_owned())];
        let error = merged(&Sources { flags, ..Sources::default() }).unwrap_err();
        assert_eq!(error.to_string(), "--set: http.drain_s must be a whole number");
    }
}
