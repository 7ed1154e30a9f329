//! The client on a network of the test: no name is looked up, and every connection goes to the test's own listener.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;
use crate::extract::{ExtractError, Extractor, Options};

#[derive(Debug)]
struct TestNetwork {
    listener: SocketAddr,
    /// The addresses to which the client wanted to connect.
    wanted: Mutex<Vec<String>>,
    has_rebound: AtomicBool,
}

impl Network for TestNetwork {
    fn resolve(&self, host: String) -> BoxFuture<'_, io::Result<Vec<IpAddr>>> {
        let found = match host.as_str() {
            "public.test" => Ok("11.0.0.1"),
            "both.test" => Ok("10.0.0.1 11.0.0.2"),
            "rebinding.test" if !self.has_rebound.swap(true, Ordering::Relaxed) => Ok("11.0.0.1"),
            "private.test" | "rebinding.test" => Ok("10.0.0.1"),
            _ => Err(io::Error::from(io::ErrorKind::NotFound)),
        };
        Box::pin(async { Ok(found?.split(' ').map(|address| address.parse().unwrap()).collect()) })
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<TcpStream>> {
        self.wanted.lock().unwrap().push(address.to_string());
        Box::pin(TcpStream::connect(self.listener))
    }
}

/// Answers `/STATUS/LOCATION`. The status 299 has a body that never ends.
async fn answer(mut stream: TcpStream) -> io::Result<usize> {
    let mut request = vec![0; 4096];
    let read = stream.read(&mut request).await?;
    let request = String::from_utf8_lossy(&request[..read]);
    let target = request.split(' ').nth(1).and_then(|target| target.strip_prefix('/'));
    let (status, location) =
        target.and_then(|target| target.split_once('/')).unwrap_or(("200", ""));
    let length = if status == "299" { 9 } else { 5 };
    let response = format!(
        "HTTP/1.1 {status} X\r\nlocation: {location}\r\ncontent-length: {length}\r\n\r\nhello"
    );
    stream.write_all(response.as_bytes()).await?;
    stream.read_to_end(&mut Vec::new()).await
}

async fn client(change: impl FnOnce(&mut Settings)) -> (Outbound, Arc<TestNetwork>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (wanted, has_rebound) = Default::default();
    let network =
        Arc::new(TestNetwork { listener: listener.local_addr().unwrap(), wanted, has_rebound });
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(answer(stream));
        }
    });
    let (allow, timeout) = (AllowList::default(), Duration::from_secs(20));
    let mut settings = Settings { allow, timeout, bytes_max: 5, host_rate: 1000 };
    change(&mut settings);
    (Outbound::on(Arc::<TestNetwork>::clone(&network), settings), network)
}

async fn get(client: &Outbound, url: &str) -> Result<Bytes, OutboundError> {
    Ok(client.send(&Request::get(url)).await?.body)
}

async fn page_error(client: &Outbound, url: &str) -> ExtractError {
    let extractor = Extractor::new(client.clone());
    extractor.url(base::grant::Grant::of_cluster(), url, Options::default()).await.unwrap_err()
}

#[tokio::test]
async fn private_addresses_are_refused_in_every_spelling_and_after_redirects() {
    let (client, network) = client(|_| ()).await;
    let hosts = "127.0.0.1 0 0x7f.1 2130706433 10.1.2.3 172.31.0.1 192.168.0.1 169.254.0.7 100.64.0.1 255.255.255.255 \
        [::1] [::] [::ffff:127.0.0.1] [fc00::1] [fe80::1] [64:ff9b::a00:1] [2002:a00:1::] private.test \
        127.1 0177.0.0.1 017700000001 0x7f000001 127.0.0.1. %31%32%37.0.0.1 ①②⑦.0.0.1 [::ffff:7f00:1] [::127.0.0.1]";
    for url in hosts.split_whitespace().map(|host| format!("http://{host}/")) {
        assert_eq!(client.check(&url).await, Err(OutboundError::Forbidden), "{url}");
        for url in [format!("http://public.test/302/{url}"), url] {
            assert_eq!(get(&client, &url).await, Err(OutboundError::Forbidden), "{url}");
            assert_eq!(page_error(&client, &url).await, OutboundError::Forbidden.into(), "{url}");
        }
    }
    assert_eq!(client.check("http://rebinding.test/").await, Ok(()));
    assert_eq!(get(&client, "http://rebinding.test/").await, Err(OutboundError::Forbidden));
    // The name is public for robots.txt, and private for the page.
    network.has_rebound.store(false, Ordering::Relaxed);
    assert_eq!(
        page_error(&client, "http://rebinding.test/").await,
        OutboundError::Forbidden.into()
    );
    assert_eq!(get(&client, "http://public.test/302/http://both.test/").await.unwrap(), "hello");
    let mut wanted = network.wanted.lock().unwrap().clone();
    wanted.dedup();
    assert_eq!(wanted, ["11.0.0.1:80", "11.0.0.2:80"]);
}

#[tokio::test]
async fn the_allow_list_opens_only_its_ranges_and_ports() {
    let list = "10.0.0.0/24:81, 192.168.0.1,[fc00::1]:82,fd00::/8";
    let (client, _) = client(|settings| settings.allow = list.to_owned().try_into().unwrap()).await;
    for host in
        ["private.test:81", "192.168.0.1:9", "[fc00::1]:82", "[fd12::1]", "[64:ff9b::b00:1]"]
    {
        assert_eq!(get(&client, &format!("http://{host}/")).await.unwrap(), "hello");
    }
    for host in ["private.test", "10.0.1.1:81", "192.168.0.2", "[fc00::1]"] {
        assert_eq!(get(&client, &format!("http://{host}/")).await, Err(OutboundError::Forbidden));
    }
    for wrong in ["host.test", "10.0.0.0/33", "10.0.0.1:x"] {
        assert!(AllowList::try_from(wrong.to_owned()).is_err(), "{wrong}");
    }
}

#[tokio::test]
async fn each_failure_names_its_cause() {
    let (client, _) = client(|settings| settings.bytes_max = 4).await;
    for (url, error) in [
        ("ftp://public.test/", OutboundError::Url),
        ("http://user@public.test/", OutboundError::Url),
        ("http://public.test/302/ftp://public.test/", OutboundError::Url),
        ("http://unknown.test/", OutboundError::Unresolved),
        ("http://public.test/302/", OutboundError::Redirects),
        ("http://public.test/", OutboundError::TooLarge(4)),
        ("https://public.test/", OutboundError::Tls),
    ] {
        assert_eq!(get(&client, url).await, Err(error), "{url}");
    }
    for (url, status) in
        [("http://public.test/302//299/", 302), ("http://public.test/307//299/", 299)]
    {
        let post = Request { url, headers: Vec::new(), body: Some("{}".into()), reads_body: false };
        assert_eq!(client.send(&post).await.unwrap().status, status);
    }
}

#[tokio::test]
async fn an_endless_answer_times_out_and_a_host_gets_only_its_rate() {
    let timeout = Duration::from_millis(200);
    let (client, _) =
        client(|settings| (settings.timeout, settings.host_rate) = (timeout, 1)).await;
    let endless = || get(&client, "http://public.test/299/");
    let (first, second) = futures::join!(endless(), endless());
    assert_eq!((first, second), (Err(OutboundError::Timeout(timeout)), Err(OutboundError::Rate)));
}

#[tokio::test]
async fn a_trusted_stream_reaches_a_private_address_and_ends_at_its_time_limit() {
    let ((client, _), limit) = (client(|_| ()).await, Duration::from_secs(2));
    let request = Request::get("http://private.test/299/");
    let (status, parts) = client.stream_trusted(&request, limit).await.unwrap();
    let wanted = vec![Ok("hello".into()), Err(OutboundError::Timeout(limit))];
    assert_eq!((status, parts.collect().await), (299, wanted));
}
