//! Reads a database URL as sqlx does, and also its parameter `ssl`, which is asyncpg's name for `sslmode`.

use sqlx::postgres::{PgConnectOptions, PgSslMode};
use tracing::subscriber::{NoSubscriber, with_default};
use url::Url;

/// The parameters about TLS that sqlx, libpq or asyncpg know.
const TLS_PARAMETERS: &str = "ssl sslmode ssl-mode sslrootcert ssl-root-cert ssl-ca sslcert ssl-cert sslkey ssl-key sslcrl sslcrldir \
                              sslpassword sslcertmode sslcompression sslkeylogfile sslnegotiation sslsni \
                              ssl_min_protocol_version ssl_max_protocol_version";

/// Returns the name of a parameter that seems to be about TLS, but is unknown. To ignore a misspelt `sslmode` would mean to connect
/// without the protection that it asks for.
fn unknown_tls_parameter(url: &Url) -> Option<String> {
    url.query_pairs().map(|(name, _)| name.into_owned()).find(|name| {
        let lower = name.to_ascii_lowercase();
        ["ssl", "tls"].iter().any(|start| lower.starts_with(start))
            && TLS_PARAMETERS.split(' ').all(|known| known != name)
    })
}

/// Parses a database URL. Its parameter `ssl` counts as `sslmode`, and if both are given, the stricter one holds.
///
/// Logging is turned off meanwhile. sqlx would otherwise log secrets: the value of each parameter that it does not know, such as
/// `sslpassword`, and malformed lines of `.pgpass`.
pub fn parse(url: &str) -> sqlx::Result<PgConnectOptions> {
    let options: PgConnectOptions = with_default(NoSubscriber::new(), || url.parse())?;
    let url = Url::parse(url).map_err(|error| sqlx::Error::Configuration(error.into()))?;
    if let Some(name) = unknown_tls_parameter(&url) {
        let error =
            format!("unknown parameter {name} in the database's URL: use sslmode and sslrootcert for TLS");
        return Err(sqlx::Error::Configuration(error.into()));
    }
    let last = |wanted| url.query_pairs().filter(|(name, _)| name == wanted).last().map(|(_, value)| value);
    let mode = match last("ssl").unwrap_or_default().to_lowercase().replace('_', "-").as_str() {
        "" | "false" | "off" | "0" => return Ok(options),
        // libpq reads `ssl=true` in this way too, and `no-verify` is Node's word for it.
        "true" | "on" | "1" | "no-verify" => PgSslMode::Require,
        mode => mode.parse()?,
    };
    let has_sslmode =
        last("sslmode").or(last("ssl-mode")).is_some() || std::env::var_os("PGSSLMODE").is_some();
    let would_lower = has_sslmode && strictness(mode) < strictness(options.get_ssl_mode());
    Ok(if would_lower { options } else { options.ssl_mode(mode) })
}

fn strictness(mode: PgSslMode) -> u8 {
    match mode {
        PgSslMode::Disable => 0,
        PgSslMode::Allow => 1,
        PgSslMode::Prefer => 2,
        PgSslMode::Require => 3,
        PgSslMode::VerifyCa => 4,
        PgSslMode::VerifyFull => 5,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ssl_counts_as_sslmode_and_never_lowers_it() {
        let mode =
            |query| parse(&format!("postgresql+asyncpg://db/shop?{query}")).map(|url| url.get_ssl_mode());
        for (query, expected) in [
            ("ssl=require", "Require"),
            ("ssl=true", "Require"),
            ("ssl=disable", "Disable"),
            ("ssl=verify-full&sslmode=require", "VerifyFull"),
            ("sslmode=verify-ca&ssl=require", "VerifyCa"),
            ("sslmode=prefer&ssl=disable", "Prefer"),
            ("sslmode=require&ssl=false", "Require"),
        ] {
            assert_eq!(format!("{:?}", mode(query).unwrap()), expected, "{query}");
        }
        assert!(mode("ssl=required").is_err());
    }

    #[test]
    fn misspelt_tls_parameter_is_rejected_without_its_value() {
        for name in ["sslmod", "ssl_mode", "sslMode", "sslrootcrt", "tls"] {
            let error = parse(&format!("postgres://db/shop?{name}=SECRET")).unwrap_err().to_string();
            assert!(error.contains(name) && !error.contains("SECRET"), "{error}");
        }
        assert!(parse("postgres://db/shop?sslnegotiation=postgres&sslsni=1&connect_timeout=5").is_ok());
    }
}
