//! Reads the settings for TLS as libpq does: from a URL's `sslmode` and other `ssl…` parameters, from the `PGSSL…`
//! variables, and from the files in `~/.postgresql`.
//!
//! As in libpq, the files are read again for each connection, so a renewed certificate needs no restart.

use std::path::Path;
use std::sync::Arc;
use std::{env, fs};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ALL_VERSIONS, CertificateError, ClientConfig, SupportedProtocolVersion};
use sqlx::postgres::PgSslMode;
use url::Url;

use super::verifier::{Trust, Verifier};
use crate::Error;

/// The value of `sslrootcert` that stands for the operating system's certificate authorities.
const SYSTEM: &str = "system";
const NO_SERVICE_FILE: &str = "the CLI does not read libpq service files: unset PGSERVICE if DATABASE_URL does not need it. \
                               Otherwise put the service's settings in the URL, including its sslmode (sslmode=prefer if it has \
                               none)";
const ONLY_TLS_1_3: &[&SupportedProtocolVersion] = &[&rustls::version::TLS13];
/// libpq's settings that demand another proof of the server's identity than its certificate, each with its variable. sqlx can ask
/// for none of these proofs. Ignoring such a demand would send the password to any server, so the certificate is verified instead.
const OTHER_PROOFS: [(&str, &str); 3] = [
    ("channel_binding", "PGCHANNELBINDING"),
    ("gssencmode", "PGGSSENCMODE"),
    ("require_auth", "PGREQUIREAUTH"),
];

/// The settings for TLS. A field that stands for a file holds either its path or its PEM text, since sqlx allows such text
/// in the `PGSSL…` variables.
pub(super) struct Tls {
    pub mode: PgSslMode,
    /// The file of root certificates, or `system`. It is `None` if the server is not verified, or if there is no root file
    /// and the public authorities are trusted instead.
    roots: Option<String>,
    revocations: Vec<String>,
    /// The client's certificate and its key.
    identity: Option<(String, String)>,
    versions: &'static [&'static SupportedProtocolVersion],
    /// The setting among [`OTHER_PROOFS`] for whose sake `mode` was raised, and its variable.
    raised_for: Option<(&'static str, &'static str)>,
}

impl Tls {
    /// `parsed` is the mode that the crate `tailcar` has read from `url`.
    pub fn of(url: &Url, parsed: PgSslMode) -> Result<Self, Error> {
        let given = |names: &[&str], variable| setting(url, names, variable);
        let mode = ssl_mode(url, parsed)?;
        let raised_for = OTHER_PROOFS.into_iter().find(|&(name, variable)| {
            let is_demanded =
                given(&[name], variable).is_some_and(|value| value != "disable" && value != "prefer");
            is_demanded && !verifies(mode)
        });
        let mode = if raised_for.is_some() { PgSslMode::VerifyCa } else { mode };
        let roots = given(&["sslrootcert", "ssl-root-cert", "ssl-ca"], "PGSSLROOTCERT");
        let roots = roots.or(Some(at_home("root.crt")).filter(|file| exists(file)));
        let (mode, roots) = match (mode, roots) {
            (PgSslMode::Disable, _) => (mode, None),
            (_, Some(roots)) if roots == SYSTEM => (PgSslMode::VerifyFull, Some(roots)),
            (PgSslMode::Require, Some(roots)) if exists(&roots) => (PgSslMode::VerifyCa, Some(roots)),
            // With `allow` and `prefer`, libpq goes on without TLS if it cannot verify the server, so root certificates
            // would protect nothing. `require` without a root file verifies nothing either.
            (PgSslMode::Allow | PgSslMode::Prefer | PgSslMode::Require, _) => (mode, None),
            // libpq refuses these modes without a root file, while this command trusts the public certificate authorities
            // instead. Anybody can get a certificate from those, so `verify-ca` is raised to also check the host's name.
            (PgSslMode::VerifyCa | PgSslMode::VerifyFull, None) => (PgSslMode::VerifyFull, None),
            (PgSslMode::VerifyCa | PgSslMode::VerifyFull, roots) => (mode, roots),
        };
        let revocations = match (given(&["sslcrl"], "PGSSLCRL"), given(&["sslcrldir"], "PGSSLCRLDIR")) {
            (None, None) => vec![at_home("root.crl")],
            (file, folder) => file.into_iter().chain(folder.as_deref().map_or_default(files_in)).collect(),
        };
        let certificate = given(&["sslcert", "ssl-cert"], "PGSSLCERT").unwrap_or(at_home("postgresql.crt"));
        let key = given(&["sslkey", "ssl-key"], "PGSSLKEY").unwrap_or(at_home("postgresql.key"));
        let identity = exists(&certificate).then_some((certificate, key));
        let versions = match given(&["ssl_min_protocol_version"], "PGSSLMINPROTOCOLVERSION") {
            Some(oldest) if oldest.eq_ignore_ascii_case("TLSv1.3") => ONLY_TLS_1_3,
            _ => ALL_VERSIONS,
        };
        Ok(Self { mode, roots, revocations, identity, versions, raised_for })
    }

    /// Whether sqlx would handle these settings differently from libpq. It trusts the public authorities beside any given root,
    /// does not read the files in `~/.postgresql`, and cannot demand a version of TLS.
    pub fn is_beyond_sqlx(&self) -> bool {
        !matches!(self.mode, PgSslMode::Disable)
            && (self.roots.is_some() || self.identity.is_some() || self.versions != ALL_VERSIONS)
    }

    pub fn is_required(&self) -> bool {
        matches!(self.mode, PgSslMode::Require) || verifies(self.mode)
    }

    pub fn config(&self) -> Result<ClientConfig, Error> {
        #[allow(deprecated, reason = "for its lack of post-quantum algorithms, but sqlx uses it too")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let verifier = Verifier { provider: Arc::clone(&provider), trust: self.trust()? };
        let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(self.versions)?;
        let config = config.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
        let Some((certificate, key)) = &self.identity else { return Ok(config.with_no_client_auth()) };
        let key = read::<PrivateKeyDer<'_>>("sslkey", key)?.pop();
        let key =
            key.ok_or("sslkey does not contain an unencrypted PEM key: convert it with `openssl pkey`")?;
        // rustls's `with_client_auth_cert` would be shorter, but would refuse a certificate of X.509 version 1.
        let identity =
            CertifiedKey::new(read("sslcert", certificate)?, provider.key_provider.load_private_key(key)?);
        Ok(config.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))))
    }

    fn trust(&self) -> Result<Option<Trust>, Error> {
        if !verifies(self.mode) {
            return Ok(None);
        }
        let roots: Vec<CertificateDer<'_>> = match self.roots.as_deref() {
            None | Some(SYSTEM) => rustls_native_certs::load_native_certs().certs,
            Some(file) => read("sslrootcert", file)?,
        };
        let mut revocations = Vec::new();
        for file in self.revocations.iter().filter(|file| exists(file)) {
            revocations.extend(read("sslcrl", file)?);
        }
        Ok(Some(Trust { roots, revocations, checks_name: matches!(self.mode, PgSslMode::VerifyFull) }))
    }

    /// Says why a handshake has failed, and what to do.
    pub fn explain(&self, error: &rustls::Error) -> String {
        let roots = match self.roots.as_deref() {
            None | Some(SYSTEM) => "this system's authorities",
            Some(roots) if is_text(roots) => "PGSSLROOTCERT",
            Some(file) => file,
        };
        let rustls::Error::InvalidCertificate(fault) = error else {
            return format!(
                "the TLS handshake failed ({error}): check that the server trusts the issuer of sslcert, supports TLS 1.2 or the \
                 version in ssl_min_protocol_version, and does not use the P-521 curve for its key or as ssl_ecdh_curve"
            );
        };
        match fault {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => format!(
                "the server's certificate was not issued by a valid root in {roots}: set sslrootcert to its CA certificate file"
            ),
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                "the server's certificate was issued for a different host: connect using a host name that it lists, or use \
                 sslmode=verify-ca with sslrootcert set to its CA certificate file"
                    .to_owned()
            }
            CertificateError::Expired | CertificateError::ExpiredContext { .. } | CertificateError::Revoked => {
                "the server's certificate has expired, is revoked or is not valid yet: renew it, or correct this machine's clock".to_owned()
            }
            // rustls also reports this for a wrong root that has the issuer's name, but another type of key.
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => format!(
                "cannot verify the server certificate's signature with {roots}: set sslrootcert to its CA certificate \
                 file. If it is already set, have the certificate signed with SHA-256 or SHA-384, using an RSA (PKCS #1), P-256 or \
                 P-384 key"
            ),
            other => format!(
                "cannot verify the server's certificate with {roots} ({other}): add its direct issuer's certificate to \
                 sslrootcert, or install an X.509 version 3 certificate on the server"
            ),
        }
    }

    /// Says what to do about a server without TLS.
    pub fn explain_absence(&self) -> String {
        // No `sslmode` helps against a setting that has raised the mode. `with_reason` names that setting.
        let otherwise = if self.raised_for.is_some() {
            ""
        } else {
            ", or set sslmode (and ssl, if the URL has it) to disable"
        };
        format!("the server does not support TLS: enable it{otherwise}")
    }

    /// Adds to the text of a failure why the server had to be verified, if `sslmode` has not asked for that.
    pub fn with_reason(&self, failure: String) -> String {
        match self.raised_for {
            Some((setting, variable)) => format!(
                "{failure} (the CLI does not support {setting}, so it requires a trusted certificate instead. To skip this \
                 verification, remove {setting} from the URL or Django's OPTIONS, and unset {variable})"
            ),
            None => failure,
        }
    }
}

/// Returns one of libpq's settings: the URL's last parameter with one of these `names`, or else the `variable`.
pub(super) fn setting(url: &Url, names: &[&str], variable: &str) -> Option<String> {
    let in_url = url.query_pairs().filter(|(name, _)| names.contains(&&**name)).last();
    in_url.map(|(_, value)| value.into_owned()).or(env::var(variable).ok()).filter(|value| !value.is_empty())
}

/// Returns the `sslmode`. sqlx would silently take `prefer`, which verifies nothing, if `PGSSLMODE` is misspelt or the mode stands
/// in a service file.
fn ssl_mode(url: &Url, parsed: PgSslMode) -> Result<PgSslMode, Error> {
    // This is libpq's older way to write `sslmode=require`.
    let requires_ssl =
        setting(url, &["requiressl"], "PGREQUIRESSL").is_some_and(|value| value.starts_with('1'));
    match setting(url, &["sslmode", "ssl-mode"], "PGSSLMODE") {
        Some(mode) if mode.parse::<PgSslMode>().is_err() => {
            Err(format!("invalid sslmode {mode}: check PGSSLMODE").into())
        }
        None if setting(url, &["service"], "PGSERVICE").is_some() => Err(NO_SERVICE_FILE.into()),
        None if requires_ssl && !verifies(parsed) => Ok(PgSslMode::Require),
        _ => Ok(parsed),
    }
}

fn verifies(mode: PgSslMode) -> bool {
    matches!(mode, PgSslMode::VerifyCa | PgSslMode::VerifyFull)
}

fn at_home(name: &str) -> String {
    let folder = if cfg!(windows) {
        env::var_os("APPDATA").map(|folder| Path::new(&folder).join("postgresql"))
    } else {
        env::home_dir().map(|home| home.join(".postgresql"))
    };
    folder.map_or_default(|folder| folder.join(name).to_string_lossy().into_owned())
}

fn files_in(folder: &str) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.path().to_string_lossy().into_owned()).collect()
}

fn is_text(file: &str) -> bool {
    file.trim_start().starts_with("-----BEGIN")
}

fn exists(file: &str) -> bool {
    is_text(file) || Path::new(file).is_file()
}

/// Reads the PEM items of `file`, which the setting `parameter` names. No error quotes the file's content, since that may
/// be a private key.
fn read<T: PemObject>(parameter: &str, file: &str) -> Result<Vec<T>, Error> {
    let text = if is_text(file) { Ok(file.into()) } else { fs::read(file) };
    let text =
        text.map_err(|error| format!("cannot read the {parameter} file {file} ({error}): check the path"))?;
    let items: Result<_, _> = T::pem_slice_iter(&text).collect();
    Ok(items.map_err(|_| format!("the {parameter} file is not valid PEM: convert it with openssl"))?)
}
