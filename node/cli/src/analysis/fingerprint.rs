//! The id of a log: a hash of its lines up to the first with a time. It survives renaming and compression.

/// A log without times is known by this much of its start. Changing a limit changes ids.
pub(super) const LINES_MAX: usize = 1000;
pub(super) const BYTES_MAX: usize = 1 << 20;

#[derive(Default)]
pub(super) struct Fingerprint {
    hasher: Box<blake3::Hasher>,
    lines: usize,
    bytes: usize,
    is_final: bool,
}

impl Fingerprint {
    pub(super) fn add(&mut self, line: &str) {
        if self.is_final {
            return;
        }
        self.hasher.update(line.as_bytes()).update(b"\n");
        self.lines += 1;
        self.bytes += line.len();
        let is_dated = !line.starts_with('#') && has_time(line);
        self.is_final = is_dated || self.lines >= LINES_MAX || self.bytes >= BYTES_MAX;
    }

    /// Whether further lines leave the id as it is.
    pub(super) fn is_final(&self) -> bool {
        self.is_final
    }

    pub(super) fn id(&self) -> String {
        self.hasher.finalize().to_hex().as_str()[..32].to_owned()
    }
}

fn has_time(line: &str) -> bool {
    let is_clock = |bytes: &[u8]| {
        matches!(
            bytes,
            [b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9']
        )
    };
    let is_date = |bytes: &[u8]| {
        matches!(
            bytes,
            [
                b'2',
                b'0',
                _,
                _,
                b'-',
                b'0'..=b'1',
                _,
                b'-',
                b'0'..=b'3',
                _,
                b',' | b';' | b'"' | b'\t' | b' ' | b'T'
            ]
        )
    };
    let lower = line.to_ascii_lowercase();
    // Elsewhere a long number may be a size that every file starts with.
    let labels = ["", "\"at\"", "\"ts\"", "time", "timestamp", "audit("];
    let mut labelled = labels.into_iter().filter_map(|label| lower.split_once(label));
    line.as_bytes().windows(7).any(is_clock)
        || line.as_bytes().windows(11).any(is_date)
        || labelled.any(|(_, rest)| starts_with_epoch(rest))
}

fn starts_with_epoch(text: &str) -> bool {
    let number = text.trim_start_matches(['"', ':', '=', ' ']);
    matches!(number.bytes().take_while(u8::is_ascii_digit).count(), 10 | 13 | 16 | 19)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(text: &str) -> String {
        let mut fingerprint = Fingerprint::default();
        text.lines().for_each(|line| fingerprint.add(line));
        fingerprint.id()
    }

    #[test]
    fn a_shared_banner_leaves_two_logs_apart() {
        for start in ["starting", "# built 09:00:00", r#"{"cpu":1}"#, r#"{"free":1073741824}"#] {
            assert_ne!(id(&format!("{start}\na")), id(&format!("{start}\nb")), "{start}");
        }
    }

    #[test]
    fn a_log_with_a_time_keeps_its_id_as_it_grows() {
        for start in [
            "starting\nMar 3 09:00:00 up",
            r#"{"ts": 1700000000.5}"#,
            "1700000000,4",
            "2026-03-02,4",
            "2026-03-02 10:00,4",
        ] {
            assert_eq!(id(start), id(&format!("{start}\nmore")), "{start}");
        }
    }
}
