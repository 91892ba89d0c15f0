//! Parses a secret that holds a database URL. No error quotes any part of the URL, since a mistake in it can make the password
//! appear in any part.
//!
//! sqlx's own parser is not used, because it logs the parameters that it does not know, and because with `sslmode=require` it
//! would not verify the server's certificate.

use percent_encoding::percent_decode_str;
use url::Url;

use super::secret::Secret;

/// The query parameters that a database URL in a secret must not have. Tailcar ignores other parameters that it does not support.
/// But if it ignored one of these, it would use another server, login or schema than the user's service gets from the same URL.
const UNSUPPORTED: [&str; 9] =
    ["host", "hostaddr", "port", "dbname", "user", "password", "options", "sslcert", "sslkey"];
const MALFORMED: &str = "is not of the form postgres://user:password@host:port/database; \
                         percent-encode any / ? # or % in the password";

/// Whether `text` is a PostgreSQL URL. Its scheme may also name a driver, as in `postgresql+psycopg://`.
pub(super) fn is_url(text: &str) -> bool {
    let scheme = text.trim().split_once("://").and_then(|(scheme, _)| scheme.split('+').next());
    matches!(scheme, Some("postgres" | "postgresql"))
}

/// Parses the URL, and fails if it names another database than `database`. The error's text continues a sentence that begins with
/// "the URL".
pub(super) fn parse(text: &str, database: Option<&str>) -> Result<Secret, String> {
    let url = Url::parse(text.trim()).map_err(|_| MALFORMED)?;
    if let Some(name) = UNSUPPORTED.iter().find(|name| url.query_pairs().any(|(key, _)| key == **name)) {
        return Err(format!("has the parameter {name}, which is not allowed in a secret"));
    }
    let secret = parts(&url).ok_or(MALFORMED)?;
    match (database, &secret.dbname) {
        (Some(given), Some(named)) if given != named => {
            Err(format!("specifies a different database than DatabaseName ({given}): correct one of them"))
        }
        _ => Ok(secret),
    }
}

fn parts(url: &Url) -> Option<Secret> {
    let has_split_password = url.fragment().is_some() || url[url::Position::BeforePath..].contains('@');
    if has_split_password || url.username().is_empty() || url.port() == Some(0) {
        return None;
    }
    // Neither several hosts, which a comma separates, nor the path of a Unix socket, which is percent-encoded, are supported.
    let host = url.host_str().filter(|host| !host.contains([',', '%']))?;
    Some(Secret {
        username: decode(url.username())?,
        password: decode(url.password()?)?,
        host: Some(host.trim_matches(['[', ']']).to_owned()),
        port: url.port().map(Into::into),
        dbname: Some(decode(url.path().trim_start_matches('/'))?).filter(|name| !name.is_empty()),
        sslmode: url
            .query_pairs()
            .filter(|(key, _)| key == "sslmode")
            .last()
            .map(|(_, mode)| mode.into_owned()),
        sslrootcert: None,
    })
}

/// Decodes percent-encoded text. Like libpq, and unlike the decoders for the web, it refuses `%00` and a `%` without two hex
/// digits.
fn decode(text: &str) -> Option<String> {
    let decoded = percent_decode_str(text).decode_utf8().ok()?;
    let is_every_percent_decoded = decoded.len() + 2 * text.matches('%').count() == text.len();
    (is_every_percent_decoded && !decoded.contains('\0')).then(|| decoded.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_arrives_as_it_was_meant() {
        let plain = ["p@ssword", "a+b&c=d:e", "{^}[$]'", "ü x"].map(|password| (password, password));
        for (written, meant) in plain.into_iter().chain([("%2F%3f%23%2541%C3%BC", "/?#%41ü")]) {
            let secret = parse(&format!("postgres://me%40shop:{written}@db.example"), None).unwrap();

            assert_eq!((&*secret.username, &*secret.password), ("me@shop", meant));
            assert_eq!(secret.host.as_deref(), Some("db.example"));
        }
    }

    #[test]
    fn urls_of_providers_and_frameworks_are_understood() {
        for (text, host, port) in [
            (
                "postgresql://u:p@db.example/my%20shop?sslmode=require&channel_binding=require",
                "db.example",
                None,
            ),
            (" postgresql+psycopg://u:p@db.example:6543/\n", "db.example", Some(6543)),
            ("postgres://u:p@[::1]:5433?schema=public", "::1", Some(5433)),
        ] {
            let secret = parse(text, Some("my shop")).unwrap();

            assert!(is_url(text), "{text}");
            assert_eq!((secret.host.as_deref(), secret.port), (Some(host), port.map(Into::into)));
        }
        assert!(!is_url(r#"{"username": "u", "password": "postgres://"}"#) && !is_url("mysql://u:p@db"));
    }

    #[test]
    fn bad_url_is_explained_and_never_quoted() {
        for (rest, reason) in [
            ("u:hunter2#@db/shop", MALFORMED),
            ("u:/7?hunter2@db/shop", MALFORMED),
            ("u:a@hunter2/b@db/shop", MALFORMED),
            ("u:a@hunter2?b@db/shop", MALFORMED),
            ("u:a@hunter2#b@db/shop", MALFORMED),
            ("u:hunter2%tB@db/shop", MALFORMED),
            ("u:hunter2%00@db/shop", MALFORMED),
            ("u:hunter2%ff@db/shop", MALFORMED),
            ("u:hunter2@db:0/shop", MALFORMED),
            ("u:hunter2@db:70000/shop", MALFORMED),
            ("u:hunter2@one,two/shop", MALFORMED),
            ("u:hunter2@/shop", MALFORMED),
            (":hunter2@db/shop", MALFORMED),
            ("hunter2@db/shop", MALFORMED),
            ("u:p@db/hunter2", "a different database than DatabaseName (shop)"),
            ("u:p@db/shop?dbname=hunter2", "the parameter dbname"),
            ("u@db/shop?password=hunter2", "the parameter password"),
        ] {
            let error = parse(&format!("postgres://{rest}"), Some("shop")).err().expect(rest);

            assert!(error.contains(reason) && !error.contains("hunter2"), "{rest}: {error}");
        }
    }
}
