//! Tests that the declarations leave nothing out, and that the manual shows them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use protocol::jobs::JobType;
use web::collections::{Erase, Export};

use super::all;

mod example;

#[test]
fn every_type_of_job_has_a_workload() {
    let workloads = all().workloads();
    for (name, kind) in JobType::NAMES {
        assert!(workloads.of(*kind).is_some(), "{name}");
    }
}

/// The number of types below a folder that are stored as records, apart from those of tests.
fn collections_in(folder: &Path) -> usize {
    let entries = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let count = |path: std::path::PathBuf| match path.file_name().unwrap().to_str().unwrap() {
        "tests" | "tests.rs" | "node_modules" => 0,
        name if name.ends_with(".rs") => {
            let text = std::fs::read_to_string(path).unwrap();
            // Schedules and watches share two generic types.
            text.matches("impl Collection for ").count()
                + 2 * text.matches("impl<R: Routine> Collection for ").count()
        }
        _ if path.is_dir() => collections_in(&path),
        _ => 0,
    };
    entries.map(count).sum()
}

#[test]
fn every_collection_is_declared_once_and_personal_data_has_a_way_to_be_erased() {
    let features = all();
    let declared = &features.collections().declared;
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let written = ["protocol", "actors", "node"].map(|it| collections_in(&root.join(it)));
    let names: BTreeSet<_> = declared.iter().map(|it| it.name).collect();
    assert_eq!([names.len(), declared.len()], [written.iter().sum::<usize>(); 2]);
    for it in declared {
        assert!(!it.is_personal || !matches!(it.erase, Erase::NoPersonalData), "{}", it.name);
        assert!(!matches!(&it.export, Export::With(kind) if kind.name != it.name), "{}", it.name);
    }
}

#[test]
fn the_manual_says_how_each_collection_is_exported_and_erased() {
    let mut rows = BTreeMap::<_, BTreeSet<_>>::new();
    for it in &all().collections().declared {
        let export = match it.export {
            Export::With(_) => "yes",
            Export::AsHistory => "as history",
            Export::Derived => "made again",
            Export::Never => "no",
        };
        let erase = match it.erase {
            Erase::With(_) => "by a sweep",
            Erase::WithDocument => "with its document",
            Erase::WithUser => "with its user",
            Erase::Kept => "by the tenant",
            Erase::NoPersonalData => "no personal data",
        };
        rows.entry((erase, export)).or_default().insert(format!("`{}`", it.name));
    }
    let row = |((erase, export), names)| {
        format!("| {erase} | {export} | {} |\n", Vec::from_iter(names).join(", "))
    };
    let table: String = rows.into_iter().map(row).collect();
    assert!(include_str!("../../docs/records.md").contains(&table), "the table is now:\n{table}");
}

#[test]
fn the_example_of_a_feature_is_that_for_contributors_and_has_its_operation() {
    let (_, code) = include_str!("tests/example.rs").split_once("\n\n#[derive").unwrap();
    assert!(include_str!("../../../CONTRIBUTING.md").contains(code));
    let features = all().merge(example::declaration());
    assert!(features.operations().split().1.paths.paths.contains_key("/v1/notes/{id}"));
}
