//! Finds and counts the sets of [`super::Analysed::of_terms`].

use std::collections::BTreeMap;

use super::{Error, TextIndex};
use crate::filter::Condition;
use crate::{IsLate, Key};

/// The sets that meet a condition.
#[derive(Debug, PartialEq, Eq)]
pub enum Sets {
    Only(Vec<Key>),
    /// The empty set meets it too, so a document without metadata needs none.
    AllBut(Vec<Key>),
}

impl TextIndex {
    pub fn sets_with(
        &self,
        condition: Condition,
        is_late: IsLate<'_>,
    ) -> Result<Option<Sets>, Error> {
        let is_inverted = condition.holds(&[]);
        let condition = if is_inverted { !condition } else { condition };
        let mut keys = self.store.sets_with(&self.tenant, &condition, is_late)?;
        keys.retain(|key| !self.recent.contains_key(key));
        let recent = self.recent_sets().take_while(|_| !is_late());
        keys.extend(recent.filter(|(_, terms)| condition.holds(terms)).map(|(key, _)| key));
        Ok((!is_late()).then_some(if is_inverted { Sets::AllBut(keys) } else { Sets::Only(keys) }))
    }

    /// The rest of each term with a prefix, and the number of the chosen sets that have it.
    pub fn count_terms(
        &self,
        prefix: &str,
        is_chosen: &dyn Fn(Key) -> bool,
        is_late: IsLate<'_>,
    ) -> Result<Option<BTreeMap<String, usize>>, Error> {
        let is_current = |key| is_chosen(key) && !self.recent.contains_key(&key);
        let mut counts = self.store.count_terms(&self.tenant, prefix, &is_current, is_late)?;
        for (_, terms) in self.recent_sets().filter(|&(key, _)| is_chosen(key)) {
            for rest in terms.iter().filter_map(|term| term.strip_prefix(prefix)) {
                *counts.entry(rest.to_owned()).or_default() += 1;
            }
        }
        Ok((!is_late()).then_some(counts))
    }

    fn recent_sets(&self) -> impl Iterator<Item = (Key, Vec<&str>)> {
        self.recent.iter().filter_map(|(&key, set)| {
            Some((key, set.as_ref()?.units.first()?.terms.split_terminator(' ').collect()))
        })
    }
}
