//! Checks rules of the source tree that neither Cargo nor the compiler enforces: which crate may use which library,
//! where files are, and how long they may be. Invariant: no test here starts a process or opens a socket.

use std::collections::BTreeSet;
use std::fs;

use tests::tree::{read, root, sources};
use toml::{Table, Value};

mod docs;
mod guides;
mod imports;
mod layers;

/// Folders of all crates.
const CRATES: [&str; 46] = [
    "protocol",
    "protocol/api",
    "protocol/boxed",
    "protocol/client",
    "protocol/encryption",
    "raft",
    "raft/histograms",
    "raft/state",
    "actors",
    "actors/backup",
    "actors/base",
    "actors/blobs",
    "actors/fetch",
    "actors/formats",
    "actors/inference",
    "actors/renderer",
    "actors/search",
    "actors/structure",
    "node",
    "node/config",
    "node/launch",
    "node/cli",
    "node/terminal",
    "node/telemetry",
    "node/web",
    "node/server",
    "node/features/accounts",
    "node/features/analyses",
    "node/features/analytics",
    "node/features/billing",
    "node/features/cluster",
    "node/features/documents",
    "node/features/feed",
    "node/features/jobs",
    "node/features/pages",
    "node/features/people",
    "node/features/pipelines",
    "node/features/regions",
    "node/features/protection",
    "node/compat",
    "tests",
    "tests/skip",
    "tests/tier",
    "chaos",
    "benches",
    "benches/files",
];

/// Libraries that only one crate or file may name in its source.
const NAMED_ONCE: [(&str, &str); 8] = [
    ("bincode", "protocol/src/codec/v1.rs"),
    ("openraft", "raft/src/"),
    ("ractor", "actors/"),
    ("ractor_cluster", "actors/"),
    ("object_store", "actors/"),
    ("ort", "actors/inference/"),
    ("rten", "actors/inference/"),
    ("sled", "actors/src/cache/disk.rs"),
];

/// Libraries with an exact version: their minor releases change behaviour or bytes, so an upgrade is a decision.
const PINNED: [&str; 8] =
    ["bincode", "openraft", "ort", "ractor", "ractor_cluster", "rten", "rten-tensor", "sled"];

/// Files and folders at the top of the tree. Settings of tools are dotfiles.
const TOP: [&str; 15] = [
    "CONTRIBUTING.md",
    "Cargo.lock",
    "Cargo.toml",
    "LICENSE-APACHE",
    "LICENSE-MIT",
    "README.md",
    "SECURITY.md",
    "actors",
    "benches",
    "chaos",
    "deploy",
    "node",
    "protocol",
    "raft",
    "tests",
];

const LINES_MAX: usize = 500;
/// Files that may be longer than the limit, each with the reason.
const LONG: [(&str, &str); 0] = [];

#[test]
fn a_library_is_named_in_one_place() {
    let mut reached = Vec::new();
    for (path, text) in sources() {
        for (library, home) in NAMED_ONCE {
            if !path.starts_with(home) && names(&text, library) {
                reached.push(format!("{path} names {library}, which stays in {home}"));
            }
        }
    }
    none(&reached);
}

#[test]
fn the_generics_of_openraft_have_one_file() {
    let declares = |text: &str| {
        let macro_call = ["declare_raft", "_types!"].concat();
        text.contains(&macro_call) || text.contains(&["RaftType", "Config for"].concat())
    };
    let files: Vec<String> =
        sources().into_iter().filter(|(_, text)| declares(text)).map(|(path, _)| path).collect();
    assert_eq!(files, ["raft/src/types.rs"]);
}

#[test]
fn libraries_that_change_in_minor_releases_are_pinned_exactly() {
    let root = manifest("");
    let mut loose = Vec::new();
    for library in PINNED {
        match requirement(&root["workspace"]["dependencies"][library]) {
            Some(version) if version.starts_with('=') => {}
            version => loose.push(format!("{library} is {version:?}, not pinned with =")),
        }
    }
    // With its default features, ort downloads a library during the build.
    let ort = &root["workspace"]["dependencies"]["ort"];
    if ort.get("default-features").and_then(Value::as_bool) != Some(false) {
        loose.push("ort has its default features".to_owned());
    }
    for name in CRATES {
        for (library, value) in all_dependencies(&manifest(name)) {
            if PINNED.contains(&library.as_str()) && !is_inherited(&value) {
                loose.push(format!("{name} has a version of {library} of its own"));
            }
        }
    }
    none(&loose);
}

#[test]
fn every_crate_has_the_lints_of_the_workspace() {
    let lax = CRATES.into_iter().filter(|name| {
        let manifest = manifest(name);
        let inherits = manifest.get("lints").and_then(|lints| lints.get("workspace"));
        inherits.and_then(Value::as_bool) != Some(true)
    });
    none(&lax.map(|name| format!("{name} lacks [lints] workspace = true")).collect::<Vec<_>>());
}

#[test]
fn every_crate_is_known_here_and_is_tested_by_default() {
    let root = manifest("");
    let listed = |list: &str| -> BTreeSet<&str> {
        root["workspace"][list].as_array().unwrap().iter().filter_map(Value::as_str).collect()
    };
    let mut members = listed("members");
    assert_eq!(members, CRATES.into_iter().collect());
    members.retain(|name| !name.starts_with("benches") && *name != "chaos");
    assert_eq!(listed("default-members"), members);
}

#[test]
fn every_integration_test_names_its_tier() {
    // Its harness does not see these attributes, so such a test would never run.
    let is_unseen = |line: &str| ["#[test]", "#[tokio::test"].iter().any(|it| line.contains(it));
    let mut unseen = sources();
    unseen.retain(|(path, text)| path.starts_with("tests/it/") && text.lines().any(is_unseen));
    none(&Vec::from_iter(unseen.iter().map(|(path, _)| format!("{path} needs #[tier::…]"))));
}

#[test]
fn the_top_level_is_fixed() {
    let mut unexpected = Vec::new();
    for entry in fs::read_dir(root()).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        let left_by_builds = name == "target";
        let known = TOP.contains(&name.as_str()) || left_by_builds;
        if !known && !name.starts_with('.') {
            unexpected.push(format!("{name} does not belong at the top level"));
        }
    }
    none(&unexpected);
}

#[test]
fn module_files_are_called_by_their_name() {
    let nameless = sources().into_iter().filter(|(path, _)| path.ends_with("/mod.rs"));
    none(&nameless.map(|(path, _)| format!("{path} is a mod.rs")).collect::<Vec<_>>());
}

#[test]
fn files_are_short_or_say_why() {
    let mut wrong = Vec::new();
    for (path, text) in sources() {
        let lines = text.lines().count();
        let excused = LONG.iter().find(|(long, _)| *long == path);
        match excused {
            None if lines > LINES_MAX => {
                wrong.push(format!("{path} has {lines} lines, more than {LINES_MAX}"));
            }
            Some((_, why)) if lines <= LINES_MAX => {
                wrong.push(format!("{path} needs no excuse any more ({why})"));
            }
            None | Some(_) => {}
        }
    }
    none(&wrong);
}

#[test]
fn every_allowance_has_a_reason() {
    let mut silent = Vec::new();
    for (path, text) in sources() {
        for (at, attribute) in allowances(&text) {
            if !attribute.contains("reason") {
                let line = text[..at].lines().count();
                silent.push(format!("{path}:{line}: {attribute} without a reason"));
            }
        }
    }
    none(&silent);
}

/// Of two schemas with one name, the API document has only one, and both routes would refer to it.
#[test]
fn schemas_of_the_api_document_have_names_of_their_own() {
    let (mut known, mut twice) = (BTreeSet::new(), Vec::new());
    for (file, text) in sources() {
        let derived = text.split("ToSchema)]\n").skip(1).filter_map(|item| {
            let head = item.split(" {").next()?;
            let named = ["schema(as = ", "struct ", "enum "].into_iter();
            named.filter_map(|before| head.split_once(before)).map(|(_, name)| name).next()
        });
        let requests = text.split("request_schemas!(").skip(1);
        let requests = requests.filter_map(|item| item.split_once(" = \"")).map(|(_, name)| name);
        let parts = text.split(".named(\"").skip(1);
        for name in derived.chain(requests).chain(parts) {
            let name =
                name.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default();
            if !known.insert(name.to_owned()) {
                twice.push(format!("{file}: {name}"));
            }
        }
    }
    assert!(known.len() > 60, "{known:?}");
    none(&twice);
}

#[test]
fn identifiers_are_found_outside_of_comments_and_strings() {
    let code = r##"let a = "no \" no"; // no
        b('"', '\'', r#"no " no"#, br"no\"); c::<'d>(e_1)"##;
    assert_eq!(identifiers(code), ["let", "a", "b", "c", "d", "e_1"]);
}

/// Fails with all violations at once.
fn none(wrong: &[String]) {
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

/// The manifest of a crate, or of the workspace if `name` is empty.
fn manifest(name: &str) -> Table {
    let path = root().join(name).join("Cargo.toml");
    read(&path).parse().expect("a manifest is TOML")
}

fn dependencies(manifest: &Table) -> BTreeSet<String> {
    all_dependencies(manifest).into_iter().map(|(name, _)| name).collect()
}

/// Dependencies of every kind and target, by package name.
fn all_dependencies(manifest: &Table) -> Vec<(String, Value)> {
    let mut tables: Vec<&Table> = vec![manifest];
    if let Some(Value::Table(targets)) = manifest.get("target") {
        tables.extend(targets.values().filter_map(Value::as_table));
    }
    let mut found = Vec::new();
    for table in tables {
        for kind in ["dependencies", "dev-dependencies", "build-dependencies"] {
            let Some(Value::Table(named)) = table.get(kind) else { continue };
            for (name, value) in named {
                let package = value.get("package").and_then(Value::as_str).unwrap_or(name);
                found.push((package.to_owned(), value.clone()));
            }
        }
    }
    found
}

fn requirement(dependency: &Value) -> Option<&str> {
    dependency.as_str().or_else(|| dependency.get("version")?.as_str())
}

fn is_inherited(dependency: &Value) -> bool {
    dependency.get("workspace").and_then(Value::as_bool) == Some(true)
}

/// Whether code uses the library: `library::` outside of comments and strings, and not as the end of a longer name or
/// path.
fn names(text: &str, library: &str) -> bool {
    let path = format!("{library}::");
    let mut code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    code.any(|line| {
        line.match_indices(&path).any(|(at, _)| {
            let before = &line[..at];
            let in_string = before.matches('"').count() % 2 == 1;
            let goes_on =
                before.ends_with(|last: char| last.is_alphanumeric() || "_:".contains(last));
            !in_string && !goes_on
        })
    })
}

/// All identifiers and keywords of Rust code, without comments and strings.
fn identifiers(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let is_part = |next: char| next.is_alphanumeric() || next == '_';
        let length = if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if let Some(length) = literal(rest) {
            length
        } else if is_part(first) {
            let length = rest.find(|next| !is_part(next)).unwrap_or(rest.len());
            found.push(&rest[..length]);
            length
        } else {
            first.len_utf8()
        };
        rest = &rest[length..];
    }
    found
}

/// Length of the string or character with which the code begins, if it begins with one.
fn literal(code: &str) -> Option<usize> {
    let plain = code.strip_prefix('b').unwrap_or(code);
    let prefix = code.len() - plain.len();
    if let Some(raw) = plain.strip_prefix('r') {
        let content = raw.trim_start_matches('#');
        let end = format!("\"{}", "#".repeat(raw.len() - content.len()));
        let start = code.len() - content.strip_prefix('"')?.len();
        return code[start..].find(&end).map(|at| start + at + end.len());
    }
    let quote = plain.chars().next().filter(|first| ['"', '\''].contains(first))?;
    let mut escaped = false;
    for (at, next) in plain.char_indices().skip(1) {
        // A lifetime has no closing quote after its first character.
        if quote == '\'' && at > 1 && next != quote && !plain[1..].starts_with('\\') {
            return None;
        }
        if next == quote && !escaped {
            return Some(prefix + at + 1);
        }
        escaped = next == '\\' && !escaped;
    }
    None
}

/// The attributes that silence a lint, with their line numbers.
fn allowances(text: &str) -> Vec<(usize, &str)> {
    let mut found = Vec::new();
    for (at, _) in text.match_indices('#') {
        let rest = &text[at..];
        let inner = rest.trim_start_matches(['#', '!', '[']);
        let silences = inner.starts_with("allow(") || inner.starts_with("expect(");
        let opens = rest.starts_with("#[") || rest.starts_with("#![");
        if let Some(end) = rest.find(")]").filter(|_| silences && opens) {
            found.push((at, &rest[..end + 2]));
        }
    }
    found
}
