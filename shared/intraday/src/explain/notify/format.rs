//! The body of a webhook's request, in the form that the service at its URL takes. Pure.

use reqwest::Url;
use serde_json::{Value, json};

use super::message::Message;

const JSON: &str = "application/json";
/// Discord's flag against previews of links.
const SUPPRESS_EMBEDS: u8 = 4;

/// The content type and the body. In each form a headline mentions nobody and links nowhere.
pub(super) fn body(url: &Url, Message { text, link }: &Message) -> (&'static str, String) {
    // A space of no width keeps a name from being a mention, and an address from being a link.
    let text = text.replace('@', "@\u{200b}").replace("://", ":\u{200b}//").replace("www.", "www\u{200b}.");
    let message = Message { text, link: link.clone() };
    if is_google_chat(url) {
        // It refuses any other field, and has no escape for the bracket that begins a mention.
        let text = message.to_string().replace('<', "<\u{200b}");
        ("application/json; charset=UTF-8", json!({"text": text}).to_string())
    } else if is_ntfy(url) {
        ("text/plain; charset=UTF-8", message.to_string())
    } else {
        (JSON, for_slack_and_discord(&message).to_string())
    }
}

fn is_google_chat(url: &Url) -> bool {
    url.path().starts_with("/v1/spaces/") && url.path().ends_with("/messages")
}

/// It shows the body as it is, unless the URL has a template that picks from JSON.
fn is_ntfy(url: &Url) -> bool {
    let has_template = url.query_pairs().any(|(name, _)| ["tpl", "template", "x-template"].contains(&&*name));
    url.domain().is_some_and(|host| host.split('.').any(|label| label == "ntfy")) && !has_template
}

/// Each reads its own fields, and ignores the other's. Many other services read Slack's.
fn for_slack_and_discord(message: &Message) -> Value {
    let Message { text, link } = message;
    let escaped = text.chars().flat_map(|c| r"\*_~`|[]<>".contains(c).then_some('\\').into_iter().chain([c]));
    let discord = escaped.collect::<String>() + &link.as_ref().map_or_default(|link| format!(" <{link}>"));
    json!({
        "text": message.to_string().replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"),
        "mrkdwn": false,
        "unfurl_links": false,
        "unfurl_media": false,
        "content": discord,
        "allowed_mentions": {"parse": []},
        "flags": SUPPRESS_EMBEDS,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The space of no width is shown as a dot.
    fn sent_to(url: &str) -> String {
        let text = "<!channel> @here *A&B* [x](http://e.org)".to_owned();
        let message = Message { text, link: Some("https://e.org/a_b".to_owned()) };
        body(&url.parse().unwrap(), &message).1.replace('\u{200b}', "·")
    }

    #[test]
    fn headline_stays_text_and_mentions_nobody() {
        for url in ["https://hooks.slack.com/services/A", "https://ntfy.sh/moves?tpl=yes&m={{.text}}"] {
            let body: Value = serde_json::from_str(&sent_to(url)).unwrap();
            assert_eq!(
                body["text"],
                "&lt;!channel&gt; @·here *A&amp;B* [x](http:·//e.org) https://e.org/a_b"
            );
            assert_eq!(
                body["content"],
                r"\<!channel\> @·here \*A&B\* \[x\](http:·//e.org) <https://e.org/a_b>"
            );
        }
    }

    #[test]
    fn google_chat_gets_only_the_field_text_and_ntfy_no_json() {
        let rest = "!channel> @·here *A&B* [x](http:·//e.org) https://e.org/a_b";
        let google = sent_to("https://chat.googleapis.com/v1/spaces/A/messages?key=K&token=T");
        assert_eq!(google, format!(r#"{{"text":"<·{rest}"}}"#));
        assert_eq!(
            ["https://ntfy.sh/moves", "https://ntfy.e.org/moves"].map(sent_to),
            [(); 2].map(|()| format!("<{rest}"))
        );
    }
}
