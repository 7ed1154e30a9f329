//! The `OpenAPI` 3.1 document. It is made from the descriptions of the handlers, so it always matches them.
//!
//! Every handler is described beside its code with `#[utoipa::path]` (see `health.rs`) and joins the table through
//! `routes!`; [`document`] adds what all operations have in common.

use api::audit::Checkpoint;
use api::error::Problem as Body;
use api::users::UserRole;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderName, Method};
use axum::{Router, routing};
use utoipa::openapi::path::{Operation, Parameter, ParameterBuilder, ParameterIn};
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
use crate::rights;

/// Path of the document.
pub const PATH: &str = "/openapi.json";

/// The response of every problem, for the annotations of handlers: `(status = 404, response = ProblemResponse)`.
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

/// The document to begin a route table with: `OpenApiRouter::with_openapi(openapi::base())`.
pub fn base() -> OpenApi {
    let mut info = Info::new("skep", env!("CARGO_PKG_VERSION"));
    info.description = Some("Document ML back end, replicated, in one binary.".to_owned());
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

/// Extension that names the right which an operator key needs for a route.
const OPERATOR_RIGHT: &str = "x-operator-right";

/// Routes with this tag take no credential.
const OPERATIONS: &str = "operations";
/// Routes with this tag take no credential, and so have no scope for an Idempotency-Key.
const SIGN_IN: &str = "sign-in";
/// This route takes no credential either: it makes the first key.
const INIT: &str = "/admin/v1/init";
/// Routes below this path take a signature instead of a credential.
const SIGNED: &str = "/signed/";
/// This route takes any key, without a tenant.
const WHOAMI: &str = "/v1/whoami";
/// Tags of routes that only operators can use.
const OF_OPERATORS: [&str; 3] = ["tenants", "plans", "models"];

/// Writes that accept no Idempotency-Key.
const NO_IDEMPOTENCY_KEY: [&str; 1] = [INIT];

/// Adds the common parameters and responses to every operation. A response is added only if the handler does not
/// describe that status itself.
pub fn document(mut openapi: OpenApi) -> OpenApi {
    let mut components = openapi.components.take().unwrap_or_default();
    for (path, item) in &mut openapi.paths.paths {
        if !NO_IDEMPOTENCY_KEY.contains(&path.as_str()) && !path.starts_with(SIGNED) {
            let writes = [&mut item.put, &mut item.post, &mut item.delete, &mut item.patch];
            for operation in writes.into_iter().flatten().filter(|it| !is_anonymous(it)) {
                operation.parameters.get_or_insert_default().push(idempotency_key().into());
            }
        }
        let operations = [
            (Method::GET, &mut item.get),
            (Method::PUT, &mut item.put),
            (Method::POST, &mut item.post),
            (Method::DELETE, &mut item.delete),
            (Method::PATCH, &mut item.patch),
        ];
        for (method, operation) in operations {
            let Some(operation) = operation else { continue };
            guard(&method, path, operation);
            settle_body(operation, &components);
            if Interface::of(path).is_some() {
                describe_as_lenient(operation);
            }
            let shared = RefOr::Ref(Ref::from_response_name("Problem"));
            let responses = &mut operation.responses.responses;
            responses.entry("default".to_owned()).or_insert(shared);
        }
    }
    components.schemas.remove(&*Empty::name());
    refer_to_items(&mut components);
    openapi.components = Some(components);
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

/// Whether a route serves people who sign in, or the payment provider.
fn is_anonymous(operation: &Operation) -> bool {
    has_tag(operation, SIGN_IN) || has_tag(operation, "provider")
}

/// Adds the credentials and the operator right that an operation needs, and `X-Tenant-Id` on the routes of tenants.
fn guard(method: &Method, path: &str, operation: &mut Operation) {
    let is_tagged = |wanted: &str| has_tag(operation, wanted);
    if is_tagged(OPERATIONS) || is_anonymous(operation) || path.starts_with(SIGNED) || path == INIT
    {
        operation.security = Some(Vec::new());
        return;
    }
    let is_of_tenants =
        !path.starts_with("/admin/") && path != WHOAMI && !OF_OPERATORS.into_iter().any(is_tagged);
    let no_scopes: [&str; 0] = [];
    let either = [BEARER, API_KEY].map(|name| SecurityRequirement::new(name, no_scopes));
    operation.security = Some(either.into());
    let right = rights::needed(method, path).name();
    operation.extensions.get_or_insert_default().insert(OPERATOR_RIGHT.to_owned(), right.into());
    if is_of_tenants {
        let description = "The tenant that an operator acts for. With a tenant's key it is refused";
        operation
            .parameters
            .get_or_insert_default()
            .push(header("X-Tenant-Id", description).into());
    }
}

fn has_tag(operation: &Operation, wanted: &str) -> bool {
    operation.tags.iter().flatten().any(|tag| tag == wanted)
}

fn idempotency_key() -> Parameter {
    header(
        "Idempotency-Key",
        "Makes the call repeatable: the same key gives the first answer again",
    )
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
