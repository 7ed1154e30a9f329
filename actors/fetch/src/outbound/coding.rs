//! Decodes the body of a response by its `Content-Encoding`. No step produces more bytes than the limit.

use std::io::Read;

use bytes::Bytes;
use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};

use super::OutboundError;

/// The value of `Accept-Encoding`.
pub(super) const ACCEPTED: &str = "gzip, deflate, br";
/// A proxy may compress a body that is already compressed. More layers only cost time.
const LAYERS_MAX: usize = 2;
const BUFFER_BYTES: usize = 8 << 10;
/// The first bits of a Brotli stream with a window of up to 1 GiB, which HTTP does not allow.
const LARGE_WINDOW: u8 = 0x11;

/// One layer of compression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Coding {
    Gzip,
    Deflate,
    Brotli,
}

/// The codings of a response, in the order in which the server applied them.
pub(super) fn declared(headers: &http::HeaderMap) -> Result<Vec<Coding>, OutboundError> {
    let mut codings = Vec::new();
    for value in headers.get_all("content-encoding") {
        let names = value.to_str().map_err(|_| OutboundError::Encoding)?.to_ascii_lowercase();
        for name in names.split(',') {
            match name.trim() {
                "" | "identity" => {}
                "gzip" | "x-gzip" => codings.push(Coding::Gzip),
                "deflate" => codings.push(Coding::Deflate),
                "br" => codings.push(Coding::Brotli),
                _ => return Err(OutboundError::Encoding),
            }
        }
    }
    (codings.len() <= LAYERS_MAX).then_some(codings).ok_or(OutboundError::Encoding)
}

/// Removes the codings, on a thread that may block.
pub(super) async fn decode(
    body: Bytes,
    codings: Vec<Coding>,
    bytes_max: usize,
) -> Result<Bytes, OutboundError> {
    if codings.is_empty() || body.is_empty() {
        return Ok(body);
    }
    let work =
        move || codings.iter().try_rfold(body, |body, coding| coding.decode(&body, bytes_max));
    tokio::task::spawn_blocking(work).await.map_err(|_| OutboundError::Encoding)?
}

impl Coding {
    fn decode(self, body: &[u8], bytes_max: usize) -> Result<Bytes, OutboundError> {
        match self {
            Self::Gzip => read(MultiGzDecoder::new(body), bytes_max),
            Self::Deflate if has_zlib_header(body) => read(ZlibDecoder::new(body), bytes_max),
            // Some servers omit the zlib frame that the standard requires.
            Self::Deflate => read(DeflateDecoder::new(body), bytes_max),
            Self::Brotli if body.first().is_some_and(|byte| byte & 0x7f == LARGE_WINDOW) => {
                Err(OutboundError::Encoding)
            }
            Self::Brotli => {
                read(brotli_decompressor::Decompressor::new(body, BUFFER_BYTES), bytes_max)
            }
        }
    }
}

/// By RFC 1950, the header names the method 8 and is a multiple of 31.
fn has_zlib_header(body: &[u8]) -> bool {
    body.first_chunk::<2>()
        .is_some_and(|&head| head[0] & 0x0f == 8 && u16::from_be_bytes(head).is_multiple_of(31))
}

fn read(decoder: impl Read, bytes_max: usize) -> Result<Bytes, OutboundError> {
    let mut bytes = Vec::new();
    let mut limited = decoder.take(bytes_max as u64 + 1);
    limited.read_to_end(&mut bytes).map_err(|_| OutboundError::Encoding)?;
    if bytes.len() > bytes_max {
        return Err(OutboundError::TooLarge(bytes_max));
    }
    Ok(bytes.into_boxed_slice().into())
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::read::{DeflateEncoder, GzEncoder, ZlibEncoder};

    use super::*;

    const TEXT: &[u8] = b"The harbour office opens at seven.";

    fn packed(mut encoder: impl Read) -> Vec<u8> {
        let mut bytes = Vec::new();
        encoder.read_to_end(&mut bytes).unwrap();
        bytes
    }

    /// [`TEXT`] in each coding, with the value of the header.
    fn bodies() -> [(&'static str, Vec<u8>); 5] {
        let level = Compression::fast();
        // One uncompressed meta-block, and an empty last one.
        let head = ((TEXT.len() as u32 - 1) << 4 | 1 << 20).to_le_bytes();
        let brotli = [&head[..3], TEXT, &[3]].concat();
        [
            ("X-Gzip", packed(GzEncoder::new(TEXT, level))),
            ("deflate", packed(ZlibEncoder::new(TEXT, level))),
            ("deflate", packed(DeflateEncoder::new(TEXT, level))),
            ("br, identity, gzip", packed(GzEncoder::new(&brotli[..], level))),
            ("br", brotli),
        ]
    }

    async fn decoded(header: &str, body: &[u8], bytes_max: usize) -> Result<Bytes, OutboundError> {
        let mut headers = http::HeaderMap::new();
        headers.insert("content-encoding", header.parse().unwrap());
        decode(Bytes::copy_from_slice(body), declared(&headers)?, bytes_max).await
    }

    #[tokio::test]
    async fn each_coding_is_decoded_whole_and_within_the_limit() {
        for (header, body) in bodies() {
            assert_eq!(decoded(header, &body, 100).await, Ok(TEXT.into()), "{header}");
            assert_eq!(decoded(header, &body, 20).await, Err(OutboundError::TooLarge(20)));
            let half = &body[..body.len() / 2];
            assert_eq!(decoded(header, half, 100).await, Err(OutboundError::Encoding), "{header}");
        }
    }

    #[tokio::test]
    async fn other_codings_and_plain_bodies_with_a_coding_are_refused() {
        for header in ["zstd", "compress", "gzip", "gzip, gzip, gzip"] {
            assert_eq!(decoded(header, TEXT, 100).await, Err(OutboundError::Encoding), "{header}");
        }
        // An empty stream with a window of 1 GiB.
        assert_eq!(decoded("br", b"\x11\xde", 100).await, Err(OutboundError::Encoding));
    }
}
