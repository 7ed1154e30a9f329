//! Unpacks the streams of a PDF within a limit.

use std::io::Read as _;

use flate2::read::ZlibDecoder;
use hayro_syntax::Filter;
use hayro_syntax::object::Stream;

/// The data of a stream. If the stream is damaged, it is the data before the damage.
#[derive(Debug, Default)]
pub(super) struct Unpacked {
    pub(super) bytes: Vec<u8>,
    pub(super) is_damaged: bool,
}

/// Returns `None` if the stream has more than `bytes_max`.
pub(super) fn unpack(stream: &Stream<'_>, bytes_max: usize) -> Option<Unpacked> {
    let filters = stream.filters();
    let mut unpacked = Unpacked::default();
    // The library has no limit and does not report damage, so it gets only the rarer filters.
    if filters.first() == Some(&Filter::FlateDecode) {
        let packed = stream.raw_data();
        let mut limited = ZlibDecoder::new(&*packed).take(bytes_max as u64 + 1);
        unpacked.is_damaged = limited.read_to_end(&mut unpacked.bytes).is_err();
        unpacked.is_damaged &= !packed.trim_ascii().is_empty();
        if unpacked.bytes.len() > bytes_max {
            return None;
        }
    }
    let has_more_steps = filters.len() > 1 || stream.dict().contains_key("DecodeParms");
    if unpacked.bytes.is_empty() || has_more_steps {
        match stream.decoded_data() {
            Ok(bytes) => unpacked.bytes = bytes.into_owned(),
            Err(_) => unpacked.is_damaged |= !stream.raw_data().trim_ascii().is_empty(),
        }
    }
    (unpacked.bytes.len() <= bytes_max).then_some(unpacked)
}
