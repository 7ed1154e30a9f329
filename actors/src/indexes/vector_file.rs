//! The blob with the vectors of a document: the byte 1 for its format, then for each passage the hash of its text
//! (8 bytes), its start, its end and its dimensions (4 bytes each, big-endian), and one signed byte per dimension.
//! A verdict has the bytes of its result in their place.

use std::ops::Range;

use bytes::{Buf as _, BufMut as _};

const FORMAT: u8 = 1;
/// The place of a title: its verdict holds for the whole text.
pub(super) const TITLE: Range<u32> = 0..u32::MAX;

/// The vector of a passage. It is empty if the encoder refused the text.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) hash: u64,
    pub(super) bytes: Range<u32>,
    pub(super) vector: Vec<i8>,
}

impl Row {
    pub(super) fn is_title(&self) -> bool {
        self.bytes == TITLE
    }

    /// Whether the row of a verdict is not clean.
    pub(super) fn is_attack(&self) -> bool {
        self.vector != [0]
    }
}

pub(super) fn row_bytes(dimensions: usize) -> usize {
    20 + dimensions
}

pub(super) fn of_rows(rows: &[Row]) -> Vec<u8> {
    let mut file = vec![FORMAT];
    rows.iter().for_each(|row| append(&mut file, row));
    file
}

fn append(file: &mut Vec<u8>, row: &Row) {
    file.put_u64(row.hash);
    for number in [row.bytes.start, row.bytes.end, row.vector.len() as u32] {
        file.put_u32(number);
    }
    file.extend(row.vector.iter().map(|value| value.cast_unsigned()));
}

pub(super) fn rows(file: &[u8]) -> impl Iterator<Item = Row> {
    let mut rest = file.strip_prefix(&[FORMAT]).unwrap_or_default();
    std::iter::from_fn(move || {
        let hash = rest.try_get_u64().ok()?;
        let [start, end, dimensions] = [(); 3].map(|()| rest.try_get_u32().ok());
        let vector =
            rest.split_off(..dimensions? as usize)?.iter().map(|byte| byte.cast_signed()).collect();
        Some(Row { hash, bytes: start?..end?, vector })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_keeps_its_bytes() {
        let row = Row { hash: 7, bytes: 3..260, vector: vec![-1, 5] };
        let file = of_rows(std::slice::from_ref(&row));
        assert_eq!(file.len(), 1 + row_bytes(2));
        assert_eq!(file, [1, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 3, 0, 0, 1, 4, 0, 0, 0, 2, 255, 5]);
        assert_eq!(rows(&file).collect::<Vec<_>>(), [row]);
    }
}
