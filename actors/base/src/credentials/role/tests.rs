//! Tests of roles against one mock on loopback, which plays STS, the agent of a container and the metadata service.

use std::sync::{Mutex, MutexGuard};

use tempfile::NamedTempFile;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::RoleSource::{Container, Instance, WebIdentity};
use super::*;

const ARN: &str = "arn:aws:iam::123456789012:role/backups";
const HOUR_S: i64 = 3600;
/// A lifetime that is due for renewal from its start.
const SHORT_S: i64 = 290;
/// The providers renew at most every 100 ms.
const NEXT_RENEWAL: Duration = Duration::from_millis(150);

struct Mock {
    url: String,
    token: NamedTempFile,
    script: Arc<Mutex<Script>>,
}

#[derive(Default)]
struct Script {
    lifetime_s: i64,
    /// Replaces every response.
    fault: Option<(u16, &'static str)>,
    requests: Vec<String>,
    issued: u32,
}

impl Mock {
    async fn start(lifetime_s: i64) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let script = Arc::new(Mutex::new(Script { lifetime_s, ..Script::default() }));
        let shared = script.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                serve(BufReader::new(stream), &shared).await;
            }
        });
        let token = NamedTempFile::new().unwrap();
        std::fs::write(&token, "hidden-first\n").unwrap();
        Self { url, token, script }
    }

    fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().unwrap()
    }

    /// The variables of all three sources at once.
    fn variable(&self, name: &str) -> Option<String> {
        match name {
            "AWS_ROLE_ARN" => Some(ARN.to_owned()),
            "AWS_ENDPOINT_URL_STS" | "AWS_EC2_METADATA_SERVICE_ENDPOINT" => Some(self.url.clone()),
            "AWS_CONTAINER_CREDENTIALS_FULL_URI" => Some(format!("{}/v1/hidden", self.url)),
            _ if name.ends_with("TOKEN_FILE") => Some(self.token.path().display().to_string()),
            _ => None,
        }
    }

    fn role(&self, source: RoleSource, arn: &str) -> Role {
        let settings = RoleSettings { source, arn: arn.to_owned(), ..RoleSettings::default() };
        settings.parse("s3", "eu-west-1", &|name| self.variable(name)).unwrap().unwrap()
    }
}

async fn serve(mut stream: BufReader<TcpStream>, script: &Mutex<Script>) {
    let mut request = String::new();
    while stream.read_line(&mut request).await.unwrap() > "\r\n".len() {}
    let length = request.lines().find_map(|line| line.strip_prefix("content-length: "));
    let length = length.map_or(0, |length| length.parse().unwrap());
    (&mut stream).take(length).read_to_string(&mut request).await.unwrap();
    let (status, body) = script.lock().unwrap().answer(&request);
    let response = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(response.as_bytes()).await.unwrap();
}

impl Script {
    fn answer(&mut self, request: &str) -> (u16, String) {
        self.requests.push(request.to_owned());
        if let Some((status, body)) = self.fault {
            return (status, body.to_owned());
        }
        if request.starts_with("PUT /latest/api/token ") {
            return (200, "hidden==".to_owned());
        }
        if request.starts_with("GET /latest") && !request.contains("metadata-token: hidden==") {
            return (401, String::new());
        }
        if request.contains("/security-credentials/ ") {
            return (200, "machine\n".to_owned());
        }
        self.issued += 1;
        let id = format!("KEY{}", self.issued);
        let end = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(self.lifetime_s);
        if request.starts_with("GET") {
            let secrets = r#""SecretAccessKey":"hidden","Token":"hidden""#;
            return (200, format!(r#"{{"AccessKeyId":"{id}",{secrets},"Expiration":"{end}"}}"#));
        }
        let action = request.split("Action=").nth(1).unwrap().split('&').next().unwrap();
        let xml = format!(
            "<{action}Response><{action}Result><Credentials><AccessKeyId>{id}</AccessKeyId>\
             <SecretAccessKey>hidden</SecretAccessKey><SessionToken>hidden</SessionToken>\
             <Expiration>{end}</Expiration></Credentials></{action}Result></{action}Response>"
        );
        (200, xml)
    }
}

async fn key_id(role: &Role) -> Result<String, RoleError> {
    let id = role.current().await.map(|credential| credential.key_id.clone());
    assert!(!format!("{role:?} {id:?}").contains("hidden"), "{role:?} {id:?}");
    id
}

/// As in cube-js/cube#11622, the token file stays the same for longer than the credentials last.
#[tokio::test]
async fn credentials_are_kept_until_they_are_about_to_expire() {
    for source in [WebIdentity, Container, Instance] {
        for (lifetime_s, wanted) in [(HOUR_S, "KEY1"), (SHORT_S, "KEY2")] {
            let mock = Mock::start(lifetime_s).await;
            let role = mock.role(source, "");
            assert_eq!(key_id(&role).await.unwrap(), "KEY1");
            tokio::time::sleep(NEXT_RENEWAL).await;
            assert_eq!(key_id(&role).await.unwrap(), wanted, "{source:?}");
        }
    }
}

/// The fault of voxel51/eta#551.
#[tokio::test]
async fn a_renewal_sends_the_token_that_is_in_the_file_now() {
    for (source, wanted) in
        [(WebIdentity, "&WebIdentityToken=hidden-next"), (Container, "authorization: hidden-next")]
    {
        let mock = Mock::start(SHORT_S).await;
        let role = mock.role(source, "");
        key_id(&role).await.unwrap();
        std::fs::write(&mock.token, "hidden-next\r\n").unwrap();
        tokio::time::sleep(NEXT_RENEWAL).await;
        key_id(&role).await.unwrap();
        let request = mock.script().requests.pop().unwrap();
        assert!(request.lines().any(|line| line.ends_with(wanted)), "{request}");
    }
}

/// In hashicorp/vault#28844, the role of the machine took over and hid the cause.
#[tokio::test]
async fn a_denied_role_of_a_pod_is_reported_and_the_instance_is_not_asked() {
    let mock = Mock::start(HOUR_S).await;
    mock.script().fault = Some((403, "<Code>AccessDenied</Code><Message>hidden</Message>"));
    let wanted = format!("s3.role: STS at {} answered 403 AccessDenied", mock.url);
    assert_eq!(key_id(&mock.role(WebIdentity, "")).await, Err(RoleError::Refused(wanted)));
    std::fs::remove_file(&mock.token).unwrap();
    let role = mock.role(WebIdentity, "");
    assert_eq!(key_id(&role).await.unwrap_err(), role.check().unwrap_err());
    assert_eq!(mock.script().requests.len(), 1);
}

#[tokio::test]
async fn a_pod_or_an_instance_takes_a_second_role_with_its_own() {
    for source in [Container, Instance] {
        let mock = Mock::start(HOUR_S).await;
        assert_eq!(key_id(&mock.role(source, ARN)).await.unwrap(), "KEY2");
        let request = mock.script().requests.pop().unwrap();
        for part in ["Credential=KEY1/", "/eu-west-1/sts/", "Action=AssumeRole&", "%2Fbackups"] {
            assert!(request.contains(part), "{request}");
        }
    }
}

#[tokio::test]
async fn valid_credentials_outlast_an_outage_of_their_issuer() {
    let mock = Mock::start(SHORT_S).await;
    let role = mock.role(Container, "");
    key_id(&role).await.unwrap();
    mock.script().fault = Some((503, ""));
    tokio::time::sleep(NEXT_RENEWAL).await;
    assert_eq!(key_id(&role).await.unwrap(), "KEY1");
    assert!(matches!(key_id(&mock.role(Container, "")).await, Err(RoleError::Unavailable(_))));
    mock.script().fault = None;
    tokio::time::sleep(RENEWAL_PAUSE).await;
    assert_eq!(key_id(&role).await.unwrap(), "KEY2");
}

#[tokio::test]
async fn a_response_without_usable_credentials_is_refused_and_not_quoted() {
    let broken = r#"{"AccessKeyId":"a\n","SecretAccessKey":"b","Token":"c","Expiration":"2999-01-01T00:00:00Z"}"#;
    let mock = Mock::start(HOUR_S).await;
    for body in ["", "<html>\nhidden</html>", "\"hidden\"", broken] {
        mock.script().fault = Some((200, body));
        for source in [WebIdentity, Container, Instance] {
            let error = key_id(&mock.role(source, "")).await.unwrap_err();
            assert!(error.to_string().ends_with("answered without credentials"), "{error}");
        }
    }
}

#[tokio::test]
async fn variables_alone_select_no_role() {
    let mock = Mock::start(HOUR_S).await;
    let role = RoleSettings::default().parse("s3", "eu-west-1", &|name| mock.variable(name));
    assert!(role.unwrap().is_none());
}

#[test]
fn a_wrong_setting_is_named() {
    for (source, endpoint, wanted) in [
        (RoleSource::None, "http://127.0.0.1", "kms.role.source: the other settings"),
        (WebIdentity, "", "set kms.role.arn or AWS_ROLE_ARN"),
        (WebIdentity, "http://127.0.0.1", "kms.role.endpoint: web-identity uses sts_endpoint"),
        (Container, "", "set kms.role.endpoint or AWS_CONTAINER_CREDENTIALS_FULL_URI"),
        (Container, "http://localhost", "kms.role.endpoint: http needs a loopback address"),
        (Instance, "http://me:hidden@127.0.0.1", "kms.role.endpoint: the URL must not have a user"),
    ] {
        let settings = RoleSettings { source, endpoint: endpoint.to_owned(), ..Default::default() };
        let error = settings.parse("kms", "eu-west-1", &|_| None).unwrap_err();
        assert!(error.to_string().starts_with(wanted), "{error}");
    }
}
