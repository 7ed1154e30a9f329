//! The state of regions as this node sees it.

use api::regions::{Region, RegionState};
use protocol::nodes::{ClusterMap, LABEL_CHARS_MAX, Placement, Residence};
use protocol::{GroupId, Name, NodeId};
use raft::members::PeerHealth as _;
use web::app::App;

/// Parses the name of a region, which is also a value of a label and a folder of backups.
pub(crate) fn name(text: &str) -> Result<Name, &'static str> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    let is_valid = text.len() <= LABEL_CHARS_MAX && text.bytes().all(is_plain);
    Name::parse(text).ok().filter(|_| is_valid).ok_or("must be 1 to 63 letters, digits, - and _")
}

pub(crate) fn region(app: &App, map: &ClusterMap, residence: &Residence) -> Region {
    let shards = || map.shards_in(Some(&residence.region));
    let serving = residence.serving().as_str();
    let nodes = map.nodes.values().filter(|node| node.region() == Some(serving));
    let lag = app.system.standbys.lag_of(map, &residence.region);
    let states: Vec<_> = shards().map(|(shard, at)| state(app, map, shard, at)).collect();
    let worst_first = [RegionState::Unreachable, RegionState::Promoting, RegionState::Moving];
    Region {
        name: residence.region.to_string(),
        standby: residence.standby.as_ref().map(Name::to_string),
        serving: serving.to_owned(),
        state: worst_first.into_iter().find(|it| states.contains(it)).unwrap_or(RegionState::Ready),
        shards: shards().map(|(shard, _)| shard.0).collect(),
        nodes: nodes.map(|node| node.id.to_string()).collect(),
        lag_ms: lag.map(|lag| lag.as_millis() as u64),
    }
}

pub(crate) fn state(
    app: &App,
    map: &ClusterMap,
    shard: GroupId,
    placement: &Placement,
) -> RegionState {
    if let Some((_, node)) = placement.successor() {
        return if is_up(app, node) { RegionState::Promoting } else { RegionState::Unreachable };
    }
    let voters = || placement.serving().filter(|(id, _)| placement.voting.contains(id));
    if voters().filter(|&(_, node)| is_up(app, node)).count() <= voters().count() / 2 {
        return RegionState::Unreachable;
    }
    let is_placed =
        map.is_resident(shard) && placement.serving().all(|(_, node)| map.may_vote(shard, node));
    let reachable = map.nodes.values().filter(|node| node.takes_more() && is_up(app, node.id));
    let possible = reachable.filter(|node| map.may_vote(shard, node.id)).count();
    let has_its_voters = voters().count() >= map.replicas_wanted(shard).min(possible);
    if is_placed && has_its_voters { RegionState::Ready } else { RegionState::Moving }
}

pub(crate) fn is_up(app: &App, node: NodeId) -> bool {
    app.system.peer_health().is_up(node)
}
