//! Keeps log filters working that name modules of the crates `node` and `actors` which are now in other crates.

/// The crates with the modules of `node::http`.
const HTTP_CRATES: [&str; 8] =
    ["web", "accounts", "analyses", "cluster", "documents", "jobs", "pages", "compat"];

/// Modules of `actors` that log and are now in other crates, each with its present target.
const FROM_ACTORS: [(&str, &str); 3] =
    [("backup", "backup"), ("blobs", "blobs"), ("clock", "base::clock")];

/// Adds the present targets to each directive that names an earlier one.
pub(crate) fn with_present_targets(filter: &str) -> String {
    let mut directives = Vec::new();
    for directive in filter.split(',') {
        let end = directive.find(['=', '[']).unwrap_or(directive.len());
        let (target, rest) = directive.split_at(end);
        directives.extend(present(target.trim()).into_iter().map(|target| target + rest));
        directives.push(directive.to_owned());
    }
    directives.join(",")
}

fn present(target: &str) -> Vec<String> {
    if target == "actors" {
        return FROM_ACTORS.map(|(_, now)| now.to_owned()).into();
    }
    if let Some(module) = target.strip_prefix("actors::") {
        let moved = |(earlier, now)| Some(format!("{now}{}", module.strip_prefix(earlier)?));
        return FROM_ACTORS.into_iter().filter_map(moved).collect();
    }
    if ["node", "node::http"].contains(&target) {
        let crates = HTTP_CRATES.into_iter().map(|name| format!("{name}::"));
        return crates.chain(["server".to_owned()]).collect();
    }
    if let Some(module) = target.strip_prefix("node::http::serve") {
        return vec![format!("server{module}")];
    }
    if let Some(module) = target.strip_prefix("node::http::") {
        return HTTP_CRATES.map(|name| format!("{name}::{module}")).into();
    }
    if let Some(module) =
        target.strip_prefix("node::telemetry").or_else(|| target.strip_prefix("web::telemetry"))
    {
        return vec![format!("telemetry{module}")];
    }
    let command = target.strip_prefix("node::cli");
    command.map(|module| format!("node::commands{module}")).into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_without_earlier_targets_stays() {
        let filter = "info,openraft=error,raft::node=debug,node::boot=off";
        assert_eq!(with_present_targets(filter), filter);
    }

    #[test]
    fn an_earlier_target_also_selects_the_module_where_it_is_now() {
        for (earlier, now) in [
            ("node=debug", "documents::=debug"),
            ("node::http", "server"),
            ("actors=debug", "backup=debug"),
            ("actors::blobs::gc=off", "blobs::gc=off"),
            ("node::http::serve::tls=off", "server::tls=off"),
            ("node::http::uploads=trace", "jobs::uploads=trace"),
            ("node::cli::serve=warn", "node::commands::serve=warn"),
        ] {
            let filter = with_present_targets(earlier);
            let directives: Vec<&str> = filter.split(',').collect();
            assert!(directives.contains(&earlier) && directives.contains(&now), "{filter}");
        }
    }
}
