//! Recognises the failures to connect that last until a person changes a setting, but whose own text does not say which one. A
//! worker would otherwise take them for an outage, and wait at its start for ever.

use sqlx::postgres::{PgConnectOptions, PgDatabaseError, PgSslMode};

/// Says what to change after `failure`. `url` holds the settings of `DATABASE_URL`, if the login comes from there.
pub(super) fn after(failure: &sqlx::Error, url: Option<&PgConnectOptions>) -> Option<&'static str> {
    match url.map(PgConnectOptions::get_ssl_mode) {
        // A URL's failure of TLS is explained by the tunnel, which only such a login has.
        None if is_of_tls(failure) => Some(
            "check that the server has a certificate for this host, and set DATABASE_TLS_ROOT to its CA certificate file",
        ),
        // libpq would try again without TLS. A process that runs for days would then stay unencrypted without anybody knowing.
        Some(PgSslMode::Prefer) if is_barred_by_rules(failure) => {
            Some("add a rule for this user, or set sslmode=disable if the server accepts it only without TLS")
        }
        _ => None,
    }
}

pub(super) fn is_of_tls(failure: &sqlx::Error) -> bool {
    match failure {
        sqlx::Error::Tls(_) => true,
        sqlx::Error::Io(error) => matches!(error.get_ref(), Some(cause) if cause.is::<rustls::Error>()),
        _ => false,
    }
}

/// Whether `pg_hba.conf` has refused the connection. A wrong password can have the same SQLSTATE, but is reported by another of
/// the server's routines.
fn is_barred_by_rules(failure: &sqlx::Error) -> bool {
    let refusal = failure.as_database_error().and_then(|error| error.try_downcast_ref::<PgDatabaseError>());
    refusal
        .is_some_and(|refusal| refusal.code() == "28000" && refusal.routine() == Some("ClientAuthentication"))
}
