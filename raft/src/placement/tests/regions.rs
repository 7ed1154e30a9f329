//! Placement with regions.

use protocol::ReplicaId;
use protocol::nodes::{REGION, RegionCommand};

use super::*;

const EU: [GroupId; 2] = [GroupId(1), GroupId(2)];

fn name(text: &str) -> Name {
    Name::parse(text).unwrap()
}

/// A cluster with so many nodes in eu, us and ap, in which eu has two shards and the standby us.
fn cluster(sizes: [usize; 3]) -> Meta {
    let mut meta = Meta::of(sizes.iter().sum(), None);
    let regions =
        ["eu", "us", "ap"].into_iter().zip(sizes).flat_map(|(region, size)| vec![region; size]);
    for (node, region) in (1..).map(NodeId).zip(regions) {
        let labels = [(name(REGION), region.to_owned())].into();
        meta.run(Command::Register {
            node,
            registration: Registration { labels, ..registration(None, 1) },
            before: Vec::new(),
        });
    }
    let define = RegionCommand::Define {
        region: name("eu"),
        standby: Some(name("us")),
        added: EU.into(),
        total: 2,
    };
    meta.run(Command::Region(define));
    settle(&mut meta);
    meta
}

fn settle(meta: &mut Meta) {
    for _ in 0..ROUNDS_MAX {
        let changes = plan(meta.map(), &meta.up);
        if changes.is_empty() && meta.reports().is_empty() {
            return;
        }
        changes.into_iter().for_each(|change| meta.run(change));
        meta.reports().into_iter().for_each(|report| meta.run(report));
    }
    panic!("placement does not settle: {:?}", plan(meta.map(), &meta.up));
}

/// The regions of the voters of a group, and that of its copy.
fn regions(meta: &Meta, group: GroupId) -> (String, Option<&str>) {
    let map = meta.map();
    let placement = &map.groups[&group];
    let mut voters: Vec<_> =
        placement.stable_replicas().filter_map(|(_, node)| map.region_of(node)).collect();
    voters.sort_unstable();
    (voters.join(" "), placement.copy().and_then(|(_, node)| map.region_of(node)))
}

fn promote(meta: &mut Meta, to: &str, successors: BTreeMap<GroupId, ReplicaId>) {
    meta.run(Command::Region(RegionCommand::Promote {
        to: name(to),
        regions: [name("eu")].into(),
        successors,
    }));
}

#[test]
fn no_region_has_the_majority_of_a_group_that_is_not_its_own() {
    for (sizes, own, of_meta) in [
        ([3, 3, 1], "eu eu eu", "ap eu eu us us"),
        ([3, 1, 1], "eu eu eu", "ap eu us"),
        ([5, 2, 1], "eu eu eu", "ap eu eu us us"),
        ([1, 1, 1], "eu", "ap eu us"),
    ] {
        let meta = cluster(sizes);
        assert_eq!(regions(&meta, GroupId::META).0, of_meta, "{sizes:?}");
        for (shard, _) in meta.map().shards() {
            let wanted = if EU.contains(&shard) { (own, Some("us")) } else { ("ap eu us", None) };
            let (voters, copy) = regions(&meta, shard);
            assert_eq!((voters.as_str(), copy), wanted, "{shard} of {sizes:?}");
        }
    }
}

#[test]
fn a_lost_region_is_not_replaced_elsewhere() {
    let mut meta = cluster([3, 3, 1]);
    for node in (1..=3).map(NodeId) {
        meta.up.remove(&node);
        meta.run(Command::SetLost { node, lost: true });
    }
    settle(&mut meta);
    assert_eq!(regions(&meta, EU[0]), ("eu eu eu".to_owned(), Some("us")));
}

#[test]
fn a_planned_promotion_swaps_the_roles_and_a_second_one_swaps_them_back() {
    for (sizes, in_us, in_eu) in
        [([3, 3, 1], "us us us", "eu eu eu"), ([3, 1, 1], "us", "eu eu eu")]
    {
        let mut meta = cluster(sizes);
        for (to, voters, copy) in [("us", in_us, "eu"), ("eu", in_eu, "us")] {
            promote(&mut meta, to, BTreeMap::new());
            settle(&mut meta);
            assert_eq!(regions(&meta, EU[1]), (voters.to_owned(), Some(copy)));
        }
    }
}

#[test]
fn the_voters_from_before_a_forced_promotion_cannot_report_and_their_region_gets_the_copy() {
    let mut meta = cluster([3, 3, 1]);
    let before = meta.map().groups[&EU[0]].clone();
    let copies = EU.map(|shard| (shard, meta.map().groups[&shard].copy().unwrap().0));
    promote(&mut meta, "us", copies.into());
    assert_eq!(meta.map().groups[&EU[0]].successor(), before.copy());
    let members = before.replicas.keys().copied().collect();
    let report =
        Command::ReportMembership { group: EU[0], index: u64::MAX, voting: before.voting, members };
    assert_eq!(meta.try_run(report), Err(Refusal::Exists));
    settle(&mut meta);
    assert_eq!(regions(&meta, EU[0]), ("us us us".to_owned(), Some("eu")));
}

#[test]
fn a_tenant_gets_a_shard_of_its_region_and_the_same_one_again() {
    let meta = cluster([1, 1, 1]);
    let map = meta.map();
    for random in 0..200 {
        let shard = |region: Option<&Name>, time: u128| {
            map.tenant_id_in(region, protocol::TenantId(time << 80 | random))
                .map(|id| map.shard_of(id))
        };
        let eu = name("eu");
        assert!(
            EU.contains(&shard(Some(&eu), 1).unwrap()) && !EU.contains(&shard(None, 1).unwrap())
        );
        assert_eq!(shard(Some(&eu), 1), shard(Some(&eu), 2));
        assert_eq!(shard(Some(&name("us")), 1), None);
    }
}
