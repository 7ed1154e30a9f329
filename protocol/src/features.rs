//! The features that a plan can close, and the flags of a tenant.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Digest, TenantId};

/// A part of the API that a plan can close.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Feature {
    Jobs,
    Documents,
    Answers,
    Extract,
    Analyses,
    Webhooks,
    Pipelines,
}

impl Feature {
    /// Every feature.
    pub const ALL: [Self; 7] = [
        Self::Jobs,
        Self::Documents,
        Self::Answers,
        Self::Extract,
        Self::Analyses,
        Self::Webhooks,
        Self::Pipelines,
    ];

    /// The name in the API, which is also that of the flag that overrides the plan.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Jobs => "jobs",
            Self::Documents => "documents",
            Self::Answers => "answers",
            Self::Extract => "extract",
            Self::Analyses => "analyses",
            Self::Webhooks => "webhooks",
            Self::Pipelines => "pipelines",
        }
    }
}

/// A set of features.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Features(pub(crate) u64);

impl Features {
    #[must_use]
    pub fn has(self, feature: Feature) -> bool {
        self.0 & (1 << feature as u64) != 0
    }

    #[must_use]
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The features in the order of the API.
    pub fn iter(self) -> impl Iterator<Item = Feature> {
        Feature::ALL.into_iter().filter(move |&feature| self.has(feature))
    }
}

impl FromIterator<Feature> for Features {
    fn from_iter<I: IntoIterator<Item = Feature>>(features: I) -> Self {
        Self(features.into_iter().fold(0, |set, feature| set | (1 << feature as u64)))
    }
}

/// A flag of a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flag {
    pub enabled: bool,
    /// The share of subjects for which an enabled flag is on; all if absent.
    pub per_mille: Option<u16>,
}

impl Flag {
    /// Whether the flag is on for a subject. A subject keeps the flag when its share grows, and the subjects of two
    /// flags are independent.
    #[must_use]
    pub fn is_on(self, tenant: TenantId, name: &str, subject: &str) -> bool {
        let place = || Digest::blake3(format!("{tenant}\0{name}\0{subject}")).prefix() % 1000;
        self.enabled && self.per_mille.is_none_or(|share| place() < u64::from(share))
    }
}

/// All flags of a tenant. They are one record, because the look-up of each API key reads them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flags {
    pub flags: BTreeMap<String, Flag>,
    /// The id of the tenant from which they were first exported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
}

impl Flags {
    /// The tenant whose id chooses the subjects of a flag.
    #[must_use]
    pub fn seed(&self, tenant: TenantId, name: &str) -> TenantId {
        let is_feature = Feature::ALL.iter().any(|feature| feature.name() == name);
        let origin = self.origin.as_deref().filter(|_| !is_feature);
        origin.and_then(|id| TenantId::parse(id).ok()).unwrap_or(tenant)
    }

    /// The features that are closed to a tenant whose plan has disabled some. The subject of a flag is the tenant.
    #[must_use]
    pub fn closed(&self, tenant: TenantId, disabled: Features) -> Features {
        let is_closed = |feature: &Feature| match self.flags.get(feature.name()) {
            Some(flag) => !flag.is_on(tenant, feature.name(), ""),
            None => disabled.has(*feature),
        };
        Feature::ALL.into_iter().filter(is_closed).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subjects_of(per_mille: u16) -> Vec<u32> {
        let flag = Flag { enabled: true, per_mille: Some(per_mille) };
        (0..10_000).filter(|subject| flag.is_on(TenantId(1), "new", &subject.to_string())).collect()
    }

    #[test]
    fn a_flag_is_on_for_its_share_of_subjects() {
        assert!((2_350..2_650).contains(&subjects_of(250).len()));
        assert_eq!([subjects_of(0).len(), subjects_of(1000).len()], [0, 10_000]);
    }

    #[test]
    fn subjects_keep_a_flag_when_its_share_grows() {
        let more = subjects_of(500);
        assert!(subjects_of(250).iter().all(|subject| more.binary_search(subject).is_ok()));
    }

    #[test]
    fn a_flag_overrides_the_plan_in_both_directions() {
        let flag = |name: &str, enabled| (name.to_owned(), Flag { enabled, per_mille: None });
        let flags =
            Flags { flags: [flag("jobs", true), flag("answers", false)].into(), origin: None };
        let closed =
            flags.closed(TenantId(1), Features::from_iter([Feature::Jobs, Feature::Extract]));
        assert_eq!(Vec::from_iter(closed.iter()), [Feature::Answers, Feature::Extract]);
    }
}
