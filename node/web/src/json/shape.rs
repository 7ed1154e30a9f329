//! Reads a [`Value`] into a request type and notes every mistake with its JSON pointer.
//!
//! A reader returns `None` after it has noted a mistake, so errors need not be passed on: read every field first,
//! then build the result with `?`. After any mistake the result is dropped.
//!
//! The same readers also describe themselves, in a [`Draft`] instead of a value. They run once without a body, so
//! they must call the same methods whatever the values are.

use std::borrow::Cow;
use std::fmt::Display;
use std::ops::RangeInclusive;

use super::schema::{Draft, Presence};
use super::tree::Value;
use crate::body;
use crate::error::{MISTAKES_MAX, Problem};

mod findings;
mod free;

use findings::Pointer;
pub(super) use findings::{ValidationErrors, escape};

/// A type that a JSON object can be read into.
pub trait FromShape: Sized + Send + 'static {
    /// Largest body in bytes.
    const BODY_BYTES_MAX: usize = body::BODY_BYTES_MAX;

    /// Reads each field; fields that are left over are mistakes.
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self>;

    /// Completes a valid request from its body, for a type that keeps a part as it was written.
    fn with_body(self, _body: &[u8]) -> Result<Self, Problem> {
        Ok(self)
    }
}

/// Reads a whole body.
pub(super) fn read<T: FromShape>(value: Value<'_>, findings: &ValidationErrors) -> Option<T> {
    let body = Item { value, at: Pointer::Root, findings, excess_is_413: false, draft: None };
    body.object(T::from_shape)
}

/// A JSON object whose fields are being read.
pub struct Object<'a, 'v> {
    fields: Vec<(Cow<'v, str>, Value<'v>)>,
    at: Pointer<'a>,
    findings: &'a ValidationErrors,
    draft: Option<&'a Draft>,
}

impl std::fmt::Debug for Object<'_, '_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Values may be documents or keys; only the names are shown.
        f.debug_list().entries(self.fields.iter().map(|(key, _)| key)).finish()
    }
}

impl<'a> Object<'a, '_> {
    /// An object without fields, for a reader that describes itself.
    pub(super) fn described_in(draft: &'a Draft) -> Self {
        Self {
            fields: Vec::new(),
            at: Pointer::Root,
            findings: &draft.findings,
            draft: Some(draft),
        }
    }
}

impl<'v> Object<'_, 'v> {
    /// A field that must be present and not `null`.
    pub fn required<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(Item<'_, 'v>) -> Option<T>,
    ) -> Option<T> {
        if let Some(draft) = self.draft {
            return draft.field(name, Presence::Required, read);
        }
        match self.take(name) {
            Some(value) => self.item(name, value, read),
            None => {
                self.mistake(name, "is missing");
                None
            }
        }
    }

    /// A field that may be absent; `null` is the same as absent.
    pub fn optional<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(Item<'_, 'v>) -> Option<T>,
    ) -> Option<T> {
        if let Some(draft) = self.draft {
            return draft.field(name, Presence::Optional, read);
        }
        let value = self.take(name).filter(|value| *value != Value::Null)?;
        self.item(name, value, read)
    }

    /// A field where `null` means something: absent is `None`, `null` is `Some(None)`.
    pub fn nullable<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(Item<'_, 'v>) -> Option<T>,
    ) -> Option<Option<T>> {
        if let Some(draft) = self.draft {
            return draft.field(name, Presence::Nullable, read).map(Some);
        }
        let value = self.take(name)?;
        if value == Value::Null {
            return Some(None);
        }
        self.item(name, value, read).map(Some)
    }

    /// A documented field that this build does not support: its presence is a mistake.
    pub fn unsupported(&mut self, name: &str, why: &str) {
        if self.take(name).is_some_and(|value| value != Value::Null) {
            self.mistake(name, why);
        }
    }

    /// Notes a mistake at a field that only shows together with other fields.
    pub fn mistake(&self, name: &str, detail: impl Display) {
        self.findings.add(Pointer::Key(&self.at, name), detail);
    }

    /// Whether a field that was not read yet may have a value. For the schema, every field may.
    pub fn may_have(&self, name: &str) -> bool {
        self.draft.is_some()
            || self.fields.iter().any(|(key, value)| key == name && *value != Value::Null)
    }

    fn take(&mut self, name: &str) -> Option<Value<'v>> {
        let at = self.fields.iter().position(|(key, _)| key == name)?;
        // Order matters for the report of unknown fields only, and objects are short.
        Some(self.fields.remove(at).1)
    }

    fn item<T>(
        &self,
        name: &str,
        value: Value<'v>,
        read: impl FnOnce(Item<'_, 'v>) -> Option<T>,
    ) -> Option<T> {
        let at = Pointer::Key(&self.at, name);
        read(Item { value, at, findings: self.findings, excess_is_413: false, draft: None })
    }

    fn finish(self) {
        for (name, _) in self.fields.iter().take(MISTAKES_MAX) {
            self.findings.add_unknown(Pointer::Key(&self.at, name));
        }
    }
}

/// One value and its position in the body.
pub struct Item<'a, 'v> {
    value: Value<'v>,
    at: Pointer<'a>,
    findings: &'a ValidationErrors,
    excess_is_413: bool,
    draft: Option<&'a Draft>,
}

impl std::fmt::Debug for Item<'_, '_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.value.kind())
    }
}

impl<'a> Item<'a, '_> {
    /// An item without a value, for a reader that describes itself.
    pub(super) fn described_in(draft: &'a Draft) -> Self {
        let at = Pointer::Root;
        let findings = &draft.findings;
        Self { value: Value::Null, at, findings, excess_is_413: false, draft: Some(draft) }
    }
}

impl<'v> Item<'_, 'v> {
    /// Describes the value in the API document, where its name does not say enough.
    #[must_use]
    pub fn about(self, text: &'static str) -> Self {
        if let Some(draft) = self.draft {
            draft.about.set(Some(text));
        }
        self
    }

    /// An example for the API document, where the type does not have one.
    #[must_use]
    pub fn example(self, text: &'static str) -> Self {
        if let Some(draft) = self.draft {
            draft.example.set(Some(text));
        }
        self
    }

    /// Names the type of the value in the API document. Generated clients have a type of this name, so it stays.
    #[must_use]
    pub fn named(self, name: &'static str) -> Self {
        if let Some(draft) = self.draft {
            draft.name.set(Some(name));
        }
        self
    }

    /// Reports a value over the maximum of the next reader as 413 `too_large` instead of 422.
    #[must_use]
    pub fn excess_is_413(mut self) -> Self {
        self.excess_is_413 = true;
        self
    }

    /// Whether the value is a text, for a field that has a short form.
    pub fn is_text(&self) -> bool {
        matches!(self.value, Value::Text(_))
    }

    /// Notes a mistake at this value.
    pub fn wrong<T>(self, detail: impl Display) -> Option<T> {
        self.findings.add(self.at, detail);
        None
    }

    /// Text with this number of characters (Unicode scalar values) and any content.
    pub fn text(self, characters: RangeInclusive<usize>) -> Option<String> {
        if let Some(draft) = self.draft {
            return draft.text(&characters);
        }
        let (text, rest) = self.take_text()?;
        // Counting is skipped where the bytes already settle it.
        let count = if text.len() <= *characters.start() || text.len() > *characters.end() {
            text.chars().count()
        } else {
            text.len()
        };
        if *characters.start() == 1 && text.is_empty() {
            return rest.wrong("must not be empty");
        }
        rest.bounded(count, &characters, "characters")?;
        Some(text.into_owned())
    }

    /// Text that a parser accepts; the parser's error is the detail.
    pub fn parsed<T: 'static, E: Display>(
        self,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        if let Some(draft) = self.draft {
            return draft.parsed();
        }
        let (text, rest) = self.take_text()?;
        match parse(&text) {
            Ok(value) => Some(value),
            Err(cause) => rest.wrong(cause),
        }
    }

    /// One of a few words.
    pub fn one_of<T: Copy>(self, words: &[(&str, T)]) -> Option<T> {
        if let Some(draft) = self.draft {
            return draft.one_of(words);
        }
        let (text, rest) = self.take_text()?;
        match words.iter().find(|(word, _)| *word == text) {
            Some((_, value)) => Some(*value),
            None => {
                let words: Vec<_> = words.iter().map(|(word, _)| *word).collect();
                rest.wrong(format_args!("must be one of {}", words.join(", ")))
            }
        }
    }

    /// A whole number in a range. `1.0`, `"1"` and numbers beyond the type are mistakes.
    pub fn integer<T>(self, range: RangeInclusive<T>) -> Option<T>
    where
        T: Copy + PartialOrd + Display + TryFrom<i128>,
    {
        if let Some(draft) = self.draft {
            return draft.integer(&range);
        }
        let low = *range.start();
        let high = *range.end();
        let Value::Integer(number) = self.value else {
            if matches!(self.value, Value::LongInteger(_) | Value::Float(_)) {
                return self.wrong(format_args!("must be an integer, {low} to {high}"));
            }
            return self.expected("an integer");
        };
        match T::try_from(number).ok().filter(|number| range.contains(number)) {
            Some(number) => Some(number),
            None => self.wrong(format_args!("must be {low} to {high}")),
        }
    }

    /// Any number in a range.
    pub fn number(self, range: RangeInclusive<f64>) -> Option<f64> {
        if let Some(draft) = self.draft {
            return draft.number(&range);
        }
        let number = match self.value {
            Value::Integer(number) => number as f64,
            Value::LongInteger(number) | Value::Float(number) => number,
            Value::Null | Value::Bool(_) | Value::Text(_) | Value::List(_) | Value::Object(_) => {
                return self.expected("a number");
            }
        };
        if range.contains(&number) {
            return Some(number);
        }
        self.wrong(format_args!("must be {} to {}", range.start(), range.end()))
    }

    /// `true` or `false`.
    pub fn boolean(self) -> Option<bool> {
        if let Some(draft) = self.draft {
            return draft.boolean();
        }
        let Value::Bool(flag) = self.value else { return self.expected("a boolean") };
        Some(flag)
    }

    /// A boolean, or one of these words.
    pub fn boolean_or<T: Copy + From<bool>>(self, words: &[(&str, T)]) -> Option<T> {
        if let Some(draft) = self.draft {
            return draft.boolean_or(words);
        }
        if let Value::Bool(flag) = self.value {
            return Some(flag.into());
        }
        self.one_of(words)
    }

    /// An array with this number of items. All items are read, even after a bad one.
    pub fn list<T>(
        mut self,
        lengths: RangeInclusive<usize>,
        mut read: impl FnMut(Item<'_, 'v>) -> Option<T>,
    ) -> Option<Vec<T>> {
        if let Some(draft) = self.draft {
            return draft.list(&lengths, read);
        }
        let Value::List(items) = std::mem::replace(&mut self.value, Value::Null) else {
            return self.expected("an array");
        };
        let at = self.at;
        let findings = self.findings;
        self.bounded(items.len(), &lengths, "items")?;
        let mut list = Vec::with_capacity(items.len());
        for (index, value) in items.into_iter().enumerate() {
            let at = Pointer::Index(&at, index);
            list.extend(read(Item { value, at, findings, excess_is_413: false, draft: None }));
        }
        Some(list)
    }

    /// One value, or an array of such values.
    pub fn one_or_list<T>(
        self,
        most: usize,
        mut read: impl FnMut(Item<'_, 'v>) -> Option<T>,
    ) -> Option<Vec<T>> {
        match self.draft {
            Some(draft) => draft.one_or_list(most, read),
            None if matches!(self.value, Value::List(_)) => self.list(1..=most, read),
            None => read(self).map(|one| vec![one]),
        }
    }

    /// An object with known fields.
    pub fn object<T>(mut self, read: impl FnOnce(&mut Object<'_, 'v>) -> Option<T>) -> Option<T> {
        if let Some(draft) = self.draft {
            return draft.object(read);
        }
        let Value::Object(fields) = self.take_if_object()? else { return None };
        let mut object = Object { fields, at: self.at, findings: self.findings, draft: None };
        let value = read(&mut object);
        object.finish();
        value
    }

    /// An object whose keys are chosen by the client.
    pub fn map<T>(
        mut self,
        lengths: RangeInclusive<usize>,
        mut read: impl FnMut(&str, Item<'_, 'v>) -> Option<T>,
    ) -> Option<Vec<(String, T)>> {
        if let Some(draft) = self.draft {
            return draft.map(&lengths, read);
        }
        let Value::Object(fields) = self.take_if_object()? else { return None };
        let at = self.at;
        let findings = self.findings;
        self.bounded(fields.len(), &lengths, "fields")?;
        let mut map = Vec::with_capacity(fields.len());
        for (key, value) in fields {
            let at = Pointer::Key(&at, &key);
            let item = Item { value, at, findings, excess_is_413: false, draft: None };
            map.extend(read(&key, item).map(|value| (key.into_owned(), value)));
        }
        Some(map)
    }

    fn take_text(mut self) -> Option<(Cow<'v, str>, Self)> {
        let Value::Text(text) = &mut self.value else { return self.expected("a string") };
        let text = std::mem::take(text);
        Some((text, self))
    }

    fn take_if_object(&mut self) -> Option<Value<'v>> {
        if matches!(self.value, Value::Object(_)) {
            return Some(std::mem::replace(&mut self.value, Value::Null));
        }
        self.findings.add(self.at, format_args!("must be an object but is {}", self.value.kind()));
        None
    }

    fn bounded(self, got: usize, range: &RangeInclusive<usize>, unit: &str) -> Option<()> {
        if range.contains(&got) {
            return Some(());
        }
        let low = *range.start();
        let high = *range.end();
        if self.excess_is_413 && got > high {
            let detail = format!("must have {low} to {high} {unit} but has {got}");
            self.findings.note_excess(self.at, (high, got), detail);
            return None;
        }
        self.wrong(format_args!("must have {low} to {high} {unit} but has {got}"))
    }

    fn expected<T>(self, what: &str) -> Option<T> {
        if self.value == Value::Null {
            return self.wrong(format_args!("must be {what}, not null"));
        }
        let kind = self.value.kind();
        self.wrong(format_args!("must be {what} but is {kind}"))
    }
}
