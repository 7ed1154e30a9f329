//! The service that issues the credentials of a role, as the transport of a provider of `object_store`.
//!
//! Invariants: every request goes to the configured origin. An error has the status and the code of a response, and
//! never its message, which may quote a token.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Method, StatusCode, Uri};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientOptions, RetryConfig};
use serde_json::json;
use url::form_urlencoded;

use super::{Role, RoleError};
use crate::credentials::FILE_BYTES_MAX;
use crate::origin::{Origin, SendError, is_temporary};

const RETRIES_MAX: usize = 3;
/// No retry begins after this time.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// Errors of STS with status 400 after which the same request may succeed.
const TEMPORARY: [&str; 2] = ["Throttling", "IDPCommunicationError"];
const CODE_BYTES_MAX: usize = 64;

pub(super) struct Issuer {
    /// `s3` or `kms`.
    pub(super) section: &'static str,
    pub(super) origin: Origin,
    /// On ECS, its path is a secret.
    pub(super) url: Uri,
    pub(super) protocol: Protocol,
}

pub(super) enum Protocol {
    WebIdentity {
        arn: String,
        token_file: String,
    },
    Container {
        token_file: Option<String>,
    },
    Instance,
    /// A pod or an instance has one role of its own, with which it takes others.
    AssumeRole {
        own: Role,
        arn: String,
        region: String,
    },
}

#[derive(Debug, Clone)]
struct Transport(Arc<Issuer>);

impl Issuer {
    /// The library gives out its providers only as a part of a client for a bucket.
    pub(super) fn provider(self: &Arc<Self>) -> Result<AwsCredentialProvider, RoleError> {
        let retries = RetryConfig {
            max_retries: RETRIES_MAX,
            retry_timeout: RETRY_TIMEOUT,
            ..RetryConfig::default()
        };
        let builder = AmazonS3Builder::new()
            .with_bucket_name("unused")
            .with_retry(retries)
            .with_http_connector(Transport(self.clone()));
        let url = self.url.to_string();
        let builder = match &self.protocol {
            Protocol::WebIdentity { arn, token_file } => builder
                .with_config(AmazonS3ConfigKey::RoleArn, arn)
                .with_config(AmazonS3ConfigKey::WebIdentityTokenFile, token_file)
                .with_config(AmazonS3ConfigKey::StsEndpoint, url),
            // The provider for ECS sends one request, which `prepare` replaces. That for EKS panics on a token file
            // with a line break, and there is none for `AssumeRole`.
            Protocol::Container { .. } | Protocol::AssumeRole { .. } => {
                builder.with_config(AmazonS3ConfigKey::ContainerCredentialsRelativeUri, "/")
            }
            Protocol::Instance => builder.with_metadata_endpoint(url.trim_end_matches('/')),
        };
        let client = builder.build().map_err(|error| RoleError::Invalid(error.to_string()))?;
        Ok(client.credentials().clone())
    }

    pub(super) fn check(&self) -> Result<(), RoleError> {
        if let Protocol::AssumeRole { own, .. } = &self.protocol {
            return own.check();
        }
        self.token_file().map_or(Ok(()), |file| read_token(self.section, file).map(drop))
    }

    /// Reads the token for each renewal, because Kubernetes replaces it.
    pub(super) async fn token(&self) -> Result<Option<String>, RoleError> {
        let Some(file) = self.token_file().map(str::to_owned) else { return Ok(None) };
        let section = self.section;
        let read = tokio::task::spawn_blocking(move || read_token(section, &file)).await;
        read.map_err(|error| RoleError::Unavailable(error.to_string()))?.map(Some)
    }

    pub(super) fn unexpected(&self) -> RoleError {
        RoleError::Refused(format!("{self:?} answered without credentials"))
    }

    fn token_file(&self) -> Option<&str> {
        match &self.protocol {
            Protocol::WebIdentity { token_file, .. } => Some(token_file),
            Protocol::Container { token_file } => token_file.as_deref(),
            Protocol::Instance | Protocol::AssumeRole { .. } => None,
        }
    }

    async fn exchange(&self, request: HttpRequest) -> Result<String, RoleError> {
        let request = self.prepare(request).await?;
        let asks_for_name = request.method() == Method::PUT || request.uri().path().ends_with('/');
        let response = self.origin.send(request).await.map_err(|error| self.unanswered(&error))?;
        let text = String::from_utf8_lossy(response.body());
        let text = text.trim();
        if !response.status().is_success() {
            return Err(self.failure(response.status(), text));
        }
        match self.protocol {
            // The provider puts the token and the name of the role into its next request unchecked.
            Protocol::Instance if asks_for_name && !is_name(text) => Err(self.unexpected()),
            Protocol::AssumeRole { .. } => Ok(as_container_credentials(text)),
            Protocol::WebIdentity { .. } | Protocol::Container { .. } | Protocol::Instance => {
                Ok(text.to_owned())
            }
        }
    }

    async fn prepare(&self, mut request: HttpRequest) -> Result<HttpRequest, RoleError> {
        let token = self.token().await?;
        match &self.protocol {
            Protocol::Instance => {}
            Protocol::Container { .. } => {
                *request.uri_mut() = self.url.clone();
                if let Some(token) = token.and_then(|token| HeaderValue::try_from(token).ok()) {
                    request.headers_mut().insert(AUTHORIZATION, token);
                }
            }
            // The provider has the token in the URL, where proxies would log it.
            Protocol::WebIdentity { arn, .. } => {
                request = self.sts_request("AssumeRoleWithWebIdentity", arn, token);
            }
            Protocol::AssumeRole { own, arn, region } => {
                let credential = own.current().await?;
                request = self.sts_request("AssumeRole", arn, None);
                AwsAuthorizer::new(&credential, "sts", region)
                    .try_authorize(&mut request, None)
                    .map_err(|_| own.issuer.unexpected())?;
            }
        }
        Ok(request)
    }

    fn sts_request(&self, action: &str, arn: &str, token: Option<String>) -> HttpRequest {
        let form = form_urlencoded::Serializer::new(String::new())
            .append_pair("Action", action)
            .append_pair("Version", "2011-06-15")
            .append_pair("RoleArn", arn)
            .append_pair("RoleSessionName", &format!("skep-{}", self.section))
            .extend_pairs(token.map(|token| ("WebIdentityToken", token)))
            .finish();
        let mut request = HttpRequest::new(form.into());
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.url.clone();
        let kind = HeaderValue::from_static("application/x-www-form-urlencoded");
        request.headers_mut().insert(CONTENT_TYPE, kind);
        request
    }

    fn unanswered(&self, error: &SendError) -> RoleError {
        let why = format!("{self:?} {error}");
        match error {
            SendError::Unreachable(_) | SendError::Slow => RoleError::Unavailable(why),
            SendError::Tls(_) => RoleError::Refused(why),
        }
    }

    fn failure(&self, status: StatusCode, body: &str) -> RoleError {
        let code =
            element(body, "Code").filter(|code| code.len() <= CODE_BYTES_MAX && is_name(code));
        let code = code.or_else(|| status.canonical_reason()).unwrap_or_default();
        let why = format!("{self:?} answered {} {code}", status.as_u16());
        if is_temporary(status) || TEMPORARY.contains(&code) {
            return RoleError::Unavailable(why);
        }
        RoleError::Refused(why)
    }
}

fn read_token(section: &str, file: &str) -> Result<String, RoleError> {
    let refused = |why: &str| RoleError::Refused(format!("{section}.role: {file}: {why}"));
    let text = formats::text::read(Path::new(file), FILE_BYTES_MAX);
    let text = text.map_err(|error| refused(&error.to_string()))?;
    let token = text.content.trim();
    if token.is_empty() || HeaderValue::from_str(token).is_err() {
        return Err(refused("must have a token in one line"));
    }
    Ok(token.to_owned())
}

/// Converts a response of STS into the form that the provider for ECS reads.
fn as_container_credentials(xml: &str) -> String {
    let credentials = json!({
        "AccessKeyId": element(xml, "AccessKeyId"),
        "SecretAccessKey": element(xml, "SecretAccessKey"),
        "Token": element(xml, "SessionToken"),
        "Expiration": element(xml, "Expiration"),
    });
    credentials.to_string()
}

fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    rest.split_once('<').map(|(text, _)| text.trim())
}

/// Whether a text has only the characters of IAM names and of base64.
fn is_name(text: &str) -> bool {
    const BYTES_MAX: usize = 4096;
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"+=,.@_-/".contains(&byte);
    (1..=BYTES_MAX).contains(&text.len()) && text.bytes().all(is_allowed)
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

impl HttpService for Transport {
    fn call<'a, 'b>(
        &'a self,
        request: HttpRequest,
    ) -> BoxFuture<'b, Result<HttpResponse, HttpError>>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(async move {
            match self.0.exchange(request).await {
                Ok(body) => Ok(HttpResponse::new(body.into())),
                // The provider retries this kind.
                Err(error @ RoleError::Unavailable(_)) => {
                    Err(HttpError::new(HttpErrorKind::Request, error))
                }
                Err(error) => Err(HttpError::new(HttpErrorKind::Unknown, error)),
            }
        })
    }
}

impl fmt::Debug for Issuer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.protocol {
            Protocol::WebIdentity { .. } | Protocol::AssumeRole { .. } => "STS",
            Protocol::Container { .. } => "the credentials agent",
            Protocol::Instance => "the metadata service",
        };
        write!(f, "{}.role: {name} at {}", self.section, self.origin)
    }
}
