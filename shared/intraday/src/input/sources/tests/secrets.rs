//! A provider repeats its requests in errors and links.

use tailcar::job::identity::sha256_hex;

use super::provider::{KEY, answer, declared, key, provider};
use super::*;
use crate::input::feeds::{self, FeedItem};

/// Each place in which a configuration may hold a secret, with the part of it that must not be shown.
fn places(address: &str) -> [(String, String); 6] {
    let name = key().rsplit('/').next().unwrap().to_owned();
    [
        (format!("url = '{address}/feed?serviceKey={{key}}'\nkey = 'env:{KEY}'"), name.clone()),
        (format!("url = '{address}/{{key}}/feed'\nkey = 'env:{KEY}'"), name),
        (format!("url = '{address}/private/made0up0token'"), "made0up".to_owned()),
        (format!("url = '{address}/feed?apikey=made+up/key0123=='"), "key0123".to_owned()),
        (format!("url = '{address}/feed?u=made0up0token&s={{symbol}}'"), "made0up".to_owned()),
        (format!("url = '{address}/feed'\nheaders = ['X-Api-Key: made0up0token']"), "made0up".to_owned()),
    ]
}

/// The path of a request, followed by its key header as a parameter.
fn echo(request: &str) -> String {
    let header = request.lines().find_map(|line| line.strip_prefix("x-api-key: "));
    request.split(' ').nth(1).unwrap().to_owned() + &header.map_or_default(|key| format!("?k={key}"))
}

/// The items of a source, and all that would be shown or stored of it.
async fn read(declaration: &str) -> (Vec<FeedItem>, String) {
    let source = InputSource { shape: Shape::default(), ..declared(declaration) };
    let fetched = fetcher().fetch(&source, wanted(FileKind::News), MOST).await;
    let (mut items, mut shown, mut errors) = (Vec::new(), String::new(), InputErrors::default());
    read_each(&source, fetched, &mut errors, |document, origin| {
        let feed = feeds::read(&document.bytes, origin, &source, &crate::fixture::IN_UTC);
        shown = format!("{shown}{} {feed:?}", origin.file);
        items.extend(feed.items);
    });
    (items, format!("{shown} {errors:?}"))
}

#[tokio::test]
async fn secret_that_a_provider_repeats_is_in_no_error_name_or_item() {
    for (status, body) in [
        ("404 Not Found", "Cannot GET #"),
        ("200 OK", "rejected,#"),
        (
            "200 OK",
            "<rss><item><title>A</title><link>https://e.org#</link><description>https://e.org#</description></item></rss>",
        ),
        ("200 OK", "<rss><item><title>A</title><guid>https://e.org#</guid></item></rss>"),
    ] {
        let (address, _said) =
            provider(move |request| answer(status, "", &body.replace('#', &echo(request))));
        for (declaration, secret) in places(&address) {
            let (_, shown) = read(&declaration).await;
            assert!(shown.contains("***") && !shown.contains(&secret), "{declaration}: {shown}");
        }
    }
}

#[tokio::test]
async fn masked_link_keeps_the_id_that_is_stored() {
    let feed =
        |key: &str| format!("<rss><item><title>A</title><link>https://e.org/1?k={key}</link></item></rss>");
    let encoded = key().replace('/', "%2F");
    for (spelling, in_id) in [(key(), "***"), (encoded.clone(), encoded.as_str())] {
        let (address, _said) = provider(move |_| answer("200 OK", "", &feed(&spelling)));
        let (items, _) = read(&places(&address)[0].0).await;
        assert_eq!(items[0].link.as_ref().unwrap().as_str(), "https://e.org/1?k=***");
        assert_eq!(items[0].item_id, sha256_hex(format!("link:https://e.org/1?k={in_id}").as_bytes()));
    }
}

#[tokio::test]
async fn next_page_is_requested_with_the_key_that_its_url_has() {
    let (address, said) = provider(|request| {
        let next = r#"{"next": "/v2?apikey=made0up0token"}"#;
        answer("200 OK", "", if request.contains("/v1") { next } else { "[]" })
    });
    read(&format!("url = '{address}/v1?apikey=made0up0token'\nnext_page = '$.next'")).await;
    assert!(said.try_iter().last().unwrap().starts_with("GET /v2?apikey=made0up0token "));
}

#[tokio::test]
async fn response_is_named_after_a_configured_symbol_in_its_url_and_nothing_else() {
    let (address, _said) = provider(|_| answer("200 OK", "", "t,o,h,l,c\n"));
    for (path, name) in [("aapl_1min.csv", "AAPL"), ("privateword", "response")] {
        let source = declared(&format!("url = '{address}/{path}'"));
        assert_eq!(names(&fetcher().fetch(&source, wanted(FileKind::Bars), MOST).await), [name]);
    }
}

#[tokio::test]
async fn key_that_was_pasted_into_the_wrong_entry_is_not_quoted() {
    for entries in [
        "url = 'https://e.org/{key}'\nkey = 'made0up'",
        "url = 'https://e.org/{made0up0token}'",
        "url = 'https://e.org'\nheaders = ['X-Key:made0up']",
        "url = 'https://e.org'\nheaders = 'X-Key: made0up'",
        "folder = 'https://e.org/made0up'",
        "s3 = 'https://e.org/made0up'",
    ] {
        let error =
            Config::load(&BUNDLED.replace("folder = \"input/bars\"", entries)).unwrap_err().to_string();
        assert!(error.contains("sources.bars[0].") && !error.contains("made0up"), "{error}");
    }
    let (_, shown) = read("url = 'http://127.0.0.1:1/{key}'\nkey = 'env:made0up0token'").await;
    assert!(shown.contains("failed to read its key ***"), "{shown}");
}
