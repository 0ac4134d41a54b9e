//! Parses the expiry time of a certificate. rustls checks it, but does not return it.

use common::der::read_any;

use crate::x509::{CertificateFields, GENERALIZED_TIME, UTC_TIME};

/// Returns the time after which a DER certificate is invalid, in Unix seconds.
pub(crate) fn not_after(certificate: &[u8]) -> Option<u64> {
    let validity = CertificateFields::read(certificate)?.validity;
    let (.., after_not_before) = read_any(validity)?;
    let (tag, time, _) = read_any(after_not_before)?;
    unix_seconds(tag, std::str::from_utf8(time).ok()?)
}

/// Parses `YYMMDDhhmmssZ` or `YYYYMMDDhhmmssZ`.
fn unix_seconds(tag: u8, text: &str) -> Option<u64> {
    let digits = text.strip_suffix('Z')?;
    let (century, rest) = match tag {
        // A two-digit year lies between 1950 and 2049.
        UTC_TIME if digits.get(..2)? >= "50" => (1900, digits),
        UTC_TIME => (2000, digits),
        GENERALIZED_TIME => (digits.get(..2)?.parse::<u64>().ok()? * 100, digits.get(2..)?),
        _ => return None,
    };
    if rest.len() != 12 || !rest.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let pair = |index: usize| rest.get(index * 2..index * 2 + 2)?.parse::<u64>().ok();
    let (year, month, day) = (century + pair(0)?, pair(1)?, pair(2)?);
    if year < 1970 || !(1..=12).contains(&month) || day == 0 {
        return None;
    }
    // Start the year in March, so that the leap day falls at its end.
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let days = year * 365 + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day - 1;
    // Days from 0000-03-01 to 1970-01-01.
    Some((days.checked_sub(719_468)? * 24 + pair(3)?) * 3600 + pair(4)? * 60 + pair(5)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_formats_of_times_are_parsed() {
        assert_eq!(unix_seconds(UTC_TIME, "700101000000Z"), Some(0));
        assert_eq!(unix_seconds(UTC_TIME, "000229235959Z"), Some(951_868_799));
        assert_eq!(unix_seconds(GENERALIZED_TIME, "20500101000000Z"), Some(2_524_608_000));
        assert_eq!(unix_seconds(GENERALIZED_TIME, "99991231235959Z"), Some(253_402_300_799));
        for invalid in
            ["", "Z", "700101000000", "70010100000Z", "701301000000Z", "700100000000Z", "7x0101000000Z"]
        {
            assert_eq!(unix_seconds(UTC_TIME, invalid), None, "{invalid}");
        }
        assert_eq!(unix_seconds(GENERALIZED_TIME, "19691231235959Z"), None);
    }

    #[test]
    fn the_end_of_a_certificate_is_found() {
        let mut params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2031, 2, 3);
        let certificate = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
        assert_eq!(not_after(certificate.der()), Some(1_927_843_200));
        // Damaged certificates return `None` or a wrong time, but never cause a panic.
        for length in 0..certificate.der().len() {
            assert_eq!(not_after(&certificate.der()[..length]), None);
            let mut damaged = certificate.der().to_vec();
            damaged[length] ^= 0xff;
            not_after(&damaged);
        }
    }
}
