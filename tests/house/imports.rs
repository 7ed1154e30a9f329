//! Checks that the top-level modules of a crate do not import each other in a cycle. A module in a cycle can be
//! understood, tested and moved only together with all others.

use std::collections::{BTreeMap, BTreeSet};

use super::{CRATES, identifiers, sources};

/// Cycles that are left, as the crate and the modules in alphabetical order. Do not add to them.
const CYCLES: [(&str, &str); 6] = [
    ("benches", "cpu_partition steal_time"),
    ("chaos", "audit checks scenarios workloads"),
    ("protocol", "audit command events idempotency nodes peer"),
    ("protocol", "jobs limits models"),
    ("raft", "apply checkpoint leader_contact log network types"),
    ("raft", "backup group members node proposer"),
];

/// For each module, the modules that it imports.
type Imports<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

#[test]
fn modules_do_not_import_each_other_in_a_cycle() {
    let sources = sources();
    let mut found = Vec::new();
    for name in CRATES {
        let files = sources.iter().filter_map(|(path, text)| {
            let path = path.strip_prefix(name)?.strip_prefix("/src/")?;
            Some((path.strip_suffix(".rs")?, text.as_str()))
        });
        for modules in cycles(&imports(files.collect())) {
            found.push((name, modules.join(" ")));
        }
    }
    found.sort();
    let found: Vec<_> = found.iter().map(|(name, modules)| (*name, modules.as_str())).collect();
    assert_eq!(found, CYCLES);
}

#[test]
fn cycles_are_found_in_all_forms_of_imports() {
    let check = |root: &str, a: &str, expected: &[&[&str]]| {
        let c = "use crate::a;\n#[cfg(test)]\nmod tests {\n    use crate::b;\n}";
        let files = [("lib", root), ("a", a), ("b/part", "use crate::c::D;"), ("c", c)];
        assert_eq!(cycles(&imports(files.into())), expected, "{a}");
    };
    check("", "use crate::{d::{b, E}, c};", &[&["a", "c"]]);
    check("", "use crate::{\n    d::E,\n    b::F,\n};", &[&["a", "b", "c"]]);
    check("", "fn f() {\n    crate::b::f();\n}", &[&["a", "b", "c"]]);
    check("mod b;\npub use b::{F, G};", "use crate::G;", &[&["a", "b", "c"]]);
    check("", "// use crate::b;\nuse other::b;", &[]);
}

/// Reads the imports between the top-level modules of a crate. Files are given by their path in `src`, without `.rs`.
fn imports<'a>(files: Vec<(&'a str, &'a str)>) -> Imports<'a> {
    let top = |path: &'a str| path.split('/').next().unwrap_or(path);
    let is_root = |path: &str| ["lib", "main"].contains(&path);
    let modules: BTreeSet<&str> =
        files.iter().map(|(path, _)| top(path)).filter(|path| !is_root(path)).collect();
    let mut exported = BTreeMap::new();
    for (_, root) in files.iter().filter(|(path, _)| is_root(path)) {
        for statement in root.split(';') {
            let Some((_, path)) = statement.rsplit_once("pub use ") else { continue };
            let Some((module, names)) = path.split_once("::") else { continue };
            exported.extend(identifiers(names).into_iter().map(|name| (name, module)));
        }
    }
    let mut imports = Imports::new();
    for (path, text) in files {
        if is_root(path) || path.split('/').any(|part| part == "tests") {
            continue;
        }
        let module = top(path);
        let named = imported(text).into_iter();
        let named = named.map(|name| exported.get(name).copied().unwrap_or(name));
        let others = named.filter(|name| *name != module && modules.contains(name));
        imports.entry(module).or_default().extend(others);
    }
    imports
}

/// Names that follow `crate::` in the code of a file, such as `a` and `b` in `use crate::{a::C, b};`. Its tests may
/// import every module.
fn imported(text: &str) -> Vec<&str> {
    let code = text.split("mod tests {").next().unwrap_or(text);
    let mut names = Vec::new();
    for (at, path) in code.match_indices("crate::") {
        let line = code[..at].rsplit('\n').next().unwrap_or_default();
        if line.trim_start().starts_with("//") {
            continue;
        }
        let rest = &code[at + path.len()..];
        let Some(list) = rest.strip_prefix('{') else {
            names.extend(first_name(rest));
            continue;
        };
        let mut depth = 0;
        let items = list.split(';').next().unwrap_or(list).split(|next| {
            match next {
                '{' => depth += 1,
                '}' => depth -= 1,
                _ => {}
            }
            next == ',' && depth == 0
        });
        names.extend(items.filter_map(first_name));
    }
    names
}

fn first_name(path: &str) -> Option<&str> {
    let is_part = |next: char| next.is_alphanumeric() || next == '_';
    path.trim_start().split(|next| !is_part(next)).next().filter(|name| !name.is_empty())
}

/// Groups of modules that import each other, directly or through others.
fn cycles<'a>(imports: &Imports<'a>) -> Vec<Vec<&'a str>> {
    let reached: Imports<'a> = imports.keys().map(|&from| (from, reached(imports, from))).collect();
    let mut cycles = BTreeSet::new();
    for (module, others) in &reached {
        if others.contains(module) {
            let is_mutual =
                |other: &&&str| reached.get(**other).is_some_and(|back| back.contains(module));
            cycles.insert(others.iter().filter(is_mutual).copied().collect());
        }
    }
    cycles.into_iter().collect()
}

/// All modules that a module imports, directly or through others.
fn reached<'a>(imports: &Imports<'a>, from: &str) -> BTreeSet<&'a str> {
    let mut reached = BTreeSet::new();
    let mut next = vec![from];
    while let Some(module) = next.pop() {
        for &other in imports.get(module).into_iter().flatten() {
            if reached.insert(other) {
                next.push(other);
            }
        }
    }
    reached
}
