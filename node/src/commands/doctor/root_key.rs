//! Checks that a root key is set, and that it opens the keys of the data directory.

use std::path::Path;

use base::node_keys::NodeKeys;
use base::root_key::{RootKeyError, RootKeys};
use cli::Context;
use client::Call;
use serde_json::Value;

use super::Finding;
use super::cluster::patient;

const CHECK: &str = "root key";

/// Tries the root key of the settings. Without one it asks the cluster, whose nodes may have other settings.
pub(super) async fn check(keys: &RootKeys, data: Option<&Path>, context: &Context) -> Finding {
    let none = RootKeys::default().kind();
    if keys.kind() != none {
        if let Some(data) = data {
            match NodeKeys::check(data, keys).await {
                Ok(true) => {
                    return Finding::ok(
                        CHECK,
                        format!("{}: opens the keys of the node", keys.kind()),
                    );
                }
                Ok(false) => {}
                Err(error) => {
                    return Finding::fail(CHECK, error.to_string())
                        .advice("this node cannot start: if it still runs, do not stop it");
                }
            }
        }
        return match wrap_and_unwrap(keys).await {
            Ok(()) => Finding::ok(CHECK, format!("{}: wraps and unwraps", keys.kind())),
            Err(error) => Finding::warn(CHECK, error.to_string())
                .advice("a node with these settings and variables cannot start now"),
        };
    }
    match kind_of_cluster(context).await {
        Some(kind) if kind != none => Finding::ok(CHECK, format!("{kind}, says the cluster")),
        Some(_) | None => Finding::warn(CHECK, "none is set: the keys are stored beside the data")
            .advice("set encryption.root_key, so that a disk or a backup alone cannot be read"),
    }
}

async fn wrap_and_unwrap(keys: &RootKeys) -> Result<(), RootKeyError> {
    keys.unwrap(&keys.wrap(&[0; 32]).await?).await.map(drop)
}

async fn kind_of_cluster(context: &Context) -> Option<String> {
    let client = patient(context.client().ok()?);
    let answer = client.json::<Value>(Call::get("/admin/v1/encryption")).await.ok()?;
    answer.body["root_key"].as_str().map(str::to_owned)
}
