//! Formats the distinguished names in certificates as text.

use der::{AnyRef, Decode as _, Tag, Tagged as _};

/// OIDs with a keyword in RFC 2253, in DER. Java writes all others as numbers.
const KEYWORDS: [(&[u8], &str); 9] = [
    (&[0x55, 4, 3], "CN"),
    (&[0x55, 4, 6], "C"),
    (&[0x55, 4, 7], "L"),
    (&[0x55, 4, 8], "ST"),
    (&[0x55, 4, 10], "O"),
    (&[0x55, 4, 11], "OU"),
    (&[0x55, 4, 9], "STREET"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 25], "DC"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 1], "UID"),
];

/// Returns the content of the first value if it has this tag, and the bytes after it.
fn read(der: &[u8], tag: Tag) -> Option<(&[u8], &[u8])> {
    let (value, rest) = AnyRef::from_der_partial(der).ok()?;
    (value.tag() == tag).then(|| (value.value(), rest))
}

/// Formats the subject of a certificate as Kafka does, for example `CN=alice,O=example`, so that
/// ACLs can be copied from Kafka. `der` is the encoded name (RFC 5280). Returns `None` if it is not
/// valid.
pub fn format_name(der: &[u8]) -> Option<String> {
    let (sequence, rest) = read(der, Tag::Sequence)?;
    if rest.is_empty() { format_parts(sequence) } else { None }
}

/// Like [`format_name`], for a name without its outer sequence.
pub fn format_parts(sequence: &[u8]) -> Option<String> {
    let mut parts = Vec::new();
    let mut remaining = sequence;
    while !remaining.is_empty() {
        let (set, rest) = read(remaining, Tag::Set)?;
        parts.push(format_part(set)?);
        remaining = rest;
    }
    // The text form lists the parts in reverse order.
    parts.reverse();
    Some(parts.join(","))
}

/// Formats a relative distinguished name, which usually has one attribute.
fn format_part(mut set: &[u8]) -> Option<String> {
    let mut attributes = Vec::new();
    while !set.is_empty() {
        let (attribute, rest) = read(set, Tag::Sequence)?;
        let (oid, value) = read(attribute, Tag::ObjectIdentifier)?;
        attributes.push(match KEYWORDS.iter().find(|(known, _)| *known == oid) {
            Some((_, keyword)) => format!("{keyword}={}", format_value(value)?),
            None => format!("{}=#{}", dotted(oid)?, hex::encode(value)),
        });
        set = rest;
    }
    Some(attributes.join("+"))
}

/// Formats the value of an attribute. As in Java, values of other types appear in hexadecimal.
fn format_value(der: &[u8]) -> Option<String> {
    let text = match AnyRef::from_der(der).map(|value| (value.tag(), value.value())) {
        Ok((Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::GeneralString, bytes)) => {
            String::from_utf8(bytes.to_vec()).ok()?
        }
        // OpenSSL treats it as Latin-1.
        Ok((Tag::TeletexString, bytes)) => bytes.iter().copied().map(char::from).collect(),
        Ok((Tag::BmpString, bytes)) => {
            let (units, []) = bytes.as_chunks() else { return None };
            char::decode_utf16(units.iter().copied().map(u16::from_be_bytes))
                .collect::<Result<_, _>>()
                .ok()?
        }
        _ => return Some(format!("#{}", hex::encode(der))),
    };
    Some(escape(&text))
}

/// Escapes a value with Java's rules, which are stricter than RFC 2253.
fn escape(value: &str) -> String {
    let last = value.trim_end_matches(' ').len();
    let first = value.len() - value.trim_start_matches(' ').len();
    let mut escaped = String::with_capacity(value.len());
    for (position, character) in value.char_indices() {
        let is_outer_space = character == ' ' && (position < first || position >= last);
        if is_outer_space || ",=+<>#;\"\\".contains(character) {
            escaped.push('\\');
        }
        if character == '\0' { escaped.push_str("\\00") } else { escaped.push(character) }
    }
    escaped
}

/// Formats an OID in dotted-decimal notation.
fn dotted(oid: &[u8]) -> Option<String> {
    let mut numbers = Vec::new();
    let mut number = 0_u64;
    for byte in oid {
        number = number.checked_mul(128)?.checked_add((byte & 0x7f).into())?;
        if byte & 0x80 == 0 {
            numbers.push(std::mem::take(&mut number));
        }
    }
    let (first, rest) = numbers.split_first()?;
    let root = (first / 40).min(2);
    let numbers = [root, first - 40 * root].into_iter().chain(rest.iter().copied());
    Some(numbers.map(|number| number.to_string()).collect::<Vec<_>>().join("."))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn decode(digits: &str) -> Vec<u8> {
        hex::decode(digits).unwrap()
    }

    /// The expected strings come from Java 17: `new X500Principal(..).getName()`.
    #[test]
    fn names_have_the_same_form_as_in_java() {
        for (der, expected) in [
            (
                "302f310b30090603550406130244453110300e060355040a13074578616d706c65310e300c06035504031305616c696365",
                "CN=alice,O=Example,C=DE",
            ),
            (
                "301e311c301a06035504030c13612c622b6322645c653c663e673b683d69236a",
                r#"CN=a\,b\+c\"d\\e\<f\>g\;h\=i\#j"#,
            ),
            ("301e310b3009060355040a0c022378310f300d06035504031306206c65616420", r"CN=\ lead\ ,O=\#x"),
            ("301d310c300a060355040a1303646d71310d300b06035504030c045a6fc3ab", "CN=Zo\u{eb},O=dmq"),
            ("3022310a3008060355040a13017a3114300806035504031301783008060355040b130179", "CN=x+OU=y,O=z"),
            (
                "3022310a3008060355040313016d3114301206092a864886f70d01090116056140622e63",
                "1.2.840.113549.1.9.1=#16056140622e63,CN=m",
            ),
            (
                "3067310b3009060355040813027374310a3008060355040713016c310a300806035504091301733117301506\
                 0a0992268993f22c64011916076578616d706c6531143012060a0992268993f22c6401191604636f7270311130\
                 0f060a0992268993f22c640101130175",
                "UID=u,DC=corp,DC=example,STREET=s,L=l,ST=st",
            ),
            ("3018310a30080603550403130171310a30080603550405130131", "2.5.4.5=#130131,CN=q"),
            ("300f310d300b06035504031c0400000061", "CN=#1c0400000061"),
            ("3000", ""),
        ] {
            assert_eq!(format_name(&decode(der)).as_deref(), Some(expected));
        }
    }

    /// Java 17 decodes these types as UTF-8, which gives different users the same name.
    #[test]
    fn older_string_types_are_decoded() {
        assert_eq!(format_name(&decode("300e310c300a060355040314035a6feb")).unwrap(), "CN=Zo\u{eb}");
        assert_eq!(format_name(&decode("300f310d300b06035504071e040141002c")).unwrap(), "L=\u{141}\\,");
        assert_eq!(format_name(&decode("300e310c300a06035504031e03006100")), None);
    }

    proptest! {
        #[test]
        fn damaged_names_do_not_panic(position in 0_usize..49, byte: u8, end in 0_usize..50) {
            let der = "302f310b30090603550406130244453110300e060355040a13074578616d706c65310e300c06035504031305616c696365";
            let mut der = decode(der);
            der[position] = byte;
            let _ = format_name(&der);
            prop_assert_eq!(format_name(&der[..end.min(der.len() - 1)]), None);
        }
    }
}
