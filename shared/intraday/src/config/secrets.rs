//! Masks keys and tokens in what a server sends back, before it is shown or stored.
//!
//! A key may come from `key`, or be written into a URL or a header. Servers repeat it in errors and links, escaped in
//! their own way, so a text is compared after its escapes are undone.

use std::borrow::Cow;
use std::fmt;

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use url::Url;

const MASK: &str = "***";
/// A shorter text could occur anywhere by chance.
const LENGTH_MIN: usize = 8;
/// A parameter or header with one of these in its name holds a credential, whatever its value looks like.
const CREDENTIAL_NAMES: [&str; 8] = ["key", "token", "secret", "pass", "auth", "sig", "cookie", "session"];
/// Replaces placeholders in a URL, so that it can be parsed and its literal parts be told apart.
pub(crate) const PLACEHOLDER: &str = "~~";

/// Where a value is masked in a document. A message hides every value wherever it stands.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Everywhere,
    /// As a part of a URL's path, or as a value in its query.
    Url,
    /// As a value in a URL's query. It may be a company's name, which headlines and paths must keep.
    Query,
    /// Nowhere: a word of the path, such as `business`, is also in the path of every article.
    Message,
}

/// The values of one request that may be secret.
#[derive(Clone, Default)]
pub struct Secrets {
    values: Vec<(Vec<u8>, Scope)>,
    /// What `key` refers to.
    keys: Vec<String>,
}

impl Secrets {
    pub(crate) fn of_keys<'k>(keys: impl IntoIterator<Item = &'k str>) -> Self {
        let mut secrets = Self::default();
        for key in keys {
            secrets.add_credential(key);
            secrets.keys.extend((key.len() >= LENGTH_MIN).then(|| key.to_owned()));
        }
        secrets
    }

    pub(crate) fn with_url(mut self, url: &Url) -> Self {
        let (user, password) = (url.username(), url.password().unwrap_or_default());
        if !user.is_empty() || !password.is_empty() {
            self.add_credential(if password.is_empty() { user } else { password });
            self.add_value("", user);
            let login = unescaped(&format!("{user}:{password}"));
            self.add_credential(
                &BASE64_STANDARD_NO_PAD.encode(login.iter().map(|one| one.0).collect::<Vec<_>>()),
            );
        }
        for part in url.path().split(['/', '.', ';', '=']).flat_map(|part| part.split(PLACEHOLDER)) {
            if part.len() >= LENGTH_MIN {
                self.add(part, if may_be_token(part) { Scope::Url } else { Scope::Message });
            }
        }
        for parameter in url.query().unwrap_or_default().split('&') {
            let (name, value) = parameter.split_once('=').unwrap_or(("", parameter));
            value.split(PLACEHOLDER).for_each(|part| self.add_value(name, part));
        }
        self
    }

    pub(crate) fn with_header(mut self, name: &str, value: &str) -> Self {
        // As in `Bearer KEY`, or `a=KEY; b=KEY` for cookies.
        let parts = value.split(';').filter_map(|part| part.trim_end_matches('=').rsplit([' ', '=']).next());
        for part in parts.chain([value]).filter(|part| part.len() > 2 && !part.contains(PLACEHOLDER)) {
            if is_credential(name) { self.add_credential(part) } else { self.add_value(name, part) }
        }
        self
    }

    /// Even a parameter called `key` may be a search, so only a token is masked outside URLs.
    fn add_value(&mut self, name: &str, value: &str) {
        match (is_credential(name), may_be_token(value)) {
            (true, true) => self.add_credential(value),
            (false, _) if value.len() < LENGTH_MIN => {}
            (false, true) => self.add(value, Scope::Url),
            (_, false) => self.add(value, Scope::Query),
        }
    }

    fn add_credential(&mut self, value: &str) {
        self.add(value, if value.len() >= LENGTH_MIN { Scope::Everywhere } else { Scope::Query });
    }

    fn add(&mut self, value: &str, scope: Scope) {
        if !value.is_empty() {
            self.values.push((comparable(value).into_iter().map(|(byte, _)| byte).collect(), scope));
        }
    }

    /// For an error message, which may quote a response or a part of one.
    pub(crate) fn mask_message<'t>(&self, text: &'t str) -> Cow<'t, str> {
        self.mask(text, |_| Scope::Everywhere)
    }

    /// For a reader's message. Its own words, around the input that it quotes, may equal a parameter such as `timestamp`.
    pub(crate) fn mask_quotes(&self, text: &str) -> String {
        let (start, end) = (text.find('"').unwrap_or(0), text.rfind('"').unwrap_or(0));
        let (before, after) = (self.mask_document(&text[..start]), self.mask_document(&text[end..]));
        [before, self.mask_message(&text[start..end]), after].concat()
    }

    /// For the title, text or link of a news item.
    pub(crate) fn mask_document<'t>(&self, text: &'t str) -> Cow<'t, str> {
        self.mask(text, |scope| scope)
    }

    /// For a text from which an id is computed, so that a new key gives an item no new id. Ids are stored, so this must
    /// never mask more or less.
    pub(crate) fn mask_for_id(&self, text: &str) -> String {
        self.keys.iter().fold(text.to_owned(), |text, key| text.replace(key, MASK))
    }

    pub(crate) fn has_key(&self, url: &Url) -> bool {
        let keys = Self::of_keys(self.keys.iter().map(String::as_str));
        matches!(keys.mask_document(url.as_str()), Cow::Owned(_))
    }

    fn mask<'t>(&self, text: &'t str, scope_of: impl Fn(Scope) -> Scope) -> Cow<'t, str> {
        let values: Vec<_> = self.values.iter().map(|(value, scope)| (value, scope_of(*scope))).collect();
        if values.iter().all(|(_, scope)| *scope == Scope::Message) {
            return text.into();
        }
        let (bytes, offsets): (Vec<u8>, Vec<usize>) = comparable(text).into_iter().unzip();
        let (mut masked, mut copied, mut at) = (String::new(), 0, 0);
        while at < bytes.len() {
            let lengths = values.iter().filter_map(|(value, scope)| length_at(&bytes, at, value, *scope));
            let Some(length) = lengths.max() else {
                at += 1;
                continue;
            };
            masked.extend([&text[copied..text.floor_char_boundary(offsets[at]).max(copied)], MASK]);
            at += length;
            copied = offsets.get(at).map_or(text.len(), |offset| text.ceil_char_boundary(*offset));
        }
        if masked.is_empty() { text.into() } else { (masked + &text[copied..]).into() }
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(MASK)
    }
}

fn is_credential(name: &str) -> bool {
    let name = name.to_lowercase();
    CREDENTIAL_NAMES.iter().any(|word| name.contains(word))
}

/// How many of `bytes` from `at` on are `value`, or its beginning in a quote that was cut short.
fn length_at(bytes: &[u8], at: usize, value: &[u8], scope: Scope) -> Option<usize> {
    let length = bytes[at..].iter().zip(value).take_while(|(one, other)| one == other).count();
    if length < value.len().min(3) {
        return None;
    }
    let (before, after) = (bytes[..at].last().copied().unwrap_or(b' '), &bytes[at + length..]);
    let ends_word = !after.first().is_some_and(u8::is_ascii_alphanumeric);
    // The cut may be within an escape.
    let is_cut = || {
        let rest = after.iter().take(6).position(|byte| !byte.is_ascii()).map(|end| &after[end..]);
        rest.is_some_and(|rest| rest.starts_with("…".as_bytes())) && ends_word
    };
    let is_masked = match scope {
        _ if length < value.len() => {
            scope == Scope::Everywhere && !before.is_ascii_alphanumeric() && is_cut()
        }
        Scope::Everywhere => length >= LENGTH_MIN || ends_word && !before.is_ascii_alphanumeric(),
        Scope::Url => ends_word && b"=/?&".contains(&before),
        Scope::Query => ends_word && before == b'=',
        Scope::Message => false,
    };
    is_masked.then_some(length)
}

/// Ignores case, and takes `+` for a space, as a server does that decodes a query.
fn comparable(text: &str) -> Vec<(u8, usize)> {
    let plain = |byte: u8| if byte == b'+' { b' ' } else { byte.to_ascii_lowercase() };
    unescaped(text).into_iter().map(|(byte, offset)| (plain(byte), offset)).collect()
}

/// The bytes of `text` without the escapes of URLs, JSON and HTML, however they are nested. Each comes with its offset.
fn unescaped(text: &str) -> Vec<(u8, usize)> {
    /// What an escape begins with, its digits, their radix, and what it ends with.
    const ESCAPES: [(&str, usize, u32, &str); 5] =
        [("%", 2, 16, ""), ("\\u00", 2, 16, ""), ("&#x", 2, 16, ";"), ("&#", 2, 10, ";"), ("&#", 3, 10, ";")];
    const NAMED: [(&str, u8); 2] = [("\\/", b'/'), ("&amp;", b'&')];
    let last_escape = |bytes: &[u8]| {
        let named = NAMED.iter().find(|(name, _)| bytes.ends_with(name.as_bytes()));
        named.map(|(name, byte)| (name.len(), *byte)).or_else(|| {
            ESCAPES.iter().find_map(|(start, digits, radix, end)| {
                let length = start.len() + digits + end.len();
                let escape = &bytes[bytes.len().checked_sub(length)?..];
                let number = escape.strip_prefix(start.as_bytes())?.strip_suffix(end.as_bytes())?;
                Some((length, u8::from_str_radix(str::from_utf8(number).ok()?, *radix).ok()?))
            })
        })
    };
    let (mut bytes, mut offsets) = (Vec::new(), Vec::new());
    for (offset, byte) in text.bytes().enumerate() {
        bytes.push(byte);
        offsets.push(offset);
        while let Some((length, byte)) = last_escape(&bytes) {
            bytes.truncate(bytes.len() - length);
            bytes.push(byte);
            offsets.truncate(bytes.len());
        }
    }
    bytes.into_iter().zip(offsets).collect()
}

/// Whether `text` has a run of characters that is too random for a word, a date or a name.
pub(crate) fn may_be_token(text: &str) -> bool {
    text.split(|c: char| !c.is_ascii_alphanumeric()).any(|run| {
        let digits = run.bytes().filter(u8::is_ascii_digit).count();
        let humps = run
            .as_bytes()
            .windows(2)
            .filter(|pair| pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase());
        run.len() >= 16
            || digits >= 12
            || run.len() >= 7 && ((1..run.len()).contains(&digits) || humps.count() > 2)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_url(url: &str) -> Secrets {
        Secrets::default().with_url(&url.parse().unwrap())
    }

    #[test]
    fn key_is_masked_in_every_spelling() {
        let secrets = Secrets::of_keys(["made+up/key0123=="]);
        for spelling in [
            "made+up/key0123==",
            "made%2Bup%2Fkey0123%3D%3D",
            "made%2bup/key0123%3d%3d",
            "made%252Bup%252Fkey0123%253D%253D",
            "made up/key0123==",
            r"made\u002bup\/key0123\u003d\u003d",
            "made&#43;up&#x2F;key0123&amp;#61;=",
            "MADE+UP/KEY0123==",
        ] {
            let text = format!("für {spelling}, ü");
            assert_eq!([secrets.mask_message(&text), secrets.mask_document(&text)], ["für ***, ü"; 2]);
        }
    }

    #[test]
    fn quote_that_ends_within_a_key_shows_none_of_it() {
        let secrets = Secrets::of_keys(["made+up/key0123=="]);
        assert_eq!(secrets.mask_message("\"?k=made%2Bup%2Fkey01…\""), "\"?k=***…\"");
        assert_eq!(secrets.mask_message("\"?k=made%2Bup%2…\""), "\"?k=***%2…\"");
    }

    #[test]
    fn literal_values_of_a_url_or_a_header_are_masked() {
        let secrets = of_url("https://me:pass%2Fword1@e.org/feed/made0up0token.rss?apikey=abc&u=privateword")
            .with_header("Authorization", "Bearer headerword")
            .with_header("Cookie", "a=1; id=cookieword");
        for (text, expected) in [
            (
                "https://e.org/made0up0token/1?apikey=abc&u=privateword",
                "https://e.org/***/1?apikey=***&u=***",
            ),
            ("pass/word1 headerword cookieword Basic bWU6cGFzcy93b3JkMQ==", "*** *** *** Basic ***=="),
        ] {
            assert_eq!([secrets.mask_message(text), secrets.mask_document(text)], [expected; 2]);
        }
        assert_eq!(secrets.mask_message("abc and privateword are unknown"), "*** and *** are unknown");
    }

    #[test]
    fn searched_name_and_section_stay_in_headlines_and_paths() {
        let secrets = of_url("https://e.org/business/rss?q=Microsoft&keywords=Broadcom&hl=ko");
        let text = "Microsoft and Broadcom: https://e.org/business/microsoft-beats?hl=ko";
        assert_eq!(secrets.mask_document(text), text);
    }
}
