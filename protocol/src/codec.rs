//! Encoding of values that are stored or sent between nodes: version, checksum, then the value.
//!
//! Layout: `version u8, crc32c u32 (little-endian, over version and body), body`. Every future version keeps
//! these five bytes, so that damaged data is not mistaken for data of a newer release. Only this file and
//! [`v1`] name the serializer.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::versions::FRAME as VERSION;

pub(crate) mod byte_string;
mod extended;
mod v1;

pub(crate) use extended::{Carrier, extended};

/// Longest frame that is read or written. Frames stay far below it, because large blobs are sent apart.
pub const FRAME_BYTES_MAX: usize = 8 * 1024 * 1024;
const HEADER_BYTES: usize = 5;
/// Initial capacity for a frame or a part, enough for most.
const PART_BYTES: usize = 384;
/// Capacity for the header and the first field of a list frame.
const LIST_HEAD_BYTES: usize = 64;

/// Why bytes cannot be decoded, or a value not encoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    #[error("frame of {bytes} bytes is shorter than its header")]
    Short { bytes: usize },
    #[error("frame of {bytes} bytes is longer than {FRAME_BYTES_MAX}")]
    TooLong { bytes: usize },
    #[error("frame has version {got}, this build reads {VERSION}")]
    Version { got: u8 },
    #[error("checksum does not match")]
    Checksum,
    #[error("not a value of this type: {0}")]
    Shape(String),
}

/// Encodes a value as a frame.
pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, CodecError> {
    let mut frame = Vec::with_capacity(PART_BYTES);
    frame.resize(HEADER_BYTES, 0);
    v1::encode_into(value, &mut frame)?;
    sealed(frame)
}

/// Writes the header in front of a body.
fn sealed(mut frame: Vec<u8>) -> Result<Vec<u8>, CodecError> {
    frame[0] = VERSION;
    if frame.len() > FRAME_BYTES_MAX {
        return Err(CodecError::TooLong { bytes: frame.len() });
    }
    let sum = checksum(&frame);
    frame[1..HEADER_BYTES].copy_from_slice(&sum.to_le_bytes());
    Ok(frame)
}

/// Encodes a value without a header, as an element for [`encode_list`].
pub fn encode_part<T: Serialize>(value: &T) -> Result<Vec<u8>, CodecError> {
    let mut part = Vec::with_capacity(PART_BYTES);
    v1::encode_into(value, &mut part)?;
    Ok(part)
}

/// Encodes a struct of two fields whose second field is a list of encoded elements.
pub fn encode_list<T: Serialize, P: AsRef<[u8]>>(
    first: &T,
    parts: &[P],
) -> Result<Vec<u8>, CodecError> {
    let bytes = parts.iter().map(|part| part.as_ref().len()).sum::<usize>();
    let mut frame = Vec::with_capacity(bytes + LIST_HEAD_BYTES);
    frame.resize(HEADER_BYTES, 0);
    v1::encode_into(&(first, parts.len() as u64), &mut frame)?;
    parts.iter().for_each(|part| frame.extend_from_slice(part.as_ref()));
    sealed(frame)
}

/// Decodes a frame. Never allocates more than the length of the frame allows.
pub fn decode<T: DeserializeOwned>(frame: &[u8]) -> Result<T, CodecError> {
    decode_summed(frame, checksum)
}

/// Checks the length, checksum and version of a frame without decoding it.
pub fn check_frame(frame: &[u8]) -> Result<(), CodecError> {
    body(frame, checksum).map(drop)
}

fn decode_summed<T: DeserializeOwned>(
    frame: &[u8],
    sum: impl Fn(&[u8]) -> u32,
) -> Result<T, CodecError> {
    v1::decode(body(frame, sum)?)
}

fn body(frame: &[u8], sum: impl Fn(&[u8]) -> u32) -> Result<&[u8], CodecError> {
    if frame.len() > FRAME_BYTES_MAX {
        return Err(CodecError::TooLong { bytes: frame.len() });
    }
    let Some((header, body)) = frame.split_at_checked(HEADER_BYTES) else {
        return Err(CodecError::Short { bytes: frame.len() });
    };
    if sum(frame).to_le_bytes() != header[1..] {
        return Err(CodecError::Checksum);
    }
    if header[0] != VERSION {
        return Err(CodecError::Version { got: header[0] });
    }
    Ok(body)
}

/// Encodes the key of a row. Encoded numbers and arrays sort in the order of their values.
pub fn encode_key<K: Serialize>(key: &K) -> Result<Vec<u8>, CodecError> {
    v1::encode_key(key)
}

/// Decodes the key of a row.
pub fn decode_key<K: DeserializeOwned>(bytes: &[u8]) -> Result<K, CodecError> {
    v1::decode_key(bytes)
}

/// Encodes the value of a row. The checksum also covers the key, so a value under a wrong key is detected.
pub fn encode_row<T: Serialize>(key: &[u8], value: &T) -> Result<Vec<u8>, CodecError> {
    let mut frame = encode(value)?;
    let sum = crc32c::crc32c_append(checksum(&frame), key);
    frame[1..HEADER_BYTES].copy_from_slice(&sum.to_le_bytes());
    Ok(frame)
}

/// Decodes the value of a row.
pub fn decode_row<T: DeserializeOwned>(key: &[u8], frame: &[u8]) -> Result<T, CodecError> {
    decode_summed(frame, |frame| crc32c::crc32c_append(checksum(frame), key))
}

/// Checks the checksum of a row without decoding it.
pub fn check_row(key: &[u8], frame: &[u8]) -> Result<(), CodecError> {
    body(frame, |frame| crc32c::crc32c_append(checksum(frame), key)).map(drop)
}

fn checksum(frame: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&frame[..1]), &frame[HEADER_BYTES..])
}

#[cfg(test)]
mod tests;
