//! Reads when a certificate is valid. rustls checks certificates of peers and does not tell the dates of its own.

use std::ops::RangeInclusive;

use jiff::civil;
use jiff::tz::TimeZone;
use protocol::Time;

const SEQUENCE: u8 = 0x30;
/// The version in `TBSCertificate`, which version 1 omits.
const VERSION: u8 = 0xa0;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

/// `notBefore` and `notAfter` of a certificate in DER (RFC 5280, section 4.1).
pub(super) fn validity(certificate: &[u8]) -> Option<RangeInclusive<Time>> {
    let (_, certificate, _) = value(certificate)?;
    let (_, fields, _) = value(certificate)?;
    let (tag, _, after_first) = value(fields)?;
    // The serial number, the algorithm and the issuer come before the validity.
    let mut rest = if tag == VERSION { after_first } else { fields };
    for _ in 0..3 {
        (_, _, rest) = value(rest)?;
    }
    let (tag, validity, _) = value(rest)?;
    let (first_kind, first, rest) = value(validity)?;
    let (last_kind, last, _) = value(rest)?;
    if tag != SEQUENCE {
        return None;
    }
    let read = |kind, text| time(kind, std::str::from_utf8(text).ok()?);
    // A start before 1970 has no value.
    Some(read(first_kind, first).unwrap_or_default()..=read(last_kind, last)?)
}

/// The tag and the content of the first value, and what follows it.
fn value(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&[tag, length], rest) = bytes.split_first_chunk()?;
    let (length, rest) = match length {
        0..=0x7f => (usize::from(length), rest),
        // The number of bytes that have the length.
        0x81..=0x84 => {
            let (digits, rest) = rest.split_at_checked(usize::from(length & 0x7f))?;
            (digits.iter().fold(0, |sum, digit| sum << 8 | usize::from(*digit)), rest)
        }
        _ => return None,
    };
    let (content, rest) = rest.split_at_checked(length)?;
    Some((tag, content, rest))
}

fn time(kind: u8, text: &str) -> Option<Time> {
    let (year, rest) = match kind {
        UTC_TIME => {
            let (year, rest) = text.split_at_checked(2)?;
            let year: i16 = year.parse().ok()?;
            (if year < 50 { 2000 + year } else { 1900 + year }, rest)
        }
        GENERALIZED_TIME => {
            let (year, rest) = text.split_at_checked(4)?;
            (year.parse().ok()?, rest)
        }
        _ => return None,
    };
    let digits = rest.strip_suffix('Z').filter(|digits| digits.len() == 10 && digits.is_ascii())?;
    let part = |at: usize| digits[at..at + 2].parse::<i8>().ok();
    let time = civil::DateTime::new(year, part(0)?, part(2)?, part(4)?, part(6)?, part(8)?, 0);
    let timestamp = time.ok()?.to_zoned(TimeZone::UTC).ok()?.timestamp();
    Some(Time(u64::try_from(timestamp.as_millisecond()).ok()?))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    #[test]
    fn the_end_of_a_certificate_is_read_in_both_forms() {
        let key = KeyPair::generate().unwrap();
        for (year, wanted) in
            [(2049, "2049-12-31T00:00:00.000Z"), (2050, "2050-12-31T00:00:00.000Z")]
        {
            let mut params = CertificateParams::new(vec!["a.example".to_owned()]).unwrap();
            params.not_after = date_time_ymd(year, 12, 31);
            let certificate = params.self_signed(&key).unwrap();
            assert_eq!(validity(certificate.der()).unwrap().end().to_string(), wanted);
        }
    }

    #[test]
    fn other_bytes_have_no_end() {
        for bytes in
            [&b""[..], b"0", b"\x30\x84\xff\xff\xff\xff", b"\x30\x03\x30\x01\x00", &[0; 99]]
        {
            assert_eq!(validity(bytes), None);
        }
    }
}
