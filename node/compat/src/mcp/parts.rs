//! Splits JSON into parts of the same shape. Invariant: the short fields of an object, such as its warnings, are in
//! each of its parts, and the pieces of a long text or list give the whole when they are joined.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use serde_json::{Result, from_str, to_string};

/// No shorter value is split, however little room the objects around it leave.
const ROOM_BYTES_MIN: usize = 256;

/// Parts of at most `room` bytes. It works on the text, because a parsed value takes many times its size.
pub(super) fn split(json: &str, room: usize) -> Result<Vec<String>> {
    let room = room.max(ROOM_BYTES_MIN);
    match json.bytes().next().filter(|_| json.len() > room) {
        Some(b'"') => split_text(&from_str::<String>(json)?, room),
        Some(b'[') => split_list(&from_str::<Vec<&RawValue>>(json)?, room),
        Some(b'{') => split_object(from_str(json)?, room),
        Some(_) | None => Ok(vec![json.to_owned()]),
    }
}

fn split_text(text: &str, room: usize) -> Result<Vec<String>> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut used = 0;
    for (at, character) in text.char_indices() {
        let bytes = match character {
            '"' | '\\' | '\n' => 2,
            control if control < ' ' => 6,
            other => other.len_utf8(),
        };
        if used + bytes + 2 > room {
            parts.push(to_string(&text[start..at])?);
            start = at;
            used = 0;
        }
        used += bytes;
    }
    parts.push(to_string(&text[start..])?);
    Ok(parts)
}

fn split_list(items: &[&RawValue], room: usize) -> Result<Vec<String>> {
    let room = room - 2;
    let mut groups = Vec::new();
    for item in items {
        pack(&mut groups, split(item.get(), room)?, room);
    }
    Ok(groups.iter().map(|group| format!("[{group}]")).collect())
}

fn split_object(fields: BTreeMap<String, &RawValue>, room: usize) -> Result<Vec<String>> {
    let mut fields = Vec::from_iter(fields);
    fields.sort_by_key(|(_, value)| value.get().len());
    let mut short = String::new();
    let mut long = Vec::new();
    for (name, value) in fields {
        let name = to_string(&name)?;
        if short.len() + name.len() + value.get().len() < room / 3 {
            short.extend([name.as_str(), ":", value.get(), ","]);
        } else {
            long.push((name, value));
        }
    }
    if long.is_empty() {
        return Ok(vec![format!("{{{}}}", short.trim_end_matches(','))]);
    }
    let room = room - short.len() - 2;
    let mut groups = Vec::new();
    // The longest field is the one that was asked for, so it comes first.
    for (name, value) in long.iter().rev() {
        let pieces = split(value.get(), room.saturating_sub(name.len() + 1))?;
        pack(&mut groups, pieces.iter().map(|piece| format!("{name}:{piece}")).collect(), room);
    }
    Ok(groups.iter().map(|group| format!("{{{short}{group}}}")).collect())
}

/// A whole value joins the last group if that has room. Each other piece begins a group.
fn pack(groups: &mut Vec<String>, pieces: Vec<String>, room: usize) {
    if let [whole] = pieces.as_slice()
        && let Some(last) = groups.last_mut().filter(|last| last.len() + whole.len() < room)
    {
        last.extend([",", whole.as_str()]);
        return;
    }
    groups.extend(pieces);
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn parts_fit_keep_the_warnings_and_give_the_whole() {
        let text = "Ein \"Bär\"\n\u{1}🐝\\ ".repeat(400);
        let numbers = Vec::from_iter(0..900);
        let whole = json!({"unread": ["scripts"], "results": [{"text": text}], "numbers": numbers});
        for room in 500..520 {
            let mut joined = String::new();
            let mut listed = Vec::new();
            for part in split(&whole.to_string(), room).unwrap() {
                assert!(part.len() <= room, "{part}");
                let part: Value = from_str(&part).unwrap();
                assert_eq!(part["unread"], whole["unread"]);
                joined.extend(part["results"][0]["text"].as_str());
                listed.extend(part["numbers"].as_array().into_iter().flatten().cloned());
            }
            assert_eq!(joined, text);
            assert_eq!(json!(listed), whole["numbers"]);
        }
    }
}
