//! Reads the few fields of a certificate that rustls does not expose. It also reads certificates of X.509 version 1, which
//! rustls cannot parse.

use std::ops::RangeInclusive;
use std::time::Duration;

use der::asn1::{AnyRef, BitStringRef, GeneralizedTime, ObjectIdentifier, UtcTime};
use der::{Decode, Encode, ErrorKind, Reader, SliceReader, Tag, Tagged};
use rustls::CertificateError;
use rustls::pki_types::{SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime};
use webpki::RawPublicKeyEntity;

const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");

/// The fields of an X.509 certificate that the verifier needs. RFC 5280, section 4.1, describes their layout.
pub(super) struct Certificate<'a> {
    pub is_version_1: bool,
    /// The part that the issuer has signed.
    body: Vec<u8>,
    algorithm: &'a [u8],
    signature: &'a [u8],
    /// The period in which the certificate is valid. Both ends are durations since the Unix epoch.
    validity: RangeInclusive<Duration>,
    subject: AnyRef<'a>,
    key: SubjectPublicKeyInfoDer<'static>,
}

impl<'a> Certificate<'a> {
    pub fn parse(bytes: &'a [u8]) -> Result<Self, CertificateError> {
        Self::decode(bytes).map_err(|_| CertificateError::BadEncoding)
    }

    fn decode(bytes: &'a [u8]) -> der::Result<Self> {
        let [body, algorithm, signature] = leading(&children(AnyRef::from_der(bytes)?)?)?;
        let fields = children(body)?;
        // Version 1 has neither a field for the version nor extensions.
        let is_version_1 = matches!(&fields[..], [serial, _, _, _, _, _] if serial.tag() == Tag::Integer);
        let after_version = fields.get(usize::from(!is_version_1)..).unwrap_or_default();
        let [_serial, _algorithm, _issuer, validity, subject, key] = leading(after_version)?;
        let [from, until] = leading(&children(validity)?)?;
        Ok(Self {
            is_version_1,
            body: body.to_der()?,
            algorithm: algorithm.value(),
            signature: signature.decode_as::<BitStringRef<'_>>()?.raw_bytes(),
            validity: time(from)?..=time(until)?,
            subject,
            key: key.to_der()?.into(),
        })
    }

    pub fn key(&self) -> &SubjectPublicKeyInfoDer<'static> {
        &self.key
    }

    pub fn is_valid_at(&self, now: UnixTime) -> bool {
        self.validity.contains(&Duration::from_secs(now.as_secs()))
    }

    /// Returns the subject's common name. If there are several, it returns the first, as libpq does.
    pub fn common_name(&self) -> Option<&'a str> {
        let attributes = children(self.subject).ok()?.into_iter().flat_map(children).flatten();
        let mut pairs = attributes.filter_map(|attribute| leading(&children(attribute).ok()?).ok());
        let [_, name] = pairs.find(|[kind, _]| kind.decode_as() == Ok(COMMON_NAME))?;
        str::from_utf8(name.value()).ok()
    }

    /// Whether `signature` over `message` was made with this certificate's key and one of `algorithms`.
    pub fn has_signed<'b>(
        &self,
        message: &[u8],
        signature: &[u8],
        algorithms: impl IntoIterator<Item = &'b dyn SignatureVerificationAlgorithm>,
    ) -> bool {
        RawPublicKeyEntity::try_from(&self.key).is_ok_and(|key| {
            algorithms
                .into_iter()
                .any(|algorithm| key.verify_signature(algorithm, message, signature).is_ok())
        })
    }

    pub fn is_issued_by(
        &self,
        issuer: &Certificate<'_>,
        known: &[&dyn SignatureVerificationAlgorithm],
    ) -> bool {
        let named = known.iter().copied().filter(|known| *known.signature_alg_id() == *self.algorithm);
        issuer.has_signed(&self.body, self.signature, named)
    }
}

fn children(parent: AnyRef<'_>) -> der::Result<Vec<AnyRef<'_>>> {
    let mut reader = SliceReader::new(parent.value())?;
    std::iter::from_fn(|| (!reader.is_finished()).then(|| reader.decode())).collect()
}

fn leading<'a, const N: usize>(elements: &[AnyRef<'a>]) -> der::Result<[AnyRef<'a>; N]> {
    elements.first_chunk().copied().ok_or(ErrorKind::Failed.into())
}

fn time(element: AnyRef<'_>) -> der::Result<Duration> {
    match element.tag() {
        Tag::UtcTime => Ok(element.decode_as::<UtcTime>()?.to_unix_duration()),
        _ => Ok(element.decode_as::<GeneralizedTime>()?.to_unix_duration()),
    }
}
