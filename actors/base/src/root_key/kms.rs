//! A root key in AWS KMS.

use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::Request;
use object_store::aws::AwsAuthorizer;
use serde_json::{Value, json};

use super::service::{Response, Service};
use super::{RootKeyError, Variables, decode_key, refused};
use crate::credentials::{CredentialSettings, Credentials, CredentialsError, RoleError};
use crate::origin::{self, is_temporary};

pub(super) const KIND: &str = "aws-kms";
/// The variables that replace the endpoint of the region, the stronger one first.
const ENDPOINTS: [&str; 2] = ["AWS_ENDPOINT_URL_KMS", "AWS_ENDPOINT_URL"];
/// Errors with status 400 after which the same request may succeed.
const TEMPORARY: [&str; 2] = ["ThrottlingException", "LimitExceededException"];

/// A symmetric key. It never leaves KMS.
pub(super) struct KmsKey {
    service: Service,
    arn: String,
    region: String,
    credentials: Arc<Credentials>,
}

impl KmsKey {
    /// Rejects aliases: when one is moved, the keys that were wrapped before no longer open.
    pub(super) fn parse(
        arn: &str,
        credentials: CredentialSettings<'_>,
        variable: Variables<'_>,
    ) -> Result<Self, RootKeyError> {
        let malformed = || refused("must be aws-kms:arn:aws:kms:REGION:ACCOUNT:key/ID");
        let parts: Vec<&str> = arn.split(':').collect();
        let ["arn", partition, "kms", region, account, resource] = parts[..] else {
            return Err(malformed());
        };
        let id = resource.strip_prefix("key/").ok_or_else(malformed)?;
        if ![partition, region, account, id].into_iter().all(is_word) {
            return Err(malformed());
        }
        Ok(Self {
            service: endpoint(region, variable)?,
            arn: arn.to_owned(),
            region: region.to_owned(),
            credentials: Arc::new(Credentials::select(credentials, region, variable)?),
        })
    }

    pub(super) async fn encrypt(&self, key: &[u8; 32]) -> Result<String, RootKeyError> {
        let body = self.call("Encrypt", json!({ "Plaintext": BASE64.encode(key) })).await?;
        let text = body["CiphertextBlob"].as_str().filter(|text| BASE64.decode(text).is_ok());
        text.map(str::to_owned).ok_or_else(|| self.service.unexpected())
    }

    pub(super) async fn decrypt(&self, text: &str) -> Result<[u8; 32], RootKeyError> {
        let body = self.call("Decrypt", json!({ "CiphertextBlob": text })).await?;
        // A ciphertext names its key, and some services use that one in place of the key of the request.
        if body["KeyId"].as_str().is_some_and(|used| used != self.arn) {
            return Err(refused(format!("{} is not the root key that wrapped the keys", self.arn)));
        }
        body["Plaintext"].as_str().and_then(decode_key).ok_or_else(|| self.service.unexpected())
    }

    async fn call(&self, operation: &str, mut body: Value) -> Result<Value, RootKeyError> {
        body["KeyId"] = json!(self.arn);
        body["EncryptionContext"] = json!({ "application": "skep" });
        let credential = self.credentials.clone().current().await?;
        let mut request = Request::post(self.service.url(""))
            .header("content-type", "application/x-amz-json-1.1")
            .header("x-amz-target", format!("TrentService.{operation}"))
            .body(body.to_string().into())
            .map_err(|error| refused(format!("cannot make the request: {error}")))?;
        AwsAuthorizer::new(&credential, "kms", &self.region)
            .try_authorize(&mut request, None)
            .map_err(|error| refused(format!("cannot sign the request: {error}")))?;
        let response = self.service.send(request).await?;
        if !response.status.is_success() {
            return Err(self.failure(&response, credential.token.as_deref()));
        }
        Ok(response.body)
    }

    fn failure(&self, response: &Response, token: Option<&str>) -> RootKeyError {
        let Response { status, body } = response;
        let code = body["__type"].as_str().and_then(|name| name.rsplit('#').next());
        let code = code.unwrap_or_default();
        let message = body["message"].as_str().or_else(|| body["Message"].as_str());
        // The message about a wrong signature quotes the signed headers.
        let message = message.filter(|text| token.is_none_or(|token| !text.contains(token)));
        let message = format!("{code} {}", message.unwrap_or_default());
        let why = self.service.describe(*status, &message);
        if is_temporary(*status) || TEMPORARY.contains(&code) {
            return RootKeyError::Unavailable(why);
        }
        RootKeyError::Refused(why)
    }
}

fn endpoint(region: &str, variable: Variables<'_>) -> Result<Service, RootKeyError> {
    for name in ENDPOINTS {
        let Some(url) = variable(name).filter(|url| !url.is_empty()) else { continue };
        let (service, path) = Service::parse("KMS", &url).map_err(|error| error.about(name))?;
        if !path.is_empty() {
            return Err(refused("the URL must not have a path").about(name));
        }
        return Ok(service);
    }
    Service::parse("KMS", &origin::of_aws("kms", region)).map(|(service, _)| service)
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

impl From<CredentialsError> for RootKeyError {
    fn from(error: CredentialsError) -> Self {
        if let CredentialsError::Role(RoleError::Unavailable(why)) = error {
            return Self::Unavailable(why);
        }
        refused(error.to_string())
    }
}

impl fmt::Debug for KmsKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.arn, self.service)
    }
}
