//! The hints for errors of the client: the next thing to try, where possible as a line that can be pasted.

use std::path::Path;

use client::{ClientError, Outcome, Problem};

use crate::shell::CommandLine;

/// The file of `skep dev` in its default directory.
const DEV_FILE: &str = ".skep/dev.json";
/// The file of `skep init --out`, as the manual names it.
const OPERATOR_FILE: &str = "admin.key";
const GIVE_A_KEY: &str = "give a key with SKEP_KEY or --key-file";
/// The name of a scope follows.
const MAKE_A_KEY: &str =
    "the first key of the tenant makes a key that has it:\nskep key create NAME --scope ";

pub(super) fn of(error: &ClientError) -> Option<String> {
    match error {
        ClientError::Transport { .. } => Some(of_transport(&error.to_string()).to_owned()),
        ClientError::Problem(problem) => of_problem(problem),
        ClientError::Setup(why) if why.contains("is not trusted") => {
            Some("name the authority of its certificate with --ca or SKEP_CA".to_owned())
        }
        ClientError::Decode { .. } | ClientError::TooLarge { .. } | ClientError::Setup(_) => None,
    }
}

/// The hint for a command without any key.
pub fn without_key() -> String {
    if !Path::new(DEV_FILE).is_file() {
        return GIVE_A_KEY.to_owned();
    }
    let line = CommandLine::of_process().using_key_file(DEV_FILE).same();
    format!("{GIVE_A_KEY}:\n{line}")
}

/// A hint as it applies to a user, whose rights come from a role and not from a key.
pub fn for_user(hint: String) -> String {
    let Some(scope) = hint.strip_prefix(MAKE_A_KEY) else { return hint };
    let grant =
        if scope.starts_with("documents:") { ", or a grant on a single document" } else { "" };
    format!("an admin of the tenant can give you a role with the scope {scope}{grant}")
}

/// The scope for whose lack a request is refused.
pub fn missing_scope(problem: &Problem) -> Option<&str> {
    let (_, scope) = problem.detail.split_once("lacks the scope ")?;
    // Of two scopes, the narrower one comes last.
    scope.rsplit(' ').next().filter(|_| problem.code == "scope_missing")
}

/// The role on a document for whose lack a request is refused.
pub fn missing_role(problem: &Problem) -> Option<&str> {
    let role =
        problem.detail.strip_prefix("the role ")?.strip_suffix(" on the document is missing");
    role.filter(|_| problem.code == "scope_missing")
}

fn of_transport(message: &str) -> &'static str {
    if message.contains("received corrupt message") {
        return "write http:// instead of https:// in --node";
    }
    if message.contains("invalid HTTP version") {
        return "--node takes the port for clients, 7700 by default, and not the peer port";
    }
    if message.contains("received fatal alert") {
        return "name a client certificate with --client-cert";
    }
    "is a node running there? start one with `skep dev`, or name another with --node"
}

fn of_problem(problem: &Problem) -> Option<String> {
    if problem.code == "scope_missing" {
        return of_missing_permission(problem);
    }
    let hint = if problem.status == 401 {
        GIVE_A_KEY
    } else if problem.code == "trial_expired" {
        "choose a plan to go on:\nskep account plans"
    } else if problem.code == "tenant_suspended" {
        "pay the overdue invoices, or ask the operator if there are none:\nskep account show"
    } else if problem.detail.to_lowercase().contains("x-tenant-id") {
        "an operator's key acts for a tenant: name it with --tenant"
    } else if (problem.status == 504 || problem.code == "no_leader")
        && problem.outcome == Outcome::Unknown
    {
        "the change may have been made or not: check it, and repeat the command if needed"
    } else {
        return None;
    };
    Some(hint.to_owned())
}

fn of_missing_permission(problem: &Problem) -> Option<String> {
    if let Some(role) = missing_role(problem) {
        let line = format!("skep documents share ID USER {role}");
        return Some(format!("an owner of the document or an admin can give it:\n{line}"));
    }
    if let Some((_, right)) = problem.detail.split_once("lacks the right ") {
        let line = format!("skep operator-key create NAME --right {right}");
        return Some(format!("an operator key with all rights makes a key that has it:\n{line}"));
    }
    let scope = missing_scope(problem)?;
    if scope != "operator" {
        return Some(format!("{MAKE_A_KEY}{scope}"));
    }
    let (origin, file) = if Path::new(DEV_FILE).is_file() {
        ("of `skep dev`", DEV_FILE)
    } else {
        ("from `skep init --out`, or the dev.json of `skep dev`", OPERATOR_FILE)
    };
    let line = CommandLine::of_process().using_key_file(file).same();
    Some(format!("this command needs the operator key {origin}:\n{line}"))
}
