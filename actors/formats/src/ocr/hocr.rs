//! Reads the words, the baselines and the confidence from the hOCR that Tesseract writes.

use hayro_font::kurbo::Affine;

use crate::error::ReadError;
use crate::recognition::{Word, Words};
use crate::xml::{Element, Tree};

/// The measured size of a font varies from line to line by up to this share.
const SIZE_NOISE: f64 = 0.25;

/// The words of a page, and how sure the program is of them.
pub(super) struct Scored {
    pub(super) words: Words,
    /// The mean confidence of the letters, from 0 to 100.
    pub(super) score: u32,
    /// Whether most lines run up or down.
    pub(super) is_on_its_side: bool,
}

pub(super) fn read(hocr: String) -> Result<Scored, ReadError> {
    let tree = Tree::parse(hocr, "hOCR")?;
    let of_class = |class| tree.top().descendants().filter(move |it| it.has("class", class));
    let page = of_class("ocr_page").next().and_then(|page| property::<4>(page, "bbox"));
    let [_, _, width, height] =
        page.ok_or_else(|| ReadError::damaged("picture", "OCR finds no page in it"))?;
    let mut words = Words {
        size: [width as u32, height as u32],
        to_shown: Affine::IDENTITY.as_coeffs(),
        ..Words::default()
    };
    let usual = median_size(tree.top()).unwrap_or(1.0);
    let mut letters = 0;
    let mut confidence = 0;
    let mut turned = 0;
    for paragraph in of_class("ocr_par") {
        let size = median_size(paragraph)
            .filter(|size| (size / usual - 1.0).abs() > SIZE_NOISE)
            .unwrap_or(usual);
        for line in paragraph.children() {
            let Some([left, top, right, bottom]) = property(line, "bbox") else { continue };
            // A line that runs down has no angle: the program takes it for vertical script.
            let is_turned =
                property::<1>(line, "textangle").is_some() || bottom - top > 3.0 * (right - left);
            let [slope, offset] = property(line, "baseline").unwrap_or_default();
            for word in line.children() {
                let text = word.text().trim().to_owned();
                let Some([x0, _, x1, _]) = property(word, "bbox").filter(|_| !text.is_empty())
                else {
                    continue;
                };
                let count = text.chars().count() as u32;
                letters += count;
                confidence +=
                    count * property(word, "x_wconf").map_or(0, |[percent]| percent as u32);
                turned += count * u32::from(is_turned);
                let baseline = bottom + offset + slope * (x0 - left);
                words
                    .words
                    .push(Word(text, [x0, baseline, x1 - x0, size].map(|pixels| pixels as i32)));
            }
        }
    }
    for [x0, y0, x1, y1] in of_class("ocr_separator").filter_map(|rule| property(rule, "bbox")) {
        let [x, y] = [x0.midpoint(x1), y0.midpoint(y1)];
        let ends = if x1 - x0 > y1 - y0 { [x0, y, x1, y] } else { [x, y0, x, y1] };
        words.rules.push(ends.map(|pixels| pixels as i32));
    }
    Ok(Scored { words, score: confidence / letters.max(1), is_on_its_side: 2 * turned > letters })
}

fn median_size(parent: Element<'_>) -> Option<f64> {
    let mut sizes: Vec<_> = parent
        .descendants()
        .filter_map(|line| property(line, "x_size"))
        .map(|[size]| size)
        .collect();
    sizes.sort_by(f64::total_cmp);
    sizes.get(sizes.len() / 2).copied()
}

/// The numbers of a property in a title such as `bbox 36 92 96 116; x_wconf 93`.
fn property<const N: usize>(element: Element<'_>, name: &str) -> Option<[f64; N]> {
    let title = element.attribute("title")?;
    let numbers =
        title.split("; ").find_map(|property| property.strip_prefix(name)?.strip_prefix(' '))?;
    numbers
        .split(' ')
        .map(|number| number.parse().ok())
        .collect::<Option<Vec<f64>>>()?
        .try_into()
        .ok()
}
