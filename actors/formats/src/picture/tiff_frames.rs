//! The pages of a TIFF in grey.

use std::io::Cursor;

use image::metadata::Orientation;
use image::{GrayImage, imageops};
use tiff::decoder::{Decoder, DecodingResult, Limits};
use tiff::tags::Tag;
use tiff::{ColorType, TiffError};

use super::{brightness, check_size};
use crate::error::ReadError;
use crate::pdf::PAGES_MAX;

/// Follows the list of pages without the library, which stops at the first page that it cannot decode.
pub(super) fn count(file: &[u8]) -> Result<u32, ReadError> {
    let number = |at: usize, length: usize| {
        let bytes = file.get(at..at + length)?.iter();
        let push = |number: usize, byte: &u8| number << 8 | usize::from(*byte);
        Some(if file.starts_with(b"MM") { bytes.fold(0, push) } else { bytes.rfold(0, push) })
    };
    let next = |&page: &usize| number(page + 2 + 12 * number(page, 2)?, 4);
    let pages = std::iter::successors(number(4, 4), next)
        .take_while(|&page| (1..file.len()).contains(&page));
    match pages.take(PAGES_MAX + 1).count() {
        0 => Err(ReadError::damaged("TIFF", "it has no pages")),
        count @ 1..=PAGES_MAX => Ok(count as u32),
        _ => Err(ReadError::too_large(PAGES_MAX as u64, "pages")),
    }
}

pub(super) fn frame(file: &[u8], page: u32) -> Result<Option<(GrayImage, Orientation)>, ReadError> {
    if !(1..=count(file)?).contains(&page) {
        return Ok(None);
    }
    let mut decoder =
        Decoder::new(Cursor::new(file)).map_err(damaged)?.with_limits(Limits::unlimited());
    decoder.seek_to_image(page as usize - 1).map_err(damaged)?;
    let (width, height) = decoder.dimensions().map_err(damaged)?;
    check_size((width, height))?;
    let colours = decoder.colortype().map_err(damaged)?;
    let unknown =
        || ReadError::damaged("TIFF", format_args!("the colours {colours:?} are not read"));
    let DecodingResult::U8(bytes) = decoder.read_image().map_err(damaged)? else {
        return Err(unknown());
    };
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other kinds go to Tesseract as they are"
    )]
    let pixels = match colours {
        ColorType::Gray(1) => {
            let bit =
                |row: &[u8], x: usize| if row[x / 8] & 0x80 >> (x % 8) == 0 { 0 } else { u8::MAX };
            let rows = bytes.chunks_exact(width.div_ceil(8).max(1) as usize);
            rows.flat_map(|row| (0..width as usize).map(move |x| bit(row, x))).collect()
        }
        ColorType::Gray(8) => bytes,
        ColorType::GrayA(8) => bytes.chunks_exact(2).map(brightness).collect(),
        ColorType::RGB(8) => bytes.chunks_exact(3).map(brightness).collect(),
        ColorType::RGBA(8) => bytes.chunks_exact(4).map(brightness).collect(),
        ColorType::YCbCr(8) => bytes.into_iter().step_by(3).collect(),
        _ => return Err(unknown()),
    };
    let mut grey = GrayImage::from_raw(width, height, pixels).ok_or_else(unknown)?;
    // The lines of a fax may be twice as high as its pixels are wide.
    let [across, down] =
        [Tag::XResolution, Tag::YResolution].map(|tag| match decoder.get_tag(tag) {
            Ok(tiff::decoder::ifd::Value::Rational(dots, per @ 1..)) => dots / per,
            _ => 0,
        });
    if down > 0 && (across + down / 2) / down == 2 {
        grey = imageops::resize(&grey, width, 2 * height, imageops::FilterType::Triangle);
    }
    let orientation =
        decoder.get_tag_unsigned(Tag::Orientation).ok().and_then(Orientation::from_exif);
    Ok(Some((grey, orientation.unwrap_or(Orientation::NoTransforms))))
}

fn damaged(error: TiffError) -> ReadError {
    ReadError::damaged("TIFF", error)
}
