//! The option `render`, which is a boolean or a word.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{ObjectBuilder, OneOfBuilder, Schema, Type};
use utoipa::{PartialSchema, ToSchema};

/// A rendered page is billed as this many pages.
pub const RENDERED_PAGE_UNITS: u32 = 5;

/// Whether the scripts of a page are run: `false`, `true` or `"auto"`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub enum Render {
    #[default]
    Off,
    Always,
    /// Only if the page has no text without them.
    Auto,
}

impl Render {
    #[must_use]
    pub fn is_off(&self) -> bool {
        *self == Self::Off
    }

    /// The most units of the meter `pages` that one page can cost.
    #[must_use]
    pub fn units_max(self) -> u32 {
        if self.is_off() { 1 } else { RENDERED_PAGE_UNITS }
    }
}

impl From<bool> for Render {
    fn from(is_on: bool) -> Self {
        if is_on { Self::Always } else { Self::Off }
    }
}

impl TryFrom<Value> for Render {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        if value == "auto" {
            return Ok(Self::Auto);
        }
        value.as_bool().map(Self::from).ok_or("must be true, false or auto")
    }
}

impl From<Render> for Value {
    fn from(render: Render) -> Self {
        match render {
            Render::Off => false.into(),
            Render::Always => true.into(),
            Render::Auto => "auto".into(),
        }
    }
}

impl PartialSchema for Render {
    fn schema() -> RefOr<Schema> {
        let flag = ObjectBuilder::new().schema_type(Type::Boolean);
        let word = ObjectBuilder::new().schema_type(Type::String).enum_values(Some(["auto"]));
        OneOfBuilder::new().item(flag).item(word).into()
    }
}

impl ToSchema for Render {}
