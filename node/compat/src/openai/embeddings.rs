//! `POST /openai/v1/embeddings`: the vectors of texts, while the caller waits.

use actors::texts::words;
use axum::http::StatusCode;
use base64::Engine as _;
use documents::search::sent_texts;
use protocol::Name;
use protocol::documents::search::DEFAULT_ENCODER;
use protocol::windows::CHARACTERS_MAX;
use serde::Serialize;
use utoipa::ToSchema;
use web::app::App;
use web::auth::{Caller, SCAN};
use web::error::{HttpResult, Problem};
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::replies::IdempotentRequest;

use super::{OpenAiUsage, models};

/// Texts of one request, as at `OpenAI`. Frameworks fill their batches up to it.
const TEXTS_MAX: usize = 2_048;

#[derive(Clone, Copy, Debug)]
enum Encoding {
    Float,
    Base64,
}

/// Body of the request.
#[derive(Debug)]
pub(super) struct Embed {
    texts: Vec<String>,
    model: Option<String>,
    encoding: Encoding,
}

request_schemas!(Embed = "OpenAiEmbed");

impl FromShape for Embed {
    const BODY_BYTES_MAX: usize = crate::messages::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let texts = object.required("input", |input| {
            let input = input.about("Texts, not tokens").excess_is_413();
            input.one_or_list(TEXTS_MAX, |text| text.excess_is_413().text(1..=CHARACTERS_MAX))
        });
        let model = object.optional("model", |name| {
            models::any_name(name.about("An encoder; `default` is that of the search"))
        });
        let encodings = [("float", Encoding::Float), ("base64", Encoding::Base64)];
        let encoding = object.optional("encoding_format", |format| format.one_of(&encodings));
        object.unsupported("dimensions", "an encoder has a fixed number of dimensions");
        Some(Self {
            texts: texts?,
            model: model.filter(|name| name.as_str() != models::DEFAULT),
            encoding: encoding.unwrap_or(Encoding::Float),
        })
    }
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiEmbeddings {
    object: &'static str,
    data: Vec<OpenAiEmbedding>,
    model: String,
    usage: OpenAiUsage,
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiEmbedding {
    object: &'static str,
    index: usize,
    embedding: OpenAiVector,
}

/// Numbers, or their bytes as little-endian 32-bit floats in base64.
#[derive(Debug, Serialize, ToSchema)]
#[serde(untagged)]
enum OpenAiVector {
    Float(Vec<f32>),
    Base64(String),
}

/// The vectors of texts
#[utoipa::path(post, path = "/openai/v1/embeddings", tag = "openai", operation_id = "openai_embeddings",
    responses((status = 200, description = "A vector per text", body = OpenAiEmbeddings),
        (status = 404, response = ProblemResponse), (status = 409, response = ProblemResponse)))]
pub(super) async fn create(app: App, caller: Caller<SCAN>, body: Json<Embed>) -> HttpResult {
    let Embed { texts, model, encoding } = body.value;
    let model = model.as_deref().map(Name::parse).transpose().map_err(|_| Problem::not_found())?;
    caller.check_size(texts.len(), body.digests.bytes)?;
    let encoder = sent_texts::encoder(&app, &caller, model.as_ref()).await?;
    let write = caller.idempotent_write(body.digests);
    let compute = async |grant| {
        let (written, vectors) =
            sent_texts::embed(&app, &caller, &write, grant, encoder, &texts).await?;
        let data = vectors.iter().enumerate().map(|(index, vector)| OpenAiEmbedding {
            object: "embedding",
            index,
            embedding: encoding.of(vector),
        });
        let embeddings = OpenAiEmbeddings {
            object: "list",
            data: data.collect(),
            model: model.as_ref().map_or(DEFAULT_ENCODER, Name::as_str).to_owned(),
            usage: OpenAiUsage::of(texts.iter().map(|text| words(text)).sum(), 0),
        };
        Ok(written.respond(StatusCode::OK, &embeddings))
    };
    let once = IdempotentRequest::new(&app, &caller, body.digests)
        .demand(web::admission::documents(texts.len()));
    once.respond(compute).await
}

impl Encoding {
    fn of(self, vector: &[f32]) -> OpenAiVector {
        match self {
            Self::Float => OpenAiVector::Float(vector.to_vec()),
            Self::Base64 => {
                let bytes: Vec<u8> = vector.iter().flat_map(|one| one.to_le_bytes()).collect();
                OpenAiVector::Base64(base64::engine::general_purpose::STANDARD.encode(bytes))
            }
        }
    }
}
