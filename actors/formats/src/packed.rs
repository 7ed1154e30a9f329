//! Files in gzip and zstd. They are unpacked twice and never kept: first to check their size and their encoding, so
//! that a file beyond the limit is refused before its first row, and then to read them.

use std::io::{self, BufRead, BufReader, Read};

use flate2::bufread::MultiGzDecoder;

use crate::error::ReadError;

/// Size that a file of any length may unpack to.
const UNPACKED_MIB_BASE: u64 = 256;
/// Further bytes that a file may unpack to, for each byte that it has. Real text shrinks by less than a tenth of this.
const UNPACKED_FACTOR: u64 = 1_000;
const UNPACKED_MIB_MAX: u64 = 4_096;
/// The decoder of zstd keeps a window of at most 128 MiB, which is that of `zstd --long`.
const WINDOW_LOG_MAX: u32 = 27;
const BUFFER_BYTES: usize = 64 << 10;

/// The bytes that a file may still unpack to.
#[derive(Clone, Copy)]
pub(crate) struct Room {
    mib: u64,
    used: u64,
}

impl Room {
    pub(crate) fn of(file_bytes: u64) -> Self {
        let mib = UNPACKED_MIB_BASE + (file_bytes.saturating_mul(UNPACKED_FACTOR) >> 20);
        Self { mib: mib.min(UNPACKED_MIB_MAX), used: 0 }
    }

    pub(crate) fn take(&mut self, bytes: u64) -> Result<(), ReadError> {
        self.used = self.used.saturating_add(bytes);
        if self.used > self.mib << 20 {
            return Err(ReadError::too_large(self.mib, "MiB when it is unpacked"));
        }
        Ok(())
    }
}

/// A way to pack a single file.
#[derive(Clone, Copy)]
pub(crate) enum Packing {
    Gzip,
    Zstd,
}

impl Packing {
    pub(crate) fn of(head: &[u8]) -> Option<Self> {
        match head {
            [0x1f, 0x8b, 8, ..] => Some(Self::Gzip),
            // Parallel packers begin with a frame that decoders skip.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some(Self::Zstd),
            _ => None,
        }
    }

    /// The unpacked content of all members or frames. Its errors have a [`ReadError`] inside.
    pub(crate) fn open<'a>(
        self,
        file: impl BufRead + 'a,
        room: Room,
    ) -> io::Result<impl BufRead + 'a> {
        let decoder: Box<dyn Read + 'a> = match self {
            Self::Gzip => Box::new(MultiGzDecoder::new(file)),
            Self::Zstd => {
                let mut decoder = zstd::Decoder::with_buffer(file)?;
                decoder.window_log_max(WINDOW_LOG_MAX)?;
                Box::new(decoder)
            }
        };
        Ok(BufReader::with_capacity(BUFFER_BYTES, Unpacked { decoder, packing: self, room }))
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Gzip => "gzip",
            Self::Zstd => "zstd",
        }
    }
}

struct Unpacked<'a> {
    decoder: Box<dyn Read + 'a>,
    packing: Packing,
    room: Room,
}

impl Read for Unpacked<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let damaged = |error| io::Error::other(ReadError::damaged(self.packing.name(), error));
        let length = self.decoder.read(buffer).map_err(damaged)?;
        self.room.take(length as u64).map_err(io::Error::other)?;
        Ok(length)
    }
}
