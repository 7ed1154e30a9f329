//! Schemas of request types. A reader of [`shape`](super::shape) runs once without a body, and each of its calls
//! notes here what it accepts. So the checks and the API document are the same code and cannot differ; structs
//! with derived schemas would need a second library that validates, and neither reports all mistakes at once.

use std::any::TypeId;
use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::ops::RangeInclusive;

use protocol::{BackupId, Digest, JobId, Name, NodeId, TenantId, Time};
use utoipa::PartialSchema;
use utoipa::openapi::schema::{
    AdditionalProperties, ArrayBuilder, ObjectBuilder, OneOfBuilder, RefBuilder, Schema,
    SchemaFormat, SchemaType, Type,
};
use utoipa::openapi::{KnownFormat, RefOr};

use super::shape::{FromShape, Item, Object, ValidationErrors};

/// Schemas by name.
pub type Components = Vec<(String, RefOr<Schema>)>;

/// Gives request types their schemas and the names of these: `request_schemas!(Type = "Name")`. Generated
/// clients have types of these names, so a name stays.
#[macro_export]
macro_rules! request_schemas {
    ($($body:ty = $name:literal),+ $(,)?) => {$(
        impl utoipa::PartialSchema for $body {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::schema::Schema> {
                $crate::json::readers::note::<Self>($name);
                $crate::json::schema::describe::<Self>().0
            }
        }

        impl utoipa::ToSchema for $body {
            fn name() -> std::borrow::Cow<'static, str> {
                $name.into()
            }

            fn schemas(schemas: &mut $crate::json::schema::Components) {
                schemas.extend($crate::json::schema::describe::<Self>().1);
            }
        }
    )+};
}
pub use request_schemas;

/// The schema of a request type, and those to which it refers.
pub fn describe<T: FromShape>() -> (RefOr<Schema>, Components) {
    let body = Draft::default();
    // Without a body there is no value.
    let _ = Item::described_in(&body).object(T::from_shape);
    let all = Draft::default();
    let schema = all.adopt(body);
    (schema, all.components.into_inner())
}

/// Whether a field may be absent or `null`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    Required,
    /// The parser also accepts `null`, but it means the same as absence. Clients need not know two ways.
    Optional,
    Nullable,
}

/// The schema of one value while its reader runs. The methods have the names of those of [`Item`]; they return a
/// value with which the reader goes on, or `None` like for a mistake.
#[derive(Default)]
pub(super) struct Draft {
    schema: RefCell<RefOr<Schema>>,
    pub(super) about: Cell<Option<&'static str>>,
    pub(super) example: Cell<Option<&'static str>>,
    pub(super) name: Cell<Option<&'static str>>,
    components: RefCell<Components>,
    /// Mistakes that a reader notes by itself; they mean nothing here.
    pub(super) findings: ValidationErrors,
}

impl Draft {
    pub(super) fn text(&self, characters: &RangeInclusive<usize>) -> Option<String> {
        let text = ObjectBuilder::new().schema_type(Type::String);
        let text = text.min_length(Some(*characters.start()));
        self.set(text.max_length(Some(*characters.end())));
        Some(String::new())
    }

    pub(super) fn parsed<T: 'static>(&self) -> Option<T> {
        self.set(of_text::<T>());
        None
    }

    pub(super) fn one_of<T: Copy>(&self, words: &[(&str, T)]) -> Option<T> {
        self.set(of_words(words));
        words.first().map(|(_, value)| *value)
    }

    /// The value is the largest, because the range of a later field may depend on it.
    pub(super) fn integer<T: Copy + Display>(&self, range: &RangeInclusive<T>) -> Option<T> {
        self.set(of_integer(range));
        Some(*range.end())
    }

    pub(super) fn number(&self, range: &RangeInclusive<f64>) -> Option<f64> {
        let number = ObjectBuilder::new().schema_type(Type::Number);
        self.set(number.minimum(Some(*range.start())).maximum(Some(*range.end())));
        Some(*range.end())
    }

    pub(super) fn boolean(&self) -> Option<bool> {
        self.set(ObjectBuilder::new().schema_type(Type::Boolean));
        Some(true)
    }

    pub(super) fn boolean_or<T: Copy>(&self, words: &[(&str, T)]) -> Option<T> {
        let word = Self::default();
        let value = word.one_of(words);
        let flag = ObjectBuilder::new().schema_type(Type::Boolean);
        self.set(OneOfBuilder::new().item(flag).item(self.adopt(word)));
        value
    }

    pub(super) fn json(&self) -> Option<serde_json::Value> {
        self.set(ObjectBuilder::new().schema_type(SchemaType::AnyValue));
        Some(serde_json::Value::Null)
    }

    pub(super) fn any_object(&self) -> Option<serde_json::Value> {
        self.set(ObjectBuilder::new().schema_type(Type::Object));
        Some(serde_json::Map::new().into())
    }

    pub(super) fn list<'v, T>(
        &self,
        lengths: &RangeInclusive<usize>,
        mut read: impl FnMut(Item<'_, 'v>) -> Option<T>,
    ) -> Option<Vec<T>> {
        let item = Self::default();
        let value = read(Item::described_in(&item));
        let list = ArrayBuilder::new().items(self.adopt(item));
        self.set(list.min_items(Some(*lengths.start())).max_items(Some(*lengths.end())));
        Some(value.into_iter().collect())
    }

    pub(super) fn one_or_list<'v, T>(
        &self,
        most: usize,
        mut read: impl FnMut(Item<'_, 'v>) -> Option<T>,
    ) -> Option<Vec<T>> {
        let item = Self::default();
        let value = read(Item::described_in(&item));
        let one = self.adopt(item);
        let list = ArrayBuilder::new().items(one.clone()).min_items(Some(1)).max_items(Some(most));
        self.set(OneOfBuilder::new().item(one).item(list));
        Some(value.into_iter().collect())
    }

    pub(super) fn object<'v, T>(
        &self,
        read: impl FnOnce(&mut Object<'_, 'v>) -> Option<T>,
    ) -> Option<T> {
        let no_others = Some(AdditionalProperties::FreeForm(false));
        self.set(ObjectBuilder::new().additional_properties(no_others));
        read(&mut Object::described_in(self))
    }

    pub(super) fn map<'v, T>(
        &self,
        lengths: &RangeInclusive<usize>,
        mut read: impl FnMut(&str, Item<'_, 'v>) -> Option<T>,
    ) -> Option<Vec<(String, T)>> {
        let item = Self::default();
        let value = read("key", Item::described_in(&item));
        let map = ObjectBuilder::new().additional_properties(Some(self.adopt(item)));
        self.set(map.min_properties(Some(*lengths.start())).max_properties(Some(*lengths.end())));
        Some(value.map(|value| ("key".to_owned(), value)).into_iter().collect())
    }

    /// Adds a field to the schema of an object.
    pub(super) fn field<'v, T>(
        &self,
        name: &str,
        presence: Presence,
        read: impl FnOnce(Item<'_, 'v>) -> Option<T>,
    ) -> Option<T> {
        let field = Self::default();
        let value = read(Item::described_in(&field));
        let schema = self.adopt(field);
        let schema = if presence == Presence::Nullable { nullable(schema) } else { schema };
        if let RefOr::T(Schema::Object(object)) = &mut *self.schema.borrow_mut() {
            object.properties.insert(name.to_owned(), schema);
            if presence == Presence::Required {
                object.required.push(name.to_owned());
            }
        }
        value
    }

    fn set(&self, schema: impl Into<RefOr<Schema>>) {
        self.schema.replace(schema.into());
    }

    /// Completes the schema of a value inside of this one. If it has a name, it becomes a component.
    fn adopt(&self, inner: Self) -> RefOr<Schema> {
        let mut components = self.components.borrow_mut();
        components.extend(inner.components.into_inner());
        let about = inner.about.get().filter(|text| !text.is_empty());
        let mut schema = inner.schema.into_inner();
        if let Some(name) = inner.name.get() {
            components.push((name.to_owned(), schema));
            return RefBuilder::new().ref_location_from_schema_name(name).description(about).into();
        }
        if let RefOr::T(Schema::Object(object)) = &mut schema {
            object.description = about.map(str::to_owned);
            object.examples.extend(inner.example.get().map(Into::into));
        } else if let RefOr::T(Schema::Array(array)) = &mut schema {
            array.description = about.map(str::to_owned);
        } else if let RefOr::T(Schema::OneOf(choice)) = &mut schema {
            choice.description = about.map(str::to_owned);
        }
        schema
    }
}

fn nullable(mut schema: RefOr<Schema>) -> RefOr<Schema> {
    let or_null = |kind: &mut SchemaType| {
        if let SchemaType::Type(only) = kind {
            *kind = SchemaType::Array(vec![only.clone(), Type::Null]);
        }
    };
    if let RefOr::T(Schema::Object(object)) = &mut schema {
        or_null(&mut object.schema_type);
        object.enum_values.iter_mut().for_each(|words| words.push(serde_json::Value::Null));
        return schema;
    }
    if let RefOr::T(Schema::Array(array)) = &mut schema {
        or_null(&mut array.schema_type);
        return schema;
    }
    let null = ObjectBuilder::new().schema_type(Type::Null);
    OneOfBuilder::new().item(schema).item(null).into()
}

/// The schema of a text that is parsed to a type. A type that is not listed here is any text.
pub fn of_text<T: 'static>() -> RefOr<Schema> {
    fn of<T: PartialSchema + 'static>() -> (TypeId, fn() -> RefOr<Schema>) {
        (TypeId::of::<T>(), T::schema)
    }
    let known = [
        of::<Name>(),
        of::<Time>(),
        of::<TenantId>(),
        of::<JobId>(),
        of::<BackupId>(),
        of::<NodeId>(),
        of::<Digest>(),
    ];
    let found = known.into_iter().find(|(id, _)| *id == TypeId::of::<T>());
    found.map_or_else(String::schema, |(_, schema)| schema())
}

/// The schema of one of a few words.
pub fn of_words<T>(words: &[(&str, T)]) -> ObjectBuilder {
    let text = ObjectBuilder::new().schema_type(Type::String);
    text.enum_values(Some(words.iter().map(|(word, _)| *word)))
}

/// The schema of an integer in a range. A limit that no client can hold is left out.
pub fn of_integer<T: Display>(range: &RangeInclusive<T>) -> ObjectBuilder {
    let limit = |limit: &T| limit.to_string().parse::<i64>().ok();
    let low = limit(range.start());
    let high = limit(range.end());
    let is_short = high.is_some_and(|high| i32::try_from(high).is_ok());
    let format = if is_short { KnownFormat::Int32 } else { KnownFormat::Int64 };
    let integer = ObjectBuilder::new().schema_type(Type::Integer).minimum(low).maximum(high);
    integer.format(Some(SchemaFormat::KnownFormat(format)))
}
