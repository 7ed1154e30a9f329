//! Checks which crate may depend on which, which files know the messages of owners, and how large the crates of the
//! node may be.

use super::{CRATES, dependencies, identifiers, manifest, none, sources};

/// Libraries that a crate must not use, because they belong to the layers above it.
const KEPT_OUT: [(&str, &[&str]); 15] = [
    (
        "protocol",
        &["tokio", "axum", "hyper", "reqwest", "ractor", "openraft", "raft", "actors", "api"],
    ),
    ("protocol/client", &["raft", "actors", "axum", "ractor", "openraft"]),
    (
        "raft",
        &[
            "axum",
            "hyper",
            "ractor",
            "ractor_cluster",
            "object_store",
            "ort",
            "rten",
            "sled",
            "api",
        ],
    ),
    ("raft/state", &["openraft", "tokio", "redb", "axum", "ractor", "raft", "actors", "api"]),
    ("actors", &["axum", "hyper", "openraft", "ort", "rten", "tokenizers"]),
    (
        "actors/inference",
        &["tokio", "axum", "hyper", "ractor", "openraft", "sled", "raft", "actors", "api"],
    ),
    ("node", &["openraft", "ractor", "ractor_cluster", "ort", "rten", "sled", "object_store"]),
    ("protocol/api", &["tokio", "axum", "reqwest", "raft", "actors"]),
    ("node/config", &["clap", "axum", "cli", "terminal", "web", "launch"]),
    ("node/web", &["clap", "cli", "terminal", "launch", "server"]),
    ("node/server", &["clap", "cli", "terminal", "launch"]),
    ("node/compat", &["clap", "cli", "terminal", "launch"]),
    ("node/cli", &["web", "actors", "raft", "axum", "config", "launch"]),
    ("node/terminal", &["cli", "web", "actors", "raft", "axum", "config", "launch"]),
    ("node/launch", &["web", "cli", "terminal", "axum", "clap"]),
];

/// The folder of the feature crates.
const FEATURES: &str = "node/features/";
/// Libraries that no feature may use.
const ABOVE_FEATURES: [&str; 5] = ["compat", "clap", "cli", "terminal", "launch"];
/// Crates that may use features besides the features themselves.
const USE_FEATURES: [&str; 3] = ["benches", "node", "node/compat"];
/// Features, each with the features that it may use. No other feature uses another.
const BUILD_ON: [(&str, &[&str]); 5] = [
    ("node/features/analytics", &["documents"]),
    ("node/features/documents", &["jobs"]),
    ("node/features/pages", &["jobs"]),
    ("node/features/pipelines", &["documents", "jobs", "pages"]),
    ("node/features/protection", &["documents", "jobs", "people"]),
];
/// Paths under `node` that may name the replies of owners as they are sent: the transport and the typed requests.
const NAME_OWNER_RESPONSE: [&str; 4] = [
    "node/web/src/app.rs",
    "node/web/src/app/writes.rs",
    "node/web/src/reads.rs",
    "node/web/src/reads/",
];
/// The crates whose `async` functions other crates await.
const BOXED_IN: [&str; 7] = [
    "actors/src/",
    "actors/backup/",
    "actors/base/",
    "actors/blobs/",
    "actors/fetch/",
    "node/web/src/",
    FEATURES,
];
/// A warm limit check awaits these, and allocates nothing. What they call on a miss is boxed.
const UNBOXED: [&str; 2] = ["pub async fn authenticate(", "pub async fn spend("];

#[test]
fn every_crate_keeps_to_its_job() {
    let features = CRATES.into_iter().filter(|name| name.starts_with(FEATURES));
    let rules = KEPT_OUT.into_iter().chain(features.map(|name| (name, &ABOVE_FEATURES[..])));
    let mut reached = Vec::new();
    for (name, kept_out) in rules {
        let named = dependencies(&manifest(name));
        let past = kept_out.iter().filter(|library| named.contains(**library));
        reached.extend(past.map(|library| format!("{name} keeps {library} out")));
    }
    none(&reached);
}

#[test]
fn features_are_used_only_from_above() {
    let mut reached = Vec::new();
    for name in CRATES.into_iter().filter(|name| !USE_FEATURES.contains(name)) {
        for library in dependencies(&manifest(name)) {
            let is_feature = CRATES.contains(&format!("{FEATURES}{library}").as_str());
            let is_allowed =
                BUILD_ON.iter().any(|(user, used)| *user == name && used.contains(&&*library));
            if is_feature && !is_allowed {
                reached.push(format!("{name} uses the feature {library}"));
            }
        }
    }
    none(&reached);
}

#[test]
fn only_the_transport_and_the_typed_requests_name_the_response_of_an_owner() {
    let mut untyped = Vec::new();
    for (path, text) in sources().into_iter().filter(|(path, _)| path.starts_with("node/")) {
        let is_allowed = NAME_OWNER_RESPONSE.iter().any(|allowed| path.starts_with(allowed));
        if !is_allowed && identifiers(&text).contains(&"OwnerResponse") {
            untyped.push(format!("{path} names OwnerResponse; use a typed request of web"));
        }
    }
    none(&untyped);
}

#[test]
fn only_the_benchmarks_use_the_crate_of_the_binary() {
    let uses_node = |name: &&str| dependencies(&manifest(name)).contains("node");
    assert_eq!(CRATES.into_iter().filter(uses_node).collect::<Vec<_>>(), ["benches"]);
}

#[test]
fn async_functions_for_other_crates_are_compiled_once() {
    let mut unboxed = Vec::new();
    for (path, text) in sources() {
        if !BOXED_IN.iter().any(|folder| path.starts_with(folder)) {
            continue;
        }
        for (at, _) in text.match_indices("pub async fn ") {
            let (before, function) = text.split_at(at);
            let signature = function.split_once('{').map_or(function, |(signature, _)| signature);
            let is_boxed =
                ["#[boxed]", "#[boxed(?Send)]"].iter().any(|it| before.trim_end().ends_with(it));
            let is_exempt = UNBOXED.iter().any(|exempt| signature.starts_with(exempt));
            if !is_boxed && !is_exempt && !is_generic(before, signature) {
                let name = signature.lines().next().unwrap_or_default();
                unboxed.push(format!("{path}: `{name}` needs #[boxed]"));
            }
        }
    }
    none(&unboxed);
}

/// Whether a function has parameters of types, or is in an `impl` with parameters. Such a function should be a thin
/// shell around boxed ones.
fn is_generic(before: &str, signature: &str) -> bool {
    let block = before.rsplit_once("\nimpl").filter(|_| before.ends_with(' '));
    let head = signature.split_once('(').map_or(signature, |(head, _)| head);
    signature.contains("impl ")
        || head.contains(char::is_uppercase)
        || block.is_some_and(|(_, block)| block.starts_with('<'))
}
