//! The `OpenAPI` 3.1 document. It is made from the descriptions of the handlers, so it always matches them.
//!
//! Every handler is described beside its code with `#[utoipa::path]` (see `health.rs`) and joins the table through
//! [`Operations`](crate::operations::Operations); [`document`] adds what all operations have in common.

use api::audit::Checkpoint;
use api::error::Problem as Body;
use api::users::UserRole;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderName, Method};
use axum::{Router, routing};
use utoipa::openapi::path::{Operation, Parameter, ParameterBuilder, ParameterIn, PathItem};
use utoipa::openapi::security::{
    ApiKey, ApiKeyValue, Http, HttpAuthScheme, SecurityRequirement, SecurityScheme,
};
use utoipa::openapi::{
    Components, Content, Info, KnownFormat, ObjectBuilder, OpenApi, OpenApiBuilder, Ref, RefOr,
    Required, Response, ResponseBuilder, Schema, SchemaFormat, Type,
};
use utoipa::{PartialSchema, ToResponse, ToSchema};

use crate::error::PROBLEM_JSON;
use crate::foreign::Interface;
use crate::json::Empty;
use crate::query::NoQuery;

mod sections;

/// Path of the document.
pub const PATH: &str = "/openapi.json";

const INTRODUCTION: &str = "Stores the documents of your customers, searches them, and answers \
    questions with citations.\n\nTo begin, authorize with an API key, store a text with \
    `POST /v1/documents`, and ask about it with `POST /v1/answers`.";

/// The response of every problem, for the annotations of handlers: `(status = 409, response = ProblemResponse)`.
#[derive(Debug)]
pub struct ProblemResponse;

impl<'r> ToResponse<'r> for ProblemResponse {
    fn response() -> (&'r str, RefOr<Response>) {
        let schema = RefOr::Ref(Ref::from_schema_name(Body::name()));
        let response = ResponseBuilder::new()
            .description("A problem; `code` says which")
            .content(PROBLEM_JSON, Content::new(Some(schema)))
            .build();
        ("Problem", response.into())
    }
}

/// A body of any bytes, for the annotations of handlers.
#[derive(Debug)]
pub struct Binary;

impl PartialSchema for Binary {
    fn schema() -> RefOr<Schema> {
        let format = Some(SchemaFormat::KnownFormat(KnownFormat::Binary));
        ObjectBuilder::new().schema_type(Type::String).format(format).into()
    }
}

impl ToSchema for Binary {}

/// The document without operations.
pub(crate) fn base() -> OpenApi {
    let mut info = Info::new("skep", env!("CARGO_PKG_VERSION"));
    info.description = Some(INTRODUCTION.to_owned());
    let mut components = Components::new();
    let mut schemas = Vec::new();
    add::<Body>(&mut schemas);
    // The last line of an audit export; no route responds with it alone.
    add::<Checkpoint>(&mut schemas);
    // The released SDKs have this type for the names of the fixed roles.
    add::<UserRole>(&mut schemas);
    components.schemas.extend(schemas);
    let (name, response) = ProblemResponse::response();
    components.responses.insert(name.to_owned(), response);
    let bearer = Http::builder()
        .scheme(HttpAuthScheme::Bearer)
        .description(Some("A key of a tenant (`sk_live_…`) or an operator (`sk_admin_…`), or the access token of a user"))
        .build();
    components.add_security_scheme(BEARER, SecurityScheme::Http(bearer));
    let description =
        "The same key in a header of its own. Two credentials in one request are refused.";
    let header = ApiKey::Header(ApiKeyValue::with_description("X-API-Key", description));
    components.add_security_scheme(API_KEY, SecurityScheme::ApiKey(header));
    OpenApiBuilder::new().info(info).components(Some(components)).build()
}

fn add<T: ToSchema>(schemas: &mut Vec<(String, RefOr<Schema>)>) {
    T::schemas(schemas);
    schemas.push((T::name().into_owned(), T::schema()));
}

/// The two ways to send an API key; a request needs one of them.
const BEARER: &str = "bearer";
const API_KEY: &str = "api_key";

/// The ways to send a credential.
pub(crate) fn credentials() -> Vec<SecurityRequirement> {
    let no_scopes: [&str; 0] = [];
    [BEARER, API_KEY].map(|name| SecurityRequirement::new(name, no_scopes)).into()
}

/// The operations of one path, with their methods.
pub(crate) fn operations_mut(
    item: &mut PathItem,
) -> impl Iterator<Item = (Method, &mut Operation)> {
    let all = [
        (Method::GET, &mut item.get),
        (Method::PUT, &mut item.put),
        (Method::POST, &mut item.post),
        (Method::DELETE, &mut item.delete),
        (Method::PATCH, &mut item.patch),
    ];
    all.into_iter().filter_map(|(method, operation)| Some((method, operation.as_mut()?)))
}

pub(crate) fn has_parameter(operation: &Operation, is_it: impl Fn(&Parameter) -> bool) -> bool {
    operation.parameters.iter().flatten().any(|it| matches!(it, RefOr::T(it) if is_it(it)))
}

/// Completes the bodies and the responses of every operation. A response is added only if the handler does not
/// describe that status itself.
pub fn document(mut openapi: OpenApi, interfaces: &'static [Interface]) -> OpenApi {
    let mut components = openapi.components.take().unwrap_or_default();
    for (path, item) in &mut openapi.paths.paths {
        for (method, operation) in operations_mut(item) {
            settle_body(operation, &components);
            if Interface::of(interfaces, path).is_some() {
                describe_as_lenient(operation);
            }
            let shared = RefOr::Ref(Ref::from_response_name("Problem"));
            let is_cached =
                method == Method::GET && has_parameter(operation, |it| it.name == "If-None-Match");
            let responses = &mut operation.responses.responses;
            if is_cached {
                let unchanged = Response::new("It has an entity tag of `If-None-Match`");
                responses.entry("304".to_owned()).or_insert_with(|| unchanged.into());
            }
            if path.contains('{') {
                responses.entry("404".to_owned()).or_insert_with(|| shared.clone());
            }
            responses.entry("default".to_owned()).or_insert(shared);
        }
    }
    components.schemas.remove(&*Empty::name());
    refer_to_items(&mut components);
    openapi.components = Some(components);
    openapi.tags = Some(sections::tags());
    openapi
}

/// Replaces the item schema that `utoipa` inlines in each [`List`](api::List) by a reference, so that
/// generated clients use the named type.
fn refer_to_items(components: &mut Components) {
    let names: Vec<String> = components.schemas.keys().cloned().collect();
    for item in &names {
        let Some(list) = components.schemas.get_mut(&format!("List_{item}")) else { continue };
        let RefOr::T(Schema::Object(list)) = list else { continue };
        if let Some(RefOr::T(Schema::Array(data))) = list.properties.get_mut("data") {
            data.items = Ref::from_schema_name(item).into();
        }
    }
}

/// Marks a request body as optional if no field is required, and removes it if it has no fields.
fn settle_body(operation: &mut Operation, components: &Components) {
    let Some(RefOr::T(body)) = &mut operation.request_body else { return };
    let Some(RefOr::T(content)) = body.content.get("application/json") else { return };
    let Some(RefOr::Ref(schema)) = &content.schema else { return };
    let name = schema.ref_location.rsplit('/').next().unwrap_or_default();
    let Some(RefOr::T(Schema::Object(object))) = components.schemas.get(name) else { return };
    if object.required.is_empty() {
        body.required = Some(Required::False);
    }
    if object.properties.is_empty() {
        operation.request_body = None;
    }
}

/// Says that the body may have unknown fields. Its schema cannot say so, because native routes share some schemas.
fn describe_as_lenient(operation: &mut Operation) {
    let Some(RefOr::T(body)) = &mut operation.request_body else { return };
    let note = "`additionalProperties: false` does not apply here: unknown fields are ignored, and the \
                response names them in `Skep-Ignored`.";
    if body.content.contains_key("application/json") {
        let own = body.description.take().map(|own| format!("{own}\n\n"));
        body.description = Some(own.unwrap_or_default() + note);
    }
}

/// An optional request header.
pub fn header(name: &str, description: &str) -> Parameter {
    ParameterBuilder::new()
        .name(name)
        .parameter_in(ParameterIn::Header)
        .required(Required::False)
        .description(Some(description))
        .schema(Some(String::schema()))
        .build()
}

/// Serves the document; `text` is rendered once, at start.
pub fn router<S: Clone + Send + Sync + 'static>(
    openapi: &OpenApi,
) -> Result<Router<S>, serde_json::Error> {
    let text: bytes::Bytes = openapi.to_json()?.into();
    let headers: [(HeaderName, &str); 1] = [(CONTENT_TYPE, "application/json")];
    let serve = async move |_: NoQuery| (headers.clone(), text.clone());
    Ok(Router::new().route(PATH, routing::get(serve)))
}
