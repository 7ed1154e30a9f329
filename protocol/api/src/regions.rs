//! Regions in the HTTP API.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A region and its standby.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Region {
    pub name: String,
    pub standby: Option<String>,
    /// The region whose nodes serve the tenants: `name`, or `standby` after a promotion. The other one has the copies.
    pub serving: String,
    pub state: RegionState,
    pub shards: Vec<u32>,
    /// The nodes of the serving region.
    pub nodes: Vec<String>,
    /// The copies have every write that was acknowledged longer ago than this. `null` without a standby, and while a
    /// copy is missing or has not been complete since the start of its node.
    pub lag_ms: Option<u64>,
}

impl Region {
    /// The region that has the copies.
    #[must_use]
    pub fn following(&self) -> Option<&str> {
        if self.serving == self.name { self.standby.as_deref() } else { Some(&self.name) }
    }
}

/// The state of a region, as the node that answers sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RegionState {
    /// Every shard has its voters in the serving region.
    Ready,
    /// Replicas are moving into the serving region.
    Moving,
    /// Copies are about to take over.
    Promoting,
    /// Most voters of a shard do not answer.
    Unreachable,
}

impl std::fmt::Display for RegionState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Ready => "ready",
            Self::Moving => "moving",
            Self::Promoting => "promoting",
            Self::Unreachable => "unreachable",
        })
    }
}

/// The effects of a promotion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Promotion {
    /// The region that serves afterwards.
    pub to: String,
    pub regions: Vec<PromotedRegion>,
    /// The possible losses in words; empty if nothing can be lost.
    pub warnings: Vec<String>,
}

/// A region whose tenants a promotion moves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PromotedRegion {
    pub name: String,
    /// The shards that continue from a copy, and may lose writes. The others move without loss.
    pub forced_shards: Vec<u32>,
    /// The lag of these copies; `null` if there are none, or if it is unknown.
    pub lag_ms: Option<u64>,
    /// The same as a time: writes that were acknowledged before it are kept.
    #[schema(format = DateTime)]
    pub complete_until: Option<String>,
}
