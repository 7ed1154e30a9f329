//! Finds out which layers ("optional content") a viewer hides when it opens the file.

use std::collections::HashSet;

use hayro_syntax::object::{Array, Dict, Name, ObjRef};

/// The layers that are switched off.
#[derive(Debug)]
pub(super) struct Layers(HashSet<ObjRef>);

impl Layers {
    pub(super) fn new(catalog: &Dict<'_>) -> Self {
        let properties = catalog.get::<Dict<'_>>("OCProperties").unwrap_or_default();
        let initial = properties.get::<Dict<'_>>("D").unwrap_or_default();
        let mut off = HashSet::new();
        if initial.get::<Name<'_>>("BaseState").as_deref() == Some(b"OFF") {
            off.extend(references(&properties, "OCGs"));
        }
        for layer in references(&initial, "ON") {
            off.remove(&layer);
        }
        off.extend(references(&initial, "OFF"));
        Self(off)
    }

    /// Whether the layer, or the rule over several layers, at this key hides its content.
    pub(super) fn hides(&self, owner: &Dict<'_>, key: &[u8]) -> bool {
        let Some(rule) = owner.get::<Dict<'_>>(key) else { return false };
        let layers = references(&rule, "OCGs");
        if layers.is_empty() {
            return owner.get_ref(key).is_some_and(|layer| self.0.contains(&layer));
        }
        let off = layers.iter().filter(|layer| self.0.contains(layer)).count();
        match rule.get::<Name<'_>>("P").as_deref() {
            Some(b"AllOn") => off > 0,
            Some(b"AnyOff") => off == 0,
            Some(b"AllOff") => off < layers.len(),
            _ => off == layers.len(),
        }
    }
}

/// The reference at a key, or the references of the array there.
pub(super) fn references(dict: &Dict<'_>, key: impl AsRef<[u8]>) -> Vec<ObjRef> {
    match dict.get::<Array<'_>>(&key) {
        Some(array) => array.raw_iter().filter_map(|item| item.as_obj_ref()).collect(),
        None => dict.get_ref(&key).into_iter().collect(),
    }
}
