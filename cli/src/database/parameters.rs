//! Says what is wrong with the parameters of `DATABASE_URL`. No message has a parameter's value, which may be a secret.

use tailcar::database::pool;
use url::Url;

/// The parameters that sqlx or [`super::tls`] acts on, apart from sqlx's `options[name]`.
const UNDERSTOOD: &str = "host hostaddr port dbname user password application_name options statement-cache-capacity \
                          ssl sslmode ssl-mode requiressl sslrootcert ssl-root-cert ssl-ca sslcert ssl-cert sslkey ssl-key \
                          sslcrl sslcrldir ssl_min_protocol_version channel_binding gssencmode require_auth";
const MODES: &str = "disable, allow, prefer, require, verify-ca or verify-full";

fn is_understood(name: &str) -> bool {
    UNDERSTOOD.split(' ').any(|known| known == name)
}

/// Warns of each parameter that has no effect on the command's own connections, such as `connect_timeout`.
pub(super) fn warn_of_ignored(url: &Url) {
    // A name with other characters may be the rest of a password whose `?` was not percent-encoded.
    let is_word = |name: &str| name.chars().all(|sign| sign.is_ascii_alphanumeric() || "_-.".contains(sign));
    for (name, _) in url.query_pairs() {
        if is_word(&name) && !is_understood(&name) {
            let warning = format!("the CLI's own connections ignore the {name} parameter in DATABASE_URL");
            // A worker has a log, whose lines may have to be JSON.
            if tracing::enabled!(tracing::Level::WARN) {
                tracing::warn!("{warning}");
            } else {
                eprintln!("warning: {warning}");
            }
        }
    }
}

/// Returns the remedy for a URL that cannot be parsed, if one parameter is the cause.
pub(super) fn remedy(url: &str) -> Option<String> {
    Url::parse(url).ok()?.query_pairs().find_map(|(name, value)| {
        pool::parse(Url::parse_with_params("postgres://", [(&name, value)]).ok()?.as_str()).err()?;
        if !is_understood(&name) {
            return Some(format!(
                "unknown parameter {name} in DATABASE_URL: use sslmode and sslrootcert for TLS"
            ));
        }
        let expected = match &*name {
            "ssl" | "sslmode" | "ssl-mode" => MODES,
            "hostaddr" => "one IP address",
            _ => "one number",
        };
        Some(format!("invalid {name} parameter in DATABASE_URL: expected {expected}"))
    })
}
