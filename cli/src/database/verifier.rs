//! Verifies a server's certificate as libpq does.
//!
//! rustls does the verification, by the rules for certificates on the web. PostgreSQL's manual teaches three setups that
//! those rules forbid and libpq accepts, so they are accepted here too:
//!
//! - a self-signed certificate that is its own root;
//! - a certificate of X.509 version 1, if a root has signed it directly;
//! - the host's name as the common name, in a certificate that has no other names.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use super::certificate::Certificate;

#[derive(Debug)]
pub(super) struct Verifier {
    pub provider: Arc<CryptoProvider>,
    /// What the server's certificate is verified against. With `None`, any certificate is accepted, as with
    /// `sslmode=require`.
    pub trust: Option<Trust>,
}

#[derive(Debug)]
pub(super) struct Trust {
    pub roots: Vec<CertificateDer<'static>>,
    pub revocations: Vec<CertificateRevocationListDer<'static>>,
    pub checks_name: bool,
}

impl Trust {
    fn verify_issuer(
        &self,
        provider: &Arc<CryptoProvider>,
        (server, intermediates): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let parsed = Certificate::parse(server)?;
        if !parsed.is_valid_at(now) {
            return Err(CertificateError::Expired.into());
        }
        // Leave out the roots that are not valid now, since rustls would trust a root that has expired.
        let is_current =
            |root: &&CertificateDer<'_>| Certificate::parse(root).is_ok_and(|root| root.is_valid_at(now));
        let roots: Vec<_> = self.roots.iter().filter(is_current).cloned().collect();
        let vouches = |root: &CertificateDer<'_>| {
            let known = provider.signature_verification_algorithms.all;
            let has_issued = || Certificate::parse(root).is_ok_and(|root| parsed.is_issued_by(&root, known));
            root == server || (parsed.is_version_1 && !constrains_names(root) && has_issued())
        };
        // Accept a certificate that is itself a root, or is of X.509 version 1 and signed by a root. libpq accepts both, and
        // rustls would not. If there are revocation lists, rustls has to decide all the same, since only it can look a
        // certificate up in them.
        if self.revocations.is_empty() && roots.iter().any(vouches) {
            return Ok(());
        }
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(roots);
        if store.is_empty() {
            return Err(CertificateError::UnknownIssuer.into());
        }
        let of_web = WebPkiServerVerifier::builder_with_provider(Arc::new(store), Arc::clone(provider));
        let of_web = of_web.with_crls(self.revocations.clone()).enforce_revocation_expiration().build();
        let of_web = of_web.map_err(|error| Error::General(error.to_string()))?;
        match of_web.verify_server_cert(server, intermediates, name, &[], now) {
            // rustls checks the name last, so an error about the name means that the issuer is trusted. `verify_name` checks
            // the name if the mode asks for that.
            Ok(_) | Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext { .. })) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn verify_name(
        &self,
        (server, intermediates): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        name: &ServerName<'_>,
    ) -> Result<(), Error> {
        let parsed = Certificate::parse(server)?;
        if !parsed.is_version_1 {
            match verify_server_name(&ParsedCertificate::try_from(server)?, name) {
                Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext {
                    presented,
                    ..
                })) if presented.is_empty() => {}
                verified => return verified,
            }
        }
        // The certificate has no subject alternative names, so its common name decides. But refuse it if any authority in the
        // chain has name constraints, since rustls has not checked the common name against them.
        let is_constrained =
            self.roots.iter().any(constrains_names) || intermediates.iter().any(constrains_names);
        match parsed.common_name() {
            Some(pattern) if !is_constrained && matches(pattern, &name.to_str()) => Ok(()),
            _ => Err(CertificateError::NotValidForName.into()),
        }
    }
}

fn constrains_names(authority: &CertificateDer<'_>) -> bool {
    !webpki::anchor_from_trusted_cert(authority).is_ok_and(|anchor| anchor.name_constraints.is_none())
}

/// Whether `host` matches `pattern`, in which a leading `*` stands for exactly one label of the host's name.
fn matches(pattern: &str, host: &str) -> bool {
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, of_host))) => domain.eq_ignore_ascii_case(of_host),
        _ => pattern.eq_ignore_ascii_case(host),
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(trust) = &self.trust {
            trust.verify_issuer(&self.provider, (server, intermediates), name, now)?;
            if trust.checks_name {
                trust.verify_name((server, intermediates), name)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let schemes = self.provider.signature_verification_algorithms.mapping.iter();
        let algorithms =
            schemes.filter(|(scheme, _)| *scheme == signed.scheme).flat_map(|(_, all)| all.iter());
        if Certificate::parse(server)?.has_signed(message, signed.signature(), algorithms.copied()) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, Certificate::parse(server)?.key(), signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_stands_for_exactly_one_label() {
        assert!(matches("*.Example.com", "db.example.com") && matches("db", "DB"));
        for host in ["example.com", "a.db.example.com", "db.example.com.evil"] {
            assert!(!matches("*.example.com", host), "{host}");
        }
    }
}
