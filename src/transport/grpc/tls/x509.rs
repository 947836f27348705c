//! Reads the fields of a certificate that rustls does not expose (RFC 5280, section 4.1).
//!
//! It never verifies anything: rustls decides whether a certificate is trusted. It skips the fields
//! that it does not return, so an unusual serial number or extension cannot make a CA unusable.

use std::net::IpAddr;
use std::time::Duration;

use der::asn1::{AnyRef, UtcTime};
use der::{DateTime, Decode, Encode, Reader, SliceReader, Tag, TagNumber, Tagged};
use tokio_rustls::rustls::pki_types::CertificateDer;

/// Seconds since 1970.
pub(super) type Time = i64;

// Object identifiers, as DER encodes them.
const COMMON_NAME: &[u8] = &[0x55, 4, 3];
const ALTERNATIVE_NAMES: &[u8] = &[0x55, 29, 17];
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 29, 19];
const ATTRIBUTES: [(&[u8], &str); 8] = [
    (COMMON_NAME, "CN"),
    (&[0x55, 4, 6], "C"),
    (&[0x55, 4, 7], "L"),
    (&[0x55, 4, 8], "ST"),
    (&[0x55, 4, 10], "O"),
    (&[0x55, 4, 11], "OU"),
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 1], "Email"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 100, 1, 25], "DC"),
];

// The context-specific tags of a certificate's fields, and those of its alternative names.
const VERSION_TAG: u32 = 0;
const EXTENSIONS_TAG: u32 = 3;
const DNS_NAME_TAG: u32 = 2;
const URI_TAG: u32 = 6;
const IP_ADDRESS_TAG: u32 = 7;

/// A certificate, with the fields that rustls does not expose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Certificate {
    pub(super) der: CertificateDer<'static>,
    pub(super) subject: String,
    pub(super) issuer: String,
    pub(super) public_key: Vec<u8>,
    pub(super) not_before: Time,
    pub(super) not_after: Time,
    pub(super) is_ca: bool,
    /// Whether the certificate is of X.509 version 3, the only one that can have extensions.
    pub(super) has_extensions: bool,
    pub(super) names: Names,
}

/// The names that a certificate was issued for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Names {
    /// The DNS names among its alternative names.
    pub(super) dns: Vec<String>,
    /// The IP addresses among the certificate's alternative names.
    pub(super) ips: Vec<IpAddr>,
    /// The URIs among them, which identify only clients.
    pub(super) uris: Vec<String>,
    /// The common name of the subject.
    pub(super) common: Vec<String>,
}

impl Certificate {
    /// None if the bytes are no X.509 certificate.
    pub(super) fn parse(der: &CertificateDer<'_>) -> Option<Self> {
        let [signed, _algorithm, _signature] = children(first(der)?)?[..] else { return None };
        let fields = children(signed)?;
        // Version 1 is the default, and has no field.
        let (version, fields) = match fields.split_first()? {
            (version, rest) if is_tagged(*version, VERSION_TAG) => {
                (first(version.value())?.value(), rest)
            }
            _ => (&[0][..], &fields[..]),
        };
        let [_serial, _algorithm, issuer, validity, subject, key, optional @ ..] = fields else {
            return None;
        };
        let [not_before, not_after] = children(*validity)?[..] else { return None };

        let subject = attributes(*subject)?;
        let common = subject.iter().filter(|(id, _)| *id == COMMON_NAME);
        let common = common.filter_map(|(_, value)| text(value)).map(str::to_owned).collect();
        let mut certificate = Self {
            der: der.clone().into_owned(),
            subject: describe(&subject),
            issuer: describe(&attributes(*issuer)?),
            public_key: key.to_der().ok()?,
            not_before: time(not_before)?,
            not_after: time(not_after)?,
            is_ca: false,
            // Version 3 is encoded as 2.
            has_extensions: version == [2],
            names: Names { common, ..Names::default() },
        };

        if let Some(extensions) = optional.iter().find(|field| is_tagged(**field, EXTENSIONS_TAG)) {
            for extension in children(first(extensions.value())?)? {
                // The optional item in the middle is the flag `critical`.
                let ([id, value] | [id, _, value]) = children(extension)?[..] else { return None };
                certificate.read_extension(id.value(), value.value());
            }
        }
        Some(certificate)
    }

    /// A malformed extension counts as empty.
    fn read_extension(&mut self, id: &[u8], value: &[u8]) {
        let items = first(value).and_then(children).unwrap_or_default();
        if id == BASIC_CONSTRAINTS {
            self.is_ca = items.iter().any(|ca| ca.tag() == Tag::Boolean && ca.value() != [0]);
        } else if id == ALTERNATIVE_NAMES {
            let of_kind = |kind| items.iter().filter(move |name| is_tagged(**name, kind));
            let dns = of_kind(DNS_NAME_TAG)
                .map(|name| String::from_utf8_lossy(name.value()).into_owned());
            self.names.dns.extend(dns);
            let uris = of_kind(URI_TAG).filter_map(|uri| str::from_utf8(uri.value()).ok());
            self.names.uris.extend(uris.map(str::to_owned));
            self.names.ips.extend(of_kind(IP_ADDRESS_TAG).filter_map(|name| ip(name.value())));
        }
    }
}

/// Formats a time for a message, as in `2031-05-01T12:00:00Z`.
pub(super) fn date(time: Time) -> String {
    let date = DateTime::from_unix_duration(Duration::from_secs(time.try_into().unwrap_or(0)));
    date.map_or_else(|_| time.to_string(), |date| date.to_string())
}

/// The value at the start of `bytes`.
fn first(bytes: &[u8]) -> Option<AnyRef<'_>> {
    AnyRef::decode(&mut SliceReader::new(bytes).ok()?).ok()
}

/// The items of a sequence or a set.
fn children(parent: AnyRef<'_>) -> Option<Vec<AnyRef<'_>>> {
    if !matches!(parent.tag(), Tag::Sequence | Tag::Set) {
        return None;
    }
    let mut reader = SliceReader::new(parent.value()).ok()?;
    let mut items = Vec::new();
    while !reader.is_finished() {
        items.push(AnyRef::decode(&mut reader).ok()?);
    }
    Some(items)
}

fn is_tagged(value: AnyRef<'_>, wanted: u32) -> bool {
    matches!(value.tag(), Tag::ContextSpecific { number, .. } if number == TagNumber(wanted))
}

/// The object identifier and the encoded value of each part of a name.
fn attributes(name: AnyRef<'_>) -> Option<Vec<(&[u8], &[u8])>> {
    let mut all = Vec::new();
    for set in children(name)? {
        for attribute in children(set)? {
            // The value stays encoded, because `der` does not know every type of string.
            let mut reader = SliceReader::new(attribute.value()).ok()?;
            let id = AnyRef::decode(&mut reader).ok()?;
            all.push((id.value(), reader.read_slice(reader.remaining_len()).ok()?));
        }
    }
    Some(all)
}

/// An encoded string, if its type is a subset of UTF-8.
fn text(encoded: &[u8]) -> Option<&str> {
    let value = first(encoded)?;
    let types = [Tag::Utf8String, Tag::PrintableString, Tag::Ia5String, Tag::NumericString];
    str::from_utf8(value.value()).ok().filter(|_| types.contains(&value.tag()))
}

/// As [`text`], and also the obsolete types that the names of some CAs have.
fn shown(encoded: &[u8]) -> Option<String> {
    let value = first(encoded)?;
    match value.tag() {
        Tag::BmpString => {
            let units = value.value().as_chunks().0.iter().copied().map(u16::from_be_bytes);
            char::decode_utf16(units).map(Result::ok).collect()
        }
        Tag::TeletexString | Tag::VisibleString => {
            str::from_utf8(value.value()).ok().map(str::to_owned)
        }
        _ => text(encoded).map(str::to_owned),
    }
}

/// Formats a name, as in `O=Example, CN=node-1`. Names that differ get different texts.
fn describe(attributes: &[(&[u8], &[u8])]) -> String {
    let escaped = |bytes: &[u8]| bytes.escape_ascii().to_string();
    let part = |(id, value): &(&[u8], &[u8])| {
        let known = ATTRIBUTES.iter().find(|(known, _)| known == id);
        let key = known.map_or_else(|| escaped(id), |(_, key)| (*key).to_owned());
        format!("{key}={}", shown(value).unwrap_or_else(|| escaped(value)))
    };
    attributes.iter().map(part).collect::<Vec<_>>().join(", ")
}

/// A date that `der` cannot represent counts as the start of 1970. Some tools begin the validity of
/// a CA in the year 1, and the handshake ignores the dates of a CA.
fn time(value: AnyRef<'_>) -> Option<Time> {
    let since_1970 = match value.tag() {
        Tag::UtcTime => value.decode_as().map(|time: UtcTime| time.to_unix_duration()),
        Tag::GeneralizedTime => value.decode_as().map(|time: DateTime| time.unix_duration()),
        _ => return None,
    };
    since_1970.unwrap_or_default().as_secs().try_into().ok()
}

fn ip(bytes: &[u8]) -> Option<IpAddr> {
    let four = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    four.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use rcgen::{
        BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue, IsCa, KeyPair,
        PublicKeyData, date_time_ymd,
    };

    use super::*;

    fn issue(change: impl FnOnce(&mut CertificateParams)) -> (CertificateDer<'static>, KeyPair) {
        let hosts = ["kv-0.kv", "10.0.0.1", "::1"].map(str::to_owned);
        let mut params = CertificateParams::new(hosts).unwrap();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "Société");
        params.distinguished_name.push(DnType::CommonName, "kv");
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        (params.self_signed(&key).unwrap().der().clone(), key)
    }

    #[test]
    fn every_field_is_read() {
        // From 2050 on, a date has another encoding.
        let (der, key) = issue(|params| {
            params.not_before = date_time_ymd(2001, 9, 9);
            params.not_after = date_time_ymd(2050, 1, 1);
        });
        let read = Certificate::parse(&der).unwrap();
        assert_eq!([&read.subject, &read.issuer], ["O=Société, CN=kv"; 2]);
        assert_eq!(read.public_key, key.subject_public_key_info());
        assert_eq!([read.not_before, read.not_after], [999_993_600, 2_524_608_000]);
        assert_eq!(date(read.not_after), "2050-01-01T00:00:00Z");
        assert!(read.has_extensions && !read.is_ca);
        assert_eq!(read.names.dns, ["kv-0.kv"]);
        assert_eq!(read.names.ips, ["10.0.0.1", "::1"].map(|ip| ip.parse::<IpAddr>().unwrap()));
        assert_eq!(read.names.common, ["kv"]);
    }

    #[test]
    fn an_unusual_ca_is_read() {
        let (der, _) = issue(|params| {
            params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
            params.not_before = date_time_ymd(1, 1, 1);
            params.serial_number = Some(vec![0xff; 32].into());
            let wide = DnValue::UniversalString("ca".try_into().unwrap());
            params.distinguished_name.push(DnType::CommonName, wide);
            let old = DnValue::BmpString("Société".try_into().unwrap());
            params.distinguished_name.push(DnType::OrganizationName, old);
        });
        let read = Certificate::parse(&der).unwrap();
        assert_eq!((read.is_ca, read.not_before), (true, 0));
        assert!(read.names.common.is_empty());
        assert!(read.subject.starts_with("O=Société, CN="), "{}", read.subject);
    }

    #[test]
    fn damaged_bytes_cause_no_panic() {
        let (der, _) = issue(|_| {});
        for at in 0..der.len() {
            assert_eq!(Certificate::parse(&der[..at].into()), None);
            for bit in 0..8 {
                let mut damaged = der.to_vec();
                damaged[at] ^= 1 << bit;
                Certificate::parse(&damaged.into());
            }
        }
    }
}
