//! Masks the passwords, query values and tokens in the URLs of an error, before it is stored or logged.
//!
//! HTTP clients and database drivers quote the URL that failed, with its API key or password. A URL parser would not do: the URL is
//! part of a sentence, and is often quoted because it is invalid. `tests/masking.toml` has the cases, which the Python library is
//! tested against too.

const MASK: &str = "***";
/// At the end of a word, these belong to the sentence around the URL.
const PUNCTUATION: [char; 9] = [')', ']', '}', '\'', '.', ',', ':', ';', '\\'];
const AFTER_AUTHORITY: [char; 3] = ['/', '?', '#'];
const TOKEN_LENGTH_MIN: usize = 20;

pub(crate) fn mask_urls(text: &str) -> String {
    // A URL ends at white space, at a character that quotes it, or at an escaped line break.
    let ends_url = |character: char| character.is_whitespace() || "\"<>`".contains(character);
    let mask_word = |word: &str| {
        let url = word.trim_end_matches(ends_url).trim_end_matches(PUNCTUATION);
        mask_tokens(&mask_password(&mask_http_logins(&mask_query(url)))) + &word[url.len()..]
    };
    let lines =
        text.split(r"\n").map(|line| line.split_inclusive(ends_url).map(mask_word).collect::<String>());
    lines.collect::<Vec<_>>().join(r"\n")
}

/// Only a slash is required before the query, since some clients quote a path without its host. A fragment can hold a token too.
fn mask_query(url: &str) -> String {
    let start = url.find('/').and_then(|slash| Some(slash + url[slash..].find(['?', '#'])? + 1));
    let (before, query) = url.split_at(start.unwrap_or(url.len()));
    let pairs = query.split('&').map(|pair| match pair.split_once('=') {
        Some((name, value)) if !value.is_empty() => format!("{name}={MASK}"),
        _ => pair.to_owned(),
    });
    format!("{before}{}", pairs.collect::<Vec<_>>().join("&"))
}

/// The user of an HTTP URL is often a token, so it is masked as well.
fn mask_http_logins(url: &str) -> String {
    let (mut masked, mut is_http) = (String::new(), false);
    for part in url.split_inclusive("://") {
        let authority = part.split(AFTER_AUTHORITY).next().unwrap_or_default();
        match authority.rfind('@').filter(|_| is_http) {
            Some(at) => masked.extend([MASK, &part[at..]]),
            None => masked.push_str(part),
        }
        let part = part.to_ascii_lowercase();
        is_http = part.ends_with("http://") || part.ends_with("https://");
    }
    masked
}

/// The password reaches to the last `@`, since it may contain any character that nobody has percent-encoded.
fn mask_password(url: &str) -> String {
    let (login, host) = url.rsplit_once('@').unwrap_or_default();
    let start = login.match_indices("://").find_map(|(at, separator)| {
        let user = &login[at + separator.len()..];
        let password = user[user.find(['/', '?', '#', '[', ':'])?..].strip_prefix(':')?;
        let after_digits = password.trim_start_matches(|character: char| character.is_ascii_digit());
        let is_port = after_digits.len() < password.len() && after_digits.starts_with(AFTER_AUTHORITY);
        (!is_port).then_some(login.len() - password.len())
    });
    start.map_or_else(|| url.to_owned(), |start| format!("{}{MASK}@{host}", &login[..start]))
}

/// The URL of a webhook is a secret by a random part of its path.
fn mask_tokens(url: &str) -> String {
    let parts = url.split('/').enumerate().map(|(index, part)| {
        let (name, query) = part.split_at(part.find(AFTER_AUTHORITY).unwrap_or(part.len()));
        if index > 0 && is_token(name) { format!("{MASK}{query}") } else { part.to_owned() }
    });
    parts.collect::<Vec<_>>().join("/")
}

/// Hexadecimal ids lack one of the two cases, and names in camel case have few capitals and digits.
fn is_token(name: &str) -> bool {
    let count = |is_of_kind: fn(&u8) -> bool| name.bytes().filter(is_of_kind).count();
    let (small, capitals, digits) =
        (count(u8::is_ascii_lowercase), count(u8::is_ascii_uppercase), count(u8::is_ascii_digit));
    name.len() >= TOKEN_LENGTH_MIN
        && small + capitals + digits + count(|byte| b"_:-".contains(byte)) == name.len()
        && small.min(capitals) > 0
        && 4 * (capitals + digits) >= name.len()
}
