//! Checks the manual: the files, settings, metrics and functions that it names exist, and its links work. Invariant: no
//! test here starts a process or opens a socket.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use protocol::versions::{self, ProtocolRange};
use tests::tree::{read, root, sources};
use toml::{Table, Value};

use crate::none;

/// Pages outside of `node/docs`.
const OTHER_PAGES: [&str; 6] = [
    "CONTRIBUTING.md",
    "README.md",
    "SECURITY.md",
    "deploy/models/README.md",
    "protocol/sdk/python/README.md",
    "protocol/sdk/typescript/README.md",
];
/// First folders of paths from the root.
const FOLDERS: [&str; 8] =
    ["actors/", "benches/", "chaos/", "deploy/", "node/", "protocol/", "raft/", "tests/"];
/// File extensions. They distinguish file names, such as `node.json`, from settings.
const FILE_ENDINGS: [&str; 8] = ["csv", "json", "key", "log", "md", "ndjson", "rs", "toml"];
/// Heading of a page's last section, which lists replaced names.
const EARLIER_NAMES: &str = "\n## Earlier names";

#[test]
fn paths_in_the_manual_exist() {
    let sources = sources();
    let exists = |path: &String| {
        if FOLDERS.iter().any(|folder| path.starts_with(folder)) {
            return root().join(path).exists();
        }
        // Pages may shorten a path to `jobs.rs` or `src/jobs.rs` if the crate is clear.
        let end = format!("/{path}");
        !path.ends_with(".rs") || sources.iter().any(|(source, _)| source.ends_with(&end))
    };
    check("file", |word| expanded(word).iter().all(exists));
}

#[test]
fn settings_in_the_manual_exist() {
    let settings = settings();
    let is_section = |word: &str| settings.keys().any(|key| key.starts_with(&format!("{word}.")));
    check("setting", |word| match word.split_once('.') {
        Some((section, key)) if is_section(section) => {
            let is_event = protocol::webhooks::EVENTS.contains(&word);
            FILE_ENDINGS.contains(&key)
                || settings.contains_key(word)
                || is_section(word)
                || is_event
        }
        Some(_) | None => true,
    });
    let code = code();
    check("variable", |word| {
        let Some(name) = word.strip_prefix("SKEP_") else { return true };
        let name = name.to_lowercase();
        let is_setting = settings.keys().any(|key| key.replace('.', "_") == name);
        is_setting || code.contains(&format!("\"{word}\""))
    });
}

/// Every setting with its default.
fn settings() -> BTreeMap<String, Value> {
    let defaults = read(&root().join("node/config.default.toml"));
    let defaults: Table = defaults.parse().unwrap_or_else(|error| panic!("{error}"));
    let mut tables = vec![(String::new(), defaults)];
    let mut settings = BTreeMap::new();
    while let Some((prefix, table)) = tables.pop() {
        for (name, value) in table {
            if let Value::Table(table) = value {
                tables.push((format!("{prefix}{name}."), table));
            } else {
                settings.insert(format!("{prefix}{name}"), value);
            }
        }
    }
    settings
}

#[test]
fn the_table_of_settings_has_each_with_its_default() {
    let settings = settings();
    let rows = rows("configuration.md");
    let cell_of = |key: &str| {
        let row = rows.iter().find(|row| row.len() == 3 && quoted(&row[0]) == Some(key));
        row.map(|row| row[1].clone())
    };
    let mut wrong = Vec::new();
    for (key, value) in &settings {
        let cell = cell_of(key);
        // A number may be followed by a colon and an explanation. A description replaces an empty default.
        let is_right = cell.as_deref().is_some_and(|cell| match value {
            Value::String(text) => text.is_empty() || quoted(cell) == Some(text.as_str()),
            Value::Integer(_)
            | Value::Boolean(_)
            | Value::Float(_)
            | Value::Datetime(_)
            | Value::Array(_)
            | Value::Table(_) => {
                let number = cell.split(':').next().unwrap_or_default();
                quoted(number).unwrap_or(number) == value.to_string()
            }
        });
        if !is_right {
            wrong.push(format!("{key} is {value}, and configuration.md has {cell:?}"));
        }
    }
    none(&wrong);
}

#[test]
fn the_page_of_versions_has_the_numbers_of_the_code() {
    let formats = [
        ("LOG_SEGMENT", versions::LOG_SEGMENT),
        ("FRAME", versions::FRAME.into()),
        ("CHECKPOINT", versions::CHECKPOINT),
        ("NODE_FILE", versions::NODE_FILE),
        ("BLOB_STORE", versions::BLOB_STORE),
        ("CACHE", versions::CACHE),
        ("ENVELOPE", versions::ENVELOPE.into()),
        ("CURSOR", versions::CURSOR.into()),
    ];
    let rows = rows("versions.md");
    let mut wrong = Vec::new();
    for (constant, number) in formats {
        let row = rows.iter().find(|row| row.len() == 4 && quoted(&row[1]) == Some(constant));
        let documented = row.and_then(|row| row[2].split(',').next());
        if documented != Some(number.to_string().as_str()) {
            wrong.push(format!("{constant} is {number}, and versions.md has {documented:?}"));
        }
    }
    none(&wrong);
    let listed = rows.iter().filter(|row| row.len() == 2 && row[0].parse::<u16>().is_ok());
    assert_eq!(listed.count(), usize::from(ProtocolRange::SUPPORTED.max), "protocol versions");
}

#[test]
fn metrics_in_the_manual_exist() {
    let code = code();
    check("metric", |word| {
        // Labels follow in braces.
        let name = word.split('{').next().and_then(|name| name.strip_prefix("skep_"));
        let is_name = |name: &&str| name.chars().all(|c| c.is_ascii_lowercase() || c == '_');
        name.filter(is_name).is_none_or(|name| code.contains(&format!("\"{name}\"")))
    });
}

#[test]
fn functions_and_types_in_the_manual_exist() {
    let code = code();
    check("item", |word| {
        let Some((_, item)) = word.rsplit_once("::") else { return true };
        if item.starts_with(char::is_uppercase) {
            return code.contains(item);
        }
        ["(", "<"].iter().any(|end| code.contains(&format!("fn {item}{end}")))
    });
}

#[test]
fn links_in_the_manual_lead_to_pages_and_headings() {
    let mut broken = Vec::new();
    for (page, text) in pages() {
        let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for target in targets.filter(|target| !target.contains("://")) {
            let (path, heading) = target.split_once('#').unwrap_or((target, ""));
            let folder = page.rsplit_once('/').map_or("", |(folder, _)| folder);
            let file =
                if path.is_empty() { root().join(&page) } else { root().join(folder).join(path) };
            let leads = file.exists()
                && (heading.is_empty() || anchors(&read(&file)).any(|anchor| anchor == heading));
            if !leads {
                broken.push(format!("{page} links to {target}, which is not there"));
            }
        }
    }
    none(&broken);
}

/// mdBook leaves out a page that the summary lacks, without a warning.
#[test]
fn the_summary_and_the_index_have_every_page() {
    let lists = ["SUMMARY.md", "README.md"];
    let pages = pages_below(&root().join("node/docs"));
    let mut missing = Vec::new();
    for list in lists {
        let text = read(&root().join("node/docs").join(list));
        for page in pages.iter().filter(|page| !lists.contains(&page.as_str())) {
            if !text.contains(&format!("]({page})")) {
                missing.push(format!("node/docs/{list} has no link to {page}"));
            }
        }
    }
    none(&missing);
}

/// Pages in the manual's folder and in its direct subfolders. Deeper files are the samples of guides.
fn pages_below(manual: &Path) -> Vec<String> {
    let mut paths = names_in(manual);
    for folder in names_in(manual).iter().filter(|name| manual.join(name).is_dir()) {
        let names = names_in(&manual.join(folder));
        paths.extend(names.iter().map(|name| format!("{folder}/{name}")));
    }
    paths.retain(|path| path.ends_with(".md"));
    paths
}

fn names_in(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).expect("a folder of the manual");
    let names = entries.map(|entry| entry.expect("its entries can be read").file_name());
    names.map(|name| name.into_string().expect("names are ASCII")).collect()
}

/// Checks every word of every page, and reports all that do not exist.
fn check(kind: &str, exists: impl Fn(&str) -> bool) {
    let mut missing = Vec::new();
    for (page, text) in pages() {
        let text = text.split(EARLIER_NAMES).next().unwrap_or_default();
        let gone = words(text).filter(|word| !exists(word));
        missing
            .extend(gone.map(|word| format!("{page} names the {kind} {word}, which is not there")));
    }
    missing.sort();
    missing.dedup();
    none(&missing);
}

/// All words of a text that may be a path or a name.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let parts = text.split(|c: char| !c.is_ascii_alphanumeric() && !"_-./:{},".contains(c));
    parts.map(|part| part.trim_matches(['.', ',', ':', '-'])).filter(|part| !part.is_empty())
}

/// Expands braces: `a/{b,c}.rs` becomes `a/b.rs` and `a/c.rs`.
fn expanded(word: &str) -> Vec<String> {
    let braces = word.split_once('{').and_then(|(head, rest)| Some((head, rest.split_once('}')?)));
    match braces {
        Some((head, (list, tail))) => {
            list.split(',').map(|part| format!("{head}{part}{tail}")).collect()
        }
        None => vec![word.to_owned()],
    }
}

/// Anchors of the headings of a page, as GitHub generates them.
fn anchors(text: &str) -> impl Iterator<Item = String> {
    let headings = text.lines().filter(|line| line.starts_with('#'));
    headings.map(|heading| {
        let heading = heading.trim_start_matches('#').trim().to_lowercase();
        let kept = heading.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect()
    })
}

/// Table cells of a page for operators, by row.
fn rows(page: &str) -> Vec<Vec<String>> {
    let text = read(&root().join("node/docs/operate").join(page));
    let row = |line: &str| {
        let cells = line.strip_prefix('|')?.strip_suffix('|')?;
        Some(cells.split('|').map(|cell| cell.trim().to_owned()).collect())
    };
    text.lines().filter_map(row).collect()
}

/// The text between backticks, if the cell has no other text.
fn quoted(cell: &str) -> Option<&str> {
    cell.strip_prefix('`')?.strip_suffix('`')
}

/// Every page, as its path from the root and its text.
fn pages() -> Vec<(String, String)> {
    let mut paths: Vec<String> = OTHER_PAGES.into_iter().map(str::to_owned).collect();
    let manual = pages_below(&root().join("node/docs"));
    paths.extend(manual.iter().map(|page| format!("node/docs/{page}")));
    paths.into_iter().map(|path| (path.clone(), read(&root().join(path)))).collect()
}

/// The text of all Rust files except this one.
fn code() -> String {
    let sources = sources().into_iter().filter(|(path, _)| path != "tests/house/docs.rs");
    sources.map(|(_, text)| text).collect()
}
