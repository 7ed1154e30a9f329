//! An operation that the last release lacks states its protocol version, because it may run beside that release.

use std::collections::BTreeSet;

use protocol::versions::ProtocolRange;
use web::operations::{Guards, Operations, handler};

const LAST_RELEASE: &str = include_str!("../../../../tests/fixtures/released/f48c0cdb.surface.txt");

/// The operations that are not in the last release and state no version, in the form of its surface.
fn new_without_version(operations: &Operations) -> Vec<String> {
    let released: BTreeSet<&str> = LAST_RELEASE.lines().collect();
    let mut found = Vec::new();
    for (method, path) in operations.without_version() {
        let segments = path.split('/').map(|part| if part.starts_with('{') { "{}" } else { part });
        let line = format!("{method} {}", segments.collect::<Vec<_>>().join("/"));
        if !released.contains(line.as_str()) {
            found.push(line);
        }
    }
    found
}

#[test]
fn every_new_operation_states_its_protocol_version() {
    let found = new_without_version(&crate::features::all().operations());
    assert!(
        found.is_empty(),
        "add `.since(…)` to the guards, with `ProtocolRange::OLDEST_SERVED` if no new version is needed: {found:#?}"
    );
}

#[utoipa::path(post, path = "/v1/inventions", responses((status = 200, description = "Done")))]
async fn invented() {}

#[test]
fn an_invented_operation_is_found_until_it_states_a_version_or_that_it_needs_none() {
    let with = |guards| Operations::new().merge(Operations::new().with(handler!(invented), guards));
    assert_eq!(new_without_version(&with(Guards::WRITE)), ["POST /v1/inventions"]);
    assert_eq!(
        new_without_version(&with(Guards::OPEN).below("facade")),
        ["POST /facade/v1/inventions"]
    );
    for guards in [
        Guards::WRITE.since(ProtocolRange::SUPPORTED.max),
        Guards::WRITE.since(ProtocolRange::OLDEST_SERVED),
        Guards::OPEN.at_every_version(),
    ] {
        assert!(new_without_version(&with(guards)).is_empty(), "{guards:?}");
    }
}
