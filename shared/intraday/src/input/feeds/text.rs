//! Extracts readable text from feeds: HTML, escaped HTML, or text that only looks like HTML.
//!
//! Markup is read tag by tag, never as a tree, so that time and memory grow only with its length.

use html5gum::emitters::callback::{Callback, CallbackEmitter, CallbackEvent};
use html5gum::{Span, Tokenizer};

use crate::input::printable::{printable, shortened};

/// A revision's text is cut here; a longer one is not news.
const TEXT_BYTES_MAX: usize = 256 * 1024;
/// Markup is cut here before parsing: the rest would be cut from the text anyway.
const MARKUP_BYTES_MAX: usize = 4 * TEXT_BYTES_MAX;
/// A longer text is not a headline.
const HEADLINE_CHARACTERS_MAX: usize = 500;
/// How much of the text replaces a missing headline.
const STAND_IN_CHARACTERS_MAX: usize = 120;

/// Elements that begin and end a paragraph.
const PARAGRAPHS: [&[u8]; 16] = [
    b"p",
    b"h1",
    b"h2",
    b"h3",
    b"h4",
    b"h5",
    b"h6",
    b"blockquote",
    b"ul",
    b"ol",
    b"dl",
    b"table",
    b"pre",
    b"hr",
    b"section",
    b"article",
];
/// Elements that begin and end a line.
const LINES: [&[u8]; 7] = [b"div", b"li", b"tr", b"dt", b"dd", b"figcaption", b"caption"];
/// Elements side by side in one line.
const CELLS: [&[u8]; 2] = [b"td", b"th"];
/// Elements whose content is not shown.
const HIDDEN: [&[u8]; 4] = [b"script", b"style", b"iframe", b"noscript"];

/// The other elements that occur in titles.
const INLINE: [&str; 24] = [
    "a", "abbr", "b", "big", "br", "cite", "code", "del", "em", "font", "i", "img", "ins", "mark", "nobr",
    "q", "s", "small", "span", "strong", "sub", "sup", "u", "wbr",
];

/// Escapes each `<` that begins no element of HTML: headlines put names in such brackets, as in `<DR바이오>` or `<AAPL.O>`.
pub(super) fn with_brackets_as_text(markup: &str) -> String {
    let mut parts = markup.split('<');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        let name = part
            .trim_start_matches('/')
            .split(['>', '/', ' ', '\n'])
            .next()
            .unwrap_or_default()
            .to_lowercase();
        let mut blocks = PARAGRAPHS.iter().chain(&LINES).chain(&CELLS).chain(&HIDDEN);
        let is_element = name.starts_with('!')
            || INLINE.contains(&name.as_str())
            || blocks.any(|known| *known == name.as_bytes());
        text + if is_element { "<" } else { "&lt;" } + part
    })
}

/// The text of `markup` as paragraphs, separated by blank lines.
pub(super) fn plain(markup: &str) -> String {
    let mut text = String::new();
    for line in unmarked(markup).lines() {
        let words = one_line(line);
        if words.is_empty() && (text.is_empty() || text.ends_with("\n\n")) {
            continue;
        }
        text.push_str(&words);
        text.push('\n');
    }
    cut(&text, TEXT_BYTES_MAX).trim_end().to_owned()
}

/// The headline as one line, or the beginning of `text` if there is none. `None` if both are empty.
pub(super) fn headline(markup: &str, text: &str) -> Option<String> {
    let title = one_line(&unmarked(markup));
    if !title.is_empty() {
        return Some(shortened(&title, HEADLINE_CHARACTERS_MAX));
    }
    let start: String = text.lines().next()?.chars().take(STAND_IN_CHARACTERS_MAX).collect();
    Some(start).filter(|start| !start.is_empty())
}

fn one_line(text: &str) -> String {
    printable(text).split_whitespace().collect::<Vec<_>>().join(" ")
}

fn unmarked(markup: &str) -> String {
    let markup = cut(markup, MARKUP_BYTES_MAX);
    if !looks_like_html(markup) {
        return markup.to_owned();
    }
    let mut text = Text::default();
    let mut emitter = CallbackEmitter::new(&mut text);
    // Reads the content of scripts as text, not as markup.
    emitter.naively_switch_states(true);
    let Ok(()) = Tokenizer::new_with_emitter(markup, emitter).finish();
    text.read
}

/// Collects the text while the tokenizer reports tags.
#[derive(Default)]
struct Text {
    read: String,
    /// Whether the current line has any text.
    in_line: bool,
    /// Whether the current element is hidden.
    hidden: bool,
}

impl Callback<!, ()> for &mut Text {
    fn handle_event(&mut self, event: CallbackEvent<'_>, _: Span<()>) -> Option<!> {
        match event {
            CallbackEvent::OpenStartTag { name } => {
                self.hidden = HIDDEN.contains(&name);
                self.tag(name);
            }
            CallbackEvent::EndTag { name } => {
                self.hidden = false;
                self.tag(name);
            }
            CallbackEvent::String { value } if !self.hidden => self.words(&String::from_utf8_lossy(value)),
            _ => {}
        }
        None
    }
}

impl Text {
    /// A line break in HTML is a space.
    fn words(&mut self, words: &str) {
        self.read.push_str(&words.replace('\n', " "));
        self.in_line |= !words.trim_start().is_empty();
    }

    fn tag(&mut self, name: &[u8]) {
        if PARAGRAPHS.contains(&name) {
            self.read.push_str("\n\n");
            self.in_line = false;
        } else if name == b"br" || LINES.contains(&name) && self.in_line {
            self.read.push('\n');
            self.in_line = false;
        } else if CELLS.contains(&name) {
            self.read.push(' ');
        }
    }
}

/// Whether there is a tag or an entity. "profit < loss & more" has neither and stays as it is.
fn looks_like_html(text: &str) -> bool {
    let tag = text
        .match_indices('<')
        .any(|(at, _)| text[at + 1..].starts_with(|c: char| c.is_ascii_alphabetic() || c == '/' || c == '!'));
    let entity = text.match_indices('&').any(|(at, _)| {
        let name: String =
            text[at + 1..].chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '#').collect();
        !name.is_empty() && text[at + 1 + name.len()..].starts_with(';')
    });
    tag || entity
}

fn cut(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_becomes_paragraphs_without_links() {
        let html = "<p>Apple <b>beat</b> estimates.</p>\n<p>Shares rose <a href=\"https://e.org\">4%</a>.</p><img src=x>";
        assert_eq!(plain(html), "Apple beat estimates.\n\nShares rose 4%.");
    }

    #[test]
    fn entities_are_read_in_titles_too() {
        assert_eq!(headline("AT&amp;T &#8217;s\n  day", ""), Some("AT&T ’s day".to_owned()));
    }

    #[test]
    fn text_that_only_looks_like_markup_stays() {
        assert_eq!(plain("profit < loss & more"), "profit < loss & more");
        assert_eq!(plain("R&D; up"), "R&D; up");
    }

    #[test]
    fn beginning_of_the_text_stands_in_for_a_headline() {
        assert_eq!(headline(" ", "First line\nsecond"), Some("First line".to_owned()));
        assert_eq!(headline("", ""), None);
    }

    #[test]
    fn endless_text_is_cut_between_characters() {
        let text = plain(&"ö".repeat(TEXT_BYTES_MAX));
        assert!(text.len() <= TEXT_BYTES_MAX && text.chars().all(|c| c == 'ö'));
    }

    /// html2text 0.17, which we used before, panicked at the first two.
    #[test]
    fn table_with_any_spans_yields_its_text() {
        let table = "<table><tr><td>a</td><td colspan=\"2\" rowspan=\"2\">b</td></tr></table>";
        assert_eq!(plain(table), "a b");
        let endless = "<table><tr><td colspan=\"18446744073709551615\">a</td><td>b</td></tr><tr><td>c</td></tr></table>";
        assert_eq!(plain(endless), "a b\nc");
    }

    #[test]
    fn lines_and_entities_of_markup_are_kept_and_scripts_are_not() {
        let html = "<div>one<br>two\nstill two &amp; on</div><script>if (a < b) { '<p>' }</script><ul><li>x<li>y</ul>";
        assert_eq!(plain(html), "one\ntwo still two & on\n\nx\ny");
    }

    mod long {
        use super::*;

        /// With html2text, a megabyte of nested elements took longer than a run may last, and changing fonts used
        /// up the memory.
        #[test]
        fn nested_and_endless_markup_is_read_once_through() {
            for markup in
                ["<div>", "<blockquote>", "<font size=1><p>x", "<b a=1 ", "<table><tr><td>", "<!--", "&amp"]
            {
                let text = plain(&markup.repeat(200_000));
                assert!(text.len() <= TEXT_BYTES_MAX, "{markup}");
            }
        }
    }

    #[test]
    fn control_characters_leave_titles_and_texts() {
        assert_eq!(headline("Apple\0 beats\u{1b}[31m", ""), Some("Apple beats [31m".to_owned()));
        assert_eq!(plain("a\0b<p>c&#27;d &#0; e"), "a b\n\nc d \u{fffd} e");
    }

    #[test]
    fn endless_headline_is_cut() {
        let title = headline(&"word ".repeat(1_000_000), "").unwrap();
        assert_eq!(title.chars().count(), HEADLINE_CHARACTERS_MAX);
    }
}
