//! Splits the header of syslog or `journalctl` from a message.

use super::logins;
use super::times::{Clock, Stamp};

/// A line without its header.
pub(super) struct Entry<'a> {
    pub(super) time: Option<Stamp>,
    pub(super) program: Option<&'a str>,
    pub(super) message: &'a str,
}

/// Each part of the header may be missing.
pub(super) fn split<'a>(line: &'a str, clock: &Clock) -> Entry<'a> {
    let after_priority = after_priority(line);
    if let Some(entry) = after_priority.and_then(|rest| rfc_5424(rest, clock)) {
        return entry;
    }
    let mut rest = after_priority.unwrap_or(line);
    let time = clock.take(&mut rest).or_else(|| take_bracketed_time(&mut rest, clock));
    let rest = rest.trim_start();
    // Before the tag: the host, and on BusyBox the facility.
    let words_max = if time.is_some() { 3 } else { 1 };
    let mut message = rest;
    for index in 0..words_max {
        let Some((word, after)) = message.split_once(' ') else { break };
        message = after.trim_start();
        if logins::reports_failure(&rest[..rest.len() - message.len()]) {
            break;
        }
        // A word and a colon also begin many a sentence, so an unusual place needs the process id.
        let is_likely = index == 1 || word.ends_with("]:") || word == "sshd:";
        if let Some(program) = program(word).filter(|_| is_likely) {
            return Entry { time, program: Some(program), message };
        }
        if word.starts_with(['[', '{']) || word.ends_with(':') || word == "Invalid" {
            break;
        }
    }
    Entry { time, program: None, message: rest }
}

fn after_priority(line: &str) -> Option<&str> {
    let (priority, rest) = line.strip_prefix('<')?.split_once('>')?;
    priority.parse::<u8>().is_ok().then_some(rest)
}

fn take_bracketed_time(text: &mut &str, clock: &Clock) -> Option<Stamp> {
    let mut rest = text.strip_prefix('[')?;
    let time = clock.take(&mut rest)?;
    *text = rest.strip_prefix(']')?;
    Some(time)
}

fn program(tag: &str) -> Option<&str> {
    let tag = tag.strip_suffix(':')?;
    let is_plain =
        tag.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_./@[]()".contains(&byte));
    tag.split(['[', '(']).next().filter(|_| is_plain)
}

fn rfc_5424<'a>(line: &'a str, clock: &Clock) -> Option<Entry<'a>> {
    // Time, host, program, process, type of message, and the rest.
    let mut parts = line.strip_prefix("1 ")?.splitn(6, ' ');
    let time = clock.of_text(parts.next()?);
    let program = parts.nth(1);
    let rest = parts.nth(2)?;
    let message = rest.strip_prefix('-').or_else(|| after_structured_data(rest)).unwrap_or(rest);
    Some(Entry { time, program, message: message.trim_start_matches([' ', '\u{feff}']) })
}

fn after_structured_data(text: &str) -> Option<&str> {
    let mut is_quoted = false;
    let mut bytes = text.bytes().enumerate();
    while let Some((index, byte)) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_quoted = !is_quoted,
            b']' if !is_quoted && !text[index + 1..].starts_with('[') => {
                return Some(&text[index + 1..]);
            }
            _ => {}
        }
    }
    None
}
