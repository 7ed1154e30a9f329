//! Tests of root keys in files, of their settings, and of how the failures of services are classified.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;

const KEY: [u8; 32] = [7; 32];
const ARN: &str = "aws-kms:arn:aws:kms:eu-west-1:123456789012:key/1234";

fn parse(root_key: &str, previous_root_key: &str) -> Result<RootKeys, RootKeyError> {
    let settings = RootKeySettings { root_key, previous_root_key, ..Default::default() };
    RootKeys::parse(settings, &|_| None)
}

fn key_file(dir: &tempfile::TempDir, byte: u8) -> String {
    let path = dir.path().join(byte.to_string());
    std::fs::write(&path, BASE64.encode([byte; 32]) + "\n").unwrap();
    format!("file:{}", path.display())
}

/// Whether the key was wrapped by the current root key, or the reason of the refusal.
async fn open(keys: &RootKeys, wrapped: &str) -> Result<bool, String> {
    match keys.unwrap(wrapped).await {
        Ok(unwrapped) => {
            assert_eq!(unwrapped.key, KEY);
            Ok(unwrapped.is_current)
        }
        Err(RootKeyError::Refused(why)) => Err(why),
        Err(RootKeyError::Unavailable(why)) => panic!("{why}"),
    }
}

/// The error of a root key whose service answers with this status and body. `URL` in the setting is the service.
async fn failure(setting: &str, status: u16, body: &'static str) -> RootKeyError {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        while stream.read_u8().await.unwrap() != b'}' {}
        let length = body.len();
        let response = format!("HTTP/1.1 {status} X\r\ncontent-length: {length}\r\n\r\n{body}");
        stream.write_all(response.as_bytes()).await.unwrap();
        // The client may reset the connection.
        let _ = stream.read_to_end(&mut Vec::new()).await;
    });
    let variable = |name: &str| match name {
        "AWS_ENDPOINT_URL_KMS" => Some(url.clone()),
        _ => Some("hidden".to_owned()),
    };
    let root_key = &setting.replace("URL", &url);
    let keys = RootKeys::parse(RootKeySettings { root_key, ..Default::default() }, &variable);
    let keys = keys.unwrap();
    let error = keys.wrap(&KEY).await.unwrap_err();
    assert!(!format!("{keys:?} {error}").contains("hidden"), "{keys:?} {error}");
    error
}

#[tokio::test]
async fn a_key_opens_with_its_root_key_or_the_previous_one_and_with_no_other() {
    let dir = tempfile::tempdir().unwrap();
    let old = key_file(&dir, 1);
    let new = key_file(&dir, 2);
    let wrapped = parse(&old, "").unwrap().wrap(&KEY).await.unwrap();
    assert!(wrapped.starts_with("file:") && !wrapped.contains(&BASE64.encode(KEY)[..40]));
    for (root_key, previous, wanted) in [
        (&*old, "", Ok(true)),
        (&*new, &*old, Ok(false)),
        ("", &*old, Ok(false)),
        (&*new, "", Err("is not the root key that wrapped the keys")),
        ("", "", Err("of the kind file, but encryption.root_key is not set")),
        (ARN, "", Err("name the old key in encryption.previous_root_key")),
    ] {
        match (open(&parse(root_key, previous).unwrap(), &wrapped).await, wanted) {
            (Err(why), Err(wanted)) => assert!(why.contains(wanted), "{why}"),
            (got, wanted) => assert_eq!(got, wanted.map_err(str::to_owned)),
        }
    }
}

#[tokio::test]
async fn a_key_that_is_not_wrapped_always_opens() {
    let none = RootKeys::default();
    let wrapped = none.wrap(&KEY).await.unwrap();
    assert_eq!(open(&none, &wrapped).await, Ok(true));
    assert_eq!(open(&parse(ARN, "").unwrap(), &wrapped).await, Ok(false));
    for wrapped in ["", "plain:AAAA", "other:AAAA"] {
        assert_eq!(open(&none, wrapped).await, Err(damaged().to_string()));
    }
}

#[test]
fn a_wrong_setting_is_refused_without_its_value() {
    for (setting, wanted) in [
        ("hidden", "must be file:PATH, vault:URL/MOUNT/KEY or aws-kms:ARN"),
        ("file:", "file: needs a path"),
        ("vault:https://vault.example/hidden", "must be vault:URL/MOUNT/KEY"),
        ("vault:http://vault.example/a/b", "http needs a loopback address such as 127.0.0.1"),
        (
            "vault:https://me:hidden@vault.example/a/b",
            "the URL must not have a user, a query or a fragment",
        ),
        (
            "aws-kms:arn:aws:kms:eu-west-1:123456789012:alias/skep",
            "must be aws-kms:arn:aws:kms:REGION:ACCOUNT:key/ID",
        ),
    ] {
        assert_eq!(parse(setting, "").unwrap_err(), refused(wanted).about(SETTING));
    }
}

#[tokio::test]
async fn a_sealed_or_throttled_service_is_unavailable_and_a_denial_is_final() {
    let vault = "vault:URL/transit/skep";
    for (setting, status, body, is_final) in [
        (vault, 503, r#"{"errors":["Vault is sealed"]}"#, false),
        (vault, 429, "", false),
        (vault, 403, r#"{"errors":["bad token hidden"]}"#, true),
        (vault, 200, "<html>", true),
        (ARN, 400, r#"{"__type":"ThrottlingException"}"#, false),
        (ARN, 500, r#"{"__type":"KMSInternalException"}"#, false),
        (ARN, 400, r#"{"__type":"InvalidSignatureException","message":"token:hidden"}"#, true),
    ] {
        let error = failure(setting, status, body).await;
        assert_eq!(matches!(error, RootKeyError::Refused(_)), is_final, "{error}");
    }
}
