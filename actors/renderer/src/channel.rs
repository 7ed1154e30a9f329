//! JSON messages on a socket, each ended by a zero byte. Chromium's debugging pipe has the same format.

use std::collections::VecDeque;
use std::io;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};

/// Largest message that a page can influence, such as its HTML.
pub(crate) const PAGE_BYTES_MAX: usize = 16 << 20;

/// It writes while it waits for a message, so that two sides with large messages do not block each other.
#[derive(Debug)]
pub(crate) struct Channel {
    reader: BufReader<OwnedReadHalf>,
    writer: OwnedWriteHalf,
    incoming: Vec<u8>,
    outgoing: VecDeque<u8>,
    message_bytes_max: usize,
}

impl Channel {
    pub(crate) fn new(stream: UnixStream, message_bytes_max: usize) -> Self {
        let (reader, writer) = stream.into_split();
        let reader = BufReader::new(reader);
        Self { reader, writer, incoming: Vec::new(), outgoing: VecDeque::new(), message_bytes_max }
    }

    pub(crate) fn queue(&mut self, message: &impl Serialize) {
        // The messages have only string keys, and a write to memory does not fail.
        let _ = serde_json::to_writer(&mut self.outgoing, message);
        self.outgoing.push_back(0);
    }

    /// Cancelling it loses nothing.
    pub(crate) async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        while self.incoming.pop_if(|last| *last == 0).is_none() {
            let room = self.message_bytes_max - self.incoming.len();
            let mut limited = (&mut self.reader).take(room as u64);
            let (unsent, _) = self.outgoing.as_slices();
            tokio::select! {
                read = limited.read_until(0, &mut self.incoming) => {
                    if read? == 0 {
                        return Err(io::ErrorKind::UnexpectedEof.into());
                    }
                }
                written = self.writer.write(unsent), if !unsent.is_empty() => {
                    // A peer that has closed may have left a last message.
                    let written = written.unwrap_or(self.outgoing.len());
                    self.outgoing.drain(..written);
                }
            }
        }
        Ok(serde_json::from_slice(&std::mem::take(&mut self.incoming))?)
    }

    /// Writes the queued messages and closes the socket.
    pub(crate) async fn close(mut self) -> io::Result<()> {
        self.writer.write_all(self.outgoing.make_contiguous()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_message_over_the_limit_is_refused() {
        let (near, far) = UnixStream::pair().unwrap();
        let mut sender = Channel::new(near, 10);
        sender.queue(&"short");
        sender.queue(&"longer than ten bytes");
        sender.close().await.unwrap();
        let mut receiver = Channel::new(far, 10);
        assert_eq!(receiver.receive::<String>().await.unwrap(), "short");
        assert!(receiver.receive::<String>().await.is_err());
    }
}
