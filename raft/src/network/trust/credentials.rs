//! The keys that a node has and accepts, and how each step of a rotation changes them.
//!
//! Invariant: a step can be repeated, because a node may stop between saving a step and reporting it.

use std::collections::BTreeMap;

use protocol::trust::{Authority, Progress, Step};
use protocol::{Digest, NodeId};
use serde::{Deserialize, Serialize};

use super::keys::{CertificateAuthority, KeyError, NodeKey};

/// Most former authorities that are remembered. The first always stays: the node joined with its token.
const FORMER_MAX: usize = 64;

/// All that a node needs to authenticate itself and others, except the directory.
#[derive(Clone, Debug)]
pub struct Credentials {
    pub authority: CertificateAuthority,
    pub key: NodeKey,
    /// `None` until the node takes part in a rotation.
    pub rotations: Option<Rotations>,
}

/// A node's saved state of rotations.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Rotations {
    /// Digests of the authorities that were replaced.
    former: Vec<Digest>,
    /// The keys from the last rotation. They take precedence over the directory, whose saved copy may be older.
    pins: BTreeMap<NodeId, Digest>,
    next: Option<Next>,
}

/// The keys of a running rotation.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Next {
    authority: CertificateAuthority,
    key: NodeKey,
    pins: BTreeMap<NodeId, Digest>,
    step: Step,
}

impl Credentials {
    /// The credentials of a node that has seen no rotation.
    #[must_use]
    pub fn new(authority: CertificateAuthority, key: NodeKey) -> Self {
        Self { authority, key, rotations: None }
    }

    /// The credentials of `node` after the present step of a rotation.
    pub fn after(mut self, node: NodeId, progress: &Progress) -> Result<Self, KeyError> {
        let Authority { certificate, key } = progress.authority.clone();
        let authority = CertificateAuthority { certificate, key };
        let mut rotations = self.rotations.clone().unwrap_or_default();
        let prepared = rotations.next.take().filter(|next| next.authority == authority);
        if prepared.is_none() && self.authority == authority {
            return Ok(self);
        }
        let key = match (prepared, progress.pins.get(&node)) {
            (Some(next), Some(&pin)) if next.key.pin() == pin => next.key,
            (_, Some(_)) => {
                return Err(KeyError::of("the cluster has another new key for this node"));
            }
            (_, None) if progress.step > Step::Prepare => self.key.clone(),
            (Some(next), None) => next.key,
            (None, None) => NodeKey::generate()?,
        };
        rotations.remember(self.authority.digest());
        let pins = progress.pins.clone();
        if progress.step == Step::Retire {
            rotations.pins = pins;
            return Ok(Self { authority, key, rotations: Some(rotations) });
        }
        rotations.next = Some(Next { authority, key, pins, step: progress.step });
        self.rotations = Some(rotations);
        Ok(self)
    }

    /// SHA-256 of the key that the node has after the running rotation, if any.
    #[must_use]
    pub fn newest_pin(&self) -> Digest {
        self.next().map_or(&self.key, |next| &next.key).pin()
    }

    /// Whether the cluster has or had the authority with this digest.
    #[must_use]
    pub fn knows_authority(&self, digest: Digest) -> bool {
        self.authorities().any(|authority| authority.digest() == digest)
            || self.rotations.as_ref().is_some_and(|rotations| rotations.former.contains(&digest))
    }

    /// The authorities that are trusted.
    pub(super) fn authorities(&self) -> impl Iterator<Item = &CertificateAuthority> {
        std::iter::once(&self.authority).chain(self.next().map(|next| &next.authority))
    }

    /// The authority that signs the certificates of this node.
    pub(super) fn shown_authority(&self) -> &CertificateAuthority {
        self.switched().map_or(&self.authority, |next| &next.authority)
    }

    /// The key in the certificates of this node.
    pub(super) fn shown_key(&self) -> &NodeKey {
        self.switched().map_or(&self.key, |next| &next.key)
    }

    /// Whether a node may use this key; `None` if the directory decides.
    pub(super) fn accepts(&self, node: NodeId, pin: Digest) -> Option<bool> {
        if self.next().is_some_and(|next| next.pins.get(&node) == Some(&pin)) {
            return Some(true);
        }
        self.rotations.as_ref()?.pins.get(&node).map(|known| *known == pin)
    }

    fn switched(&self) -> Option<&Next> {
        self.next().filter(|next| next.step >= Step::Switch)
    }

    fn next(&self) -> Option<&Next> {
        self.rotations.as_ref()?.next.as_ref()
    }
}

impl Rotations {
    fn remember(&mut self, authority: Digest) {
        if !self.former.contains(&authority) {
            self.former.push(authority);
        }
        if self.former.len() > FORMER_MAX {
            self.former.remove(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use protocol::{ClusterId, Time};

    use super::*;

    const NODE: NodeId = NodeId(1);

    fn authority() -> CertificateAuthority {
        CertificateAuthority::generate(ClusterId(1), Time(1 << 40)).unwrap()
    }

    fn begun() -> (Credentials, Progress) {
        let CertificateAuthority { certificate, key } = authority();
        let progress = Progress {
            started_at: Time(1),
            authority: Authority { certificate, key },
            step: Step::Prepare,
            pins: BTreeMap::new(),
            done: BTreeSet::new(),
        };
        (Credentials::new(authority(), NodeKey::generate().unwrap()), progress)
    }

    #[test]
    fn a_repeated_step_and_a_half_saved_one_end_with_the_reported_key() {
        let (old, mut progress) = begun();
        let mut credentials = old.clone().after(NODE, &progress).unwrap();
        let pin = credentials.newest_pin();
        let mut saved = None;
        for step in Step::ALL {
            progress.step = step;
            saved.clone_from(&credentials.rotations);
            for _ in 0..2 {
                credentials = credentials.after(NODE, &progress).unwrap();
                assert_eq!(credentials.newest_pin(), pin);
                assert_eq!(credentials.shown_key().pin() == pin, step >= Step::Switch);
            }
            progress.pins.insert(NODE, pin);
        }
        let half_saved = Credentials { rotations: saved, ..credentials.clone() };
        for retired in [credentials, half_saved.after(NODE, &progress).unwrap()] {
            assert_eq!(retired.key.pin(), pin);
            assert_eq!(retired.authorities().count(), 1);
            assert_eq!(retired.accepts(NODE, old.key.pin()), Some(false));
            assert!(retired.knows_authority(old.authority.digest()));
        }
    }

    #[test]
    fn a_node_does_not_go_on_with_a_key_that_it_did_not_make() {
        let (old, mut progress) = begun();
        let prepared = old.after(NODE, &progress).unwrap();
        progress.step = Step::Accept;
        progress.pins.insert(NODE, Digest([1; 32]));
        assert!(prepared.after(NODE, &progress).is_err());
    }

    #[test]
    fn a_node_that_joined_too_late_to_report_a_new_key_keeps_its_key() {
        let (old, mut progress) = begun();
        let prepared = old.clone().after(NODE, &progress).unwrap();
        progress.step = Step::Switch;
        assert_eq!(prepared.after(NODE, &progress).unwrap().shown_key().pin(), old.key.pin());
    }
}
