//! Checks that the tests follow every page that a reader follows step by step.

use std::fs;

use tests::tree::{root, sources};

use crate::none;

#[test]
fn a_test_runs_every_guide() {
    let mut pages = vec!["docs/tutorial.md".to_owned()];
    for entry in fs::read_dir(root().join("node/docs/guides")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        if name.ends_with(".md") {
            pages.push(format!("docs/guides/{name}"));
        }
    }
    let mut runners = sources();
    runners.retain(|(path, text)| path.starts_with("tests/it/") && text.contains("#[tier::"));
    let mut untested = Vec::new();
    for page in pages {
        // The quote tells a path that the test reads from one in a comment.
        let literal = format!("{page}\"");
        if !runners.iter().any(|(_, text)| text.contains(&literal)) {
            untested.push(format!("no test runs {page}: add one to tests/it/tutorial.rs"));
        }
    }
    none(&untested);
}
