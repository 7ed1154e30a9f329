//! Pictures as documents, and the pages of PDFs as pictures: for OCR, and for a person who looks at a citation.

mod tiff_frames;

use std::io::Cursor;

use hayro::hayro_interpret::InterpreterSettings;
use hayro::vello_cpu::Pixmap;
use hayro::vello_cpu::color::palette::css::WHITE;
use hayro::{PixmapSettings, RenderCache, RenderSettings};
use image::codecs::jpeg::JpegDecoder;
use image::codecs::png::{PngDecoder, PngEncoder};
use image::{
    DynamicImage, ExtendedColorType, GrayImage, ImageDecoder, ImageEncoder as _, ImageError,
    imageops,
};
use serde::{Deserialize, Serialize};

use crate::content::page_names;
use crate::error::ReadError;
use crate::layout::{self, Drawing, Page};
use crate::pdf;
use crate::recognition::Scans;
use crate::sink::Sink;
use crate::text::formats;

/// Pixels of a point for OCR, which is made for 300 dpi, and for a screen.
const OCR_SCALE: f32 = 300.0 / 72.0;
const SCREEN_SCALE: f32 = 2.0;
/// A larger page is drawn at a lower resolution.
const OCR_PIXELS_MAX: f32 = 16e6;
const SCREEN_PIXELS_MAX: f32 = 3e6;
/// Tesseract takes no longer side.
const SIDE_MAX: f32 = 30_000.0;
/// A larger picture is refused before it is decoded.
const DECODED_PIXELS_MAX: u64 = 80_000_000;

/// A page in the format PNG.
#[derive(Debug, Serialize, Deserialize)]
pub struct Png(#[serde(with = "crate::frame::base64_bytes")] pub Vec<u8>);

/// Whether a file is in a format that OCR reads.
pub(crate) fn is_picture(head: &[u8]) -> bool {
    matches!(formats::packed(head), Some("PNG" | "JPEG" | "TIFF"))
}

pub(crate) fn is_tiff(head: &[u8]) -> bool {
    formats::packed(head) == Some("TIFF")
}

/// Reads a picture whose pages wait for OCR, or have had it.
pub(crate) fn read(file: &[u8], sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let count = if is_tiff(file) { tiff_frames::count(file)? } else { decoder(file).map(|_| 1)? };
    let mut scans = Scans::new(sink.ocr);
    let mut waiting = Vec::new();
    let page = |number| {
        let mut drawing = Drawing::default();
        waiting.extend((!scans.draw(number, &mut drawing)).then_some(number));
        Page::new(drawing)
    };
    let mut content = layout::content((1..=count).map(page).collect());
    scans.report(&mut content);
    if !waiting.is_empty() {
        content.leave_out(page_names(&waiting), "a picture, which needs OCR");
    }
    sink.whole(content)
}

/// A page for a screen, or `None` if the file has no such page. Pictures are in grey.
pub(crate) fn for_screen(file: &[u8], page: u32) -> Result<Option<Png>, ReadError> {
    let mut png = Vec::new();
    if is_picture(file) {
        let Some(grey) = decoded(file, page, SCREEN_PIXELS_MAX)? else { return Ok(None) };
        let encoder = PngEncoder::new(&mut png);
        encoder
            .write_image(&grey, grey.width(), grey.height(), ExtendedColorType::L8)
            .map_err(damaged)?;
    } else {
        let Some(pixmap) = drawn(file, page, SCREEN_SCALE, SCREEN_PIXELS_MAX)? else {
            return Ok(None);
        };
        png = pixmap.into_png().map_err(|error| ReadError::damaged("PDF", error))?;
    }
    Ok(Some(Png(png)))
}

pub(crate) fn for_ocr(file: &[u8], page: u32) -> Result<GrayImage, ReadError> {
    let grey = if is_picture(file) {
        decoded(file, page, OCR_PIXELS_MAX)?
    } else {
        drawn(file, page, OCR_SCALE, OCR_PIXELS_MAX)?.and_then(|pixmap| {
            let pixels = pixmap.data().iter().map(|it| brightness(&[it.r, it.g, it.b])).collect();
            GrayImage::from_raw(pixmap.width().into(), pixmap.height().into(), pixels)
        })
    };
    grey.filter(|grey| !grey.is_empty())
        .ok_or_else(|| ReadError::damaged("file", "the page is missing"))
}

fn drawn(file: &[u8], page: u32, scale: f32, pixels_max: f32) -> Result<Option<Pixmap>, ReadError> {
    let pdf = pdf::open(&file[pdf::header(file).unwrap_or(0)..])?;
    let Some(page) = (page as usize).checked_sub(1).and_then(|at| pdf.pages().get(at)) else {
        return Ok(None);
    };
    let (width, height) = page.render_dimensions();
    let scale = scale.min(scale_max(width, height, pixels_max));
    let settings = PixmapSettings { x_scale: scale, y_scale: scale, bg_color: WHITE };
    let cache = RenderCache::new();
    Ok(Some(hayro::render(
        page,
        &cache,
        &InterpreterSettings::default(),
        &RenderSettings::default(),
        &settings,
    )))
}

fn scale_max(width: f32, height: f32, pixels_max: f32) -> f32 {
    (pixels_max / (width * height)).sqrt().min(SIDE_MAX / width.max(height))
}

/// A page of a picture as a viewer shows it: turned as the camera says, and on white.
fn decoded(file: &[u8], page: u32, pixels_max: f32) -> Result<Option<GrayImage>, ReadError> {
    let found = match page {
        _ if is_tiff(file) => tiff_frames::frame(file, page)?,
        1 => {
            let mut decoder = decoder(file)?;
            let orientation = decoder.orientation().map_err(damaged)?;
            let colours = DynamicImage::from_decoder(decoder).map_err(damaged)?.into_luma_alpha8();
            let pixels = colours.pixels().map(|pixel| brightness(&pixel.0)).collect();
            GrayImage::from_raw(colours.width(), colours.height(), pixels)
                .map(|grey| (grey, orientation))
        }
        _ => None,
    };
    let Some((mut grey, orientation)) = found else { return Ok(None) };
    let [width, height] = [grey.width(), grey.height()].map(|pixels| pixels as f32);
    let scale = scale_max(width, height, pixels_max);
    if scale < 1.0 {
        let [width, height] = [width, height].map(|pixels| ((pixels * scale) as u32).max(1));
        grey = imageops::thumbnail(&grey, width, height);
    }
    let mut shown = DynamicImage::from(grey);
    shown.apply_orientation(orientation);
    Ok(Some(shown.into_luma8()))
}

fn decoder(file: &[u8]) -> Result<Box<dyn ImageDecoder + '_>, ReadError> {
    let decoder: Box<dyn ImageDecoder> = if file.starts_with(b"\x89PNG") {
        Box::new(PngDecoder::new(Cursor::new(file)).map_err(damaged)?)
    } else {
        Box::new(JpegDecoder::new(Cursor::new(file)).map_err(damaged)?)
    };
    check_size(decoder.dimensions()).map(|()| decoder)
}

fn check_size((width, height): (u32, u32)) -> Result<(), ReadError> {
    if u64::from(width) * u64::from(height) > DECODED_PIXELS_MAX {
        return Err(ReadError::too_large(DECODED_PIXELS_MAX, "pixels"));
    }
    Ok(())
}

/// The brightness on white of a grey or of red, green and blue, with or without an alpha after them.
fn brightness(channels: &[u8]) -> u8 {
    let (colour, alpha) = if channels.len().is_multiple_of(2) {
        channels.split_at(channels.len() - 1)
    } else {
        (channels, &[u8::MAX][..])
    };
    let grey = match *colour {
        [red, green, blue] => (2 * u32::from(red) + 5 * u32::from(green) + u32::from(blue)) / 8,
        _ => colour[0].into(),
    };
    (255 - (255 - grey) * u32::from(alpha[0]) / 255) as u8
}

fn damaged(error: ImageError) -> ReadError {
    ReadError::damaged("picture", error)
}
