//! Reads the response of a language model: a stream of events, or one JSON object from a server that ignores `stream`.
//! Invariant: only a response with a normal end gives an answer.

use serde_json::Value;

const ANSWER_BYTES_MAX: usize = 16 << 10;
/// The limit of one line, and of all text including reasoning that cannot be recognised before its end.
const TEXT_BYTES_MAX: usize = 256 << 10;
/// The values of `finish_reason` after a complete answer. After any other, the text may end inside a number.
const NORMAL_ENDS: [&str; 5] = ["stop", "stop_sequence", "eos", "eos_token", "end_turn"];
/// The tags around the reasoning that some models write before their answer.
const REASONING_TAGS: [(&str, &str); 3] =
    [("<think>", "</think>"), ("<thinking>", "</thinking>"), ("[THINK]", "[/THINK]")];

/// Why a response has no answer. It may quote the server, so it is only for the operator's log.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Fault {
    #[error("the response is no chat completion")]
    Malformed,
    #[error("the response has no text")]
    Empty,
    #[error("the response is too long")]
    TooLong,
    #[error("the response stopped before its end")]
    Stopped,
    #[error("finish_reason is {0}")]
    Abnormal(String),
    #[error("the server reports: {0}")]
    Reported(String),
}

/// The response so far.
#[derive(Default)]
pub(super) struct Completion {
    /// The unfinished line or object. A chunk may end inside a character, so only whole ones are decoded.
    line: Vec<u8>,
    has_events: bool,
    /// The current event has the type `error`.
    is_error: bool,
    /// Text before the answer that is, or may become, a block of reasoning.
    held: String,
    answer: String,
}

impl Completion {
    /// Returns whether the answer is complete.
    pub(super) fn read(&mut self, chunk: &[u8], emit: &dyn Fn(&str)) -> Result<bool, Fault> {
        for part in chunk.split_inclusive(|&byte| byte == b'\n') {
            self.line.extend(part);
            if self.line.len() > TEXT_BYTES_MAX {
                return Err(Fault::TooLong);
            }
            if part.ends_with(b"\n") && !self.is_object() && self.read_line(emit)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads the rest of a response that has ended.
    pub(super) fn end(mut self, emit: &dyn Fn(&str)) -> Result<String, Fault> {
        if self.is_object() {
            let object = std::mem::take(&mut self.line);
            if self.has_events {
                return Err(Fault::Reported(error_message(&object)));
            }
            self.read_choice(&object, "message", emit)?;
        } else if !self.read_line(emit)? {
            return Err(Fault::Stopped);
        }
        self.into_answer()
    }

    /// The text of a complete response, without its reasoning.
    pub(super) fn into_answer(self) -> Result<String, Fault> {
        // Some chat templates put the opening tag into the prompt, so the response has only the closing one.
        let after_reasoning = REASONING_TAGS.iter().find_map(|(opening, closing)| {
            self.answer.split_once(closing).filter(|(before, _)| !before.contains(opening))
        });
        match after_reasoning.map_or(self.answer.as_str(), |(_, after)| after).trim() {
            "" => Err(Fault::Empty),
            answer if answer.len() > ANSWER_BYTES_MAX => Err(Fault::TooLong),
            answer => Ok(answer.to_owned()),
        }
    }

    fn is_object(&self) -> bool {
        self.line.trim_ascii_start().starts_with(b"{")
    }

    /// Returns whether the answer is complete. Some servers end with `[DONE]`, others with a `finish_reason`.
    fn read_line(&mut self, emit: &dyn Fn(&str)) -> Result<bool, Fault> {
        let line = std::mem::take(&mut self.line);
        let Some(colon) = line.iter().position(|&byte| byte == b':') else { return Ok(false) };
        match (&line[..colon], line[colon + 1..].trim_ascii()) {
            (b"event", b"error") => self.is_error = true,
            (b"error", data) => return Err(Fault::Reported(error_message(data))),
            (b"data", data) if self.is_error => return Err(Fault::Reported(error_message(data))),
            (b"data", b"[DONE]") => return Ok(true),
            (b"data", data) if !data.is_empty() => {
                self.has_events = true;
                return self.read_choice(data, "delta", emit);
            }
            _ => {}
        }
        Ok(false)
    }

    fn read_choice(
        &mut self,
        data: &[u8],
        field: &str,
        emit: &dyn Fn(&str),
    ) -> Result<bool, Fault> {
        let object: Value = serde_json::from_slice(data).map_err(|_| Fault::Malformed)?;
        let choice = &object["choices"][0];
        let errors = [&object["error"], &object["detail"], &object["message"], &choice["error"]];
        let is_error = object["object"] == "error" || object["type"] == "error";
        if is_error || errors.iter().any(|error| !error.is_null()) {
            return Err(Fault::Reported(error_message(data)));
        }
        let text = text_of(&choice[field]["content"]);
        let text = if self.answer.is_empty() { self.after_reasoning(&text) } else { text };
        self.push(&text, emit)?;
        match choice["finish_reason"].as_str().map(str::to_lowercase) {
            Some(reason) if NORMAL_ENDS.contains(&reason.as_str()) => Ok(true),
            Some(reason) if !reason.is_empty() => Err(Fault::Abnormal(reason)),
            Some(_) | None => Ok(false),
        }
    }

    /// The beginning of the answer, or an empty text until it is known. A tag may arrive in pieces.
    fn after_reasoning(&mut self, text: &str) -> String {
        let held = std::mem::take(&mut self.held) + text;
        let mut rest = held.trim_start();
        while let Some(&(opening, closing)) =
            REASONING_TAGS.iter().find(|tags| rest.starts_with(tags.0))
        {
            let reasoning = &rest[opening.len()..];
            let Some((_, after)) = reasoning.split_once(closing) else {
                let tail =
                    reasoning.floor_char_boundary(reasoning.len().saturating_sub(closing.len()));
                self.held.extend([opening, &reasoning[tail..]]);
                return String::new();
            };
            rest = after.trim_start();
        }
        if REASONING_TAGS.iter().any(|(opening, _)| opening.starts_with(rest)) {
            self.held.push_str(rest);
            return String::new();
        }
        rest.to_owned()
    }

    fn push(&mut self, text: &str, emit: &dyn Fn(&str)) -> Result<(), Fault> {
        self.answer.push_str(text);
        if self.answer.len() > TEXT_BYTES_MAX {
            return Err(Fault::TooLong);
        }
        if !text.is_empty() && self.answer.len() <= ANSWER_BYTES_MAX {
            emit(text);
        }
        Ok(())
    }
}

/// The content of a message is a text, or a list of parts of which some may be reasoning.
fn text_of(content: &Value) -> String {
    let parts = content.as_array().into_iter().flatten().filter(|part| part["type"] == "text");
    content.as_str().into_iter().chain(parts.filter_map(|part| part["text"].as_str())).collect()
}

/// The message in an error of a server. Its other members are left out, because they may repeat the prompt.
pub(super) fn error_message(body: &[u8]) -> String {
    let Ok(error) = serde_json::from_slice::<Value>(body) else {
        let text = String::from_utf8_lossy(body.trim_ascii());
        return if text.starts_with(['{', '[']) { String::new() } else { text.into_owned() };
    };
    let places = ["/error/message", "/error", "/message", "/detail", "/choices/0/error/message"];
    places.iter().find_map(|place| error.pointer(place)?.as_str()).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests;
