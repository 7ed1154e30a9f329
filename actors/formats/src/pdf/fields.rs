//! The annotations that a viewer paints over a page, and the values of the form fields among them.

use hayro_syntax::object::{self, Array, Dict, Name, Stream};

use super::strings;

/// Flags of an annotation that keep it off the screen.
const HIDDEN: u32 = 1 << 1 | 1 << 5;
/// Flags of a field.
const PASSWORD: u32 = 1 << 13;
const PUSH_BUTTON: u32 = 1 << 16;
/// Most levels of fields that inherit from each other. It also ends a cycle.
const PARENTS_MAX: usize = 32;

pub(super) fn is_on_screen(annotation: &Dict<'_>) -> bool {
    annotation.get::<u32>("F").unwrap_or(0) & HIDDEN == 0
}

/// The content that a viewer paints for an annotation in its present state.
pub(super) fn appearance<'a>(annotation: &Dict<'a>) -> Option<Stream<'a>> {
    let all = annotation.get::<Dict<'a>>("AP")?;
    let of_state = || all.get::<Dict<'a>>("N")?.get(annotation.get::<Name<'_>>("AS")?);
    all.get::<Stream<'a>>("N").or_else(of_state)
}

/// A check box or a radio button with its name, such as `☑ Newsletter`.
pub(super) fn tick_box(annotation: &Dict<'_>) -> Option<String> {
    let kind = owner(annotation, "FT")?.get::<Name<'_>>("FT")?;
    if &*kind != b"Btn" || flags(annotation) & PUSH_BUTTON != 0 {
        return None;
    }
    let state = annotation.get::<Name<'_>>("AS").or_else(|| owner(annotation, "V")?.get("V"));
    let state = state.map(|state| strings::decode(&state)).filter(|state| state != "Off");
    let inherited = |key| strings::at(&owner(annotation, key)?, key);
    let name = inherited("TU").or_else(|| inherited("T")).unwrap_or_default();
    Some(match state.as_deref() {
        None => format!("☐ {name}"),
        Some("Yes" | "On") => format!("☑ {name}"),
        Some(choice) => format!("☑ {name}: {choice}"),
    })
}

/// The text that a viewer paints for an annotation without an appearance.
pub(super) fn value(annotation: &Dict<'_>) -> Option<String> {
    if annotation.get::<Name<'_>>("Subtype").as_deref() == Some(b"FreeText") {
        return strings::at(annotation, "Contents");
    }
    let field = owner(annotation, "V").filter(|_| flags(annotation) & PASSWORD == 0)?;
    let Some(choices) = field.get::<Array<'_>>("V") else { return strings::at(&field, "V") };
    let choices = choices.iter::<object::String<'_>>().map(|choice| strings::decode(&choice));
    Some(choices.collect::<Vec<_>>().join(", "))
}

fn flags(annotation: &Dict<'_>) -> u32 {
    owner(annotation, "Ff").and_then(|field| field.get("Ff")).unwrap_or(0)
}

/// The field itself, or its nearest parent, that has this key.
fn owner<'a>(field: &Dict<'a>, key: &str) -> Option<Dict<'a>> {
    let fields = std::iter::successors(Some(field.clone()), |field| field.get("Parent"));
    fields.take(PARENTS_MAX).find(|field| field.contains_key(key))
}
