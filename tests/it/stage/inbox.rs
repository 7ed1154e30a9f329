//! An SMTP server that takes every mail.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;

use super::eventually;

#[derive(Clone)]
pub(crate) struct Inbox {
    pub(crate) url: String,
    mails: Arc<Mutex<Vec<String>>>,
}

impl Inbox {
    pub(crate) async fn start() -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let inbox =
            Self { url: format!("smtp://{}", listener.local_addr()?), mails: Arc::default() };
        let server = inbox.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(server.clone().serve(stream));
            }
        });
        Ok(inbox)
    }

    /// Waits for a mail to an address that has these words, and takes the newest one.
    pub(crate) async fn take(&self, to: &str, words: &str) -> Result<String> {
        eventually(words, Duration::from_secs(60), async || {
            let mut mails = self.mails.lock().await;
            let at = mails.iter().rposition(|it| it.contains(to) && it.contains(words));
            let others = || Vec::from_iter(mails.iter().filter(|it| it.contains(to)));
            let at = at.with_context(|| format!("the mails are {:?}", others()))?;
            Ok(mails.remove(at))
        })
        .await
    }

    async fn serve(self, mut stream: TcpStream) -> Result<()> {
        let (reader, mut writer) = stream.split();
        let mut lines = BufReader::new(reader).lines();
        writer.write_all(b"220 ready\r\n").await?;
        while let Some(command) = lines.next_line().await? {
            if command == "DATA" {
                writer.write_all(b"354 go on\r\n").await?;
                let mut mail = Vec::new();
                while let Some(line) = lines.next_line().await?.filter(|line| line != ".") {
                    mail.push(line);
                }
                // That is all of quoted-printable that a text in ASCII needs.
                self.mails
                    .lock()
                    .await
                    .push(mail.join("\n").replace("=\n", "").replace("=3D", "="));
            }
            writer.write_all(b"250 ok\r\n").await?;
        }
        Ok(())
    }
}
