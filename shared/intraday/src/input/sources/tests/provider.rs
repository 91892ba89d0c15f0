//! A stand-in for a provider that wants a key, has pages and limits, and fails.

use super::*;

/// A variable that Cargo sets for every test. Its value serves as the key.
pub(super) const KEY: &str = "CARGO_MANIFEST_DIR";

pub(super) fn key() -> String {
    std::env::var(KEY).unwrap()
}

/// The address of a server that answers each request with what `answer` returns, and the requests it got.
pub(super) fn provider(answer: impl Fn(&str) -> String + Send + 'static) -> (String, Receiver<String>) {
    let (heard, said) = std::sync::mpsc::channel();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let mut request = [0; 8192];
            let length = stream.read(&mut request).unwrap_or_default();
            if length == 0 {
                continue; // the client gave up before it asked
            }
            let request = String::from_utf8_lossy(&request[..length]).into_owned();
            let answer = answer(&request);
            let _ = heard.send(request);
            let _ = stream.write_all(answer.as_bytes());
        }
    });
    (address, said)
}

pub(super) fn answer(status: &str, headers: &str, body: &str) -> String {
    format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n{headers}\r\n{body}", body.len())
}

/// The source that `declaration` describes.
pub(super) fn declared(declaration: &str) -> InputSource {
    let text = BUNDLED.replace("folder = \"input/bars\"", declaration);
    Config::load(&text).unwrap().datasets.remove(0).bars.remove(0)
}

/// The first lines of all requests so far, sorted.
fn asked(said: &Receiver<String>) -> Vec<String> {
    let mut lines: Vec<String> =
        said.try_iter().map(|request| request.lines().next().unwrap().to_owned()).collect();
    lines.sort();
    lines
}

#[tokio::test]
async fn provider_is_asked_for_every_symbol_page_and_span_with_the_key() {
    let (address, said) = provider(|request| {
        let next = if request.contains("token=") { "null" } else { "\"a/b\"" };
        answer("200 OK", "", &format!("{{\"bars\": [], \"next\": {next}}}"))
    });
    let source = declared(&format!(
        "url = '{address}/v1?s={{symbol}}&f={{from}}&t={{to}}&token={{page}}'\nurl_time = '%H:%M'\n\
         next_page = '$.next'\nminutes_per_request = 40\nsymbols_per_request = 5\n\
         headers = ['Authorization: Bearer {{key}}']\nkey = 'env:{KEY}'"
    ));

    let fetched = fetcher().fetch(&source, wanted(FileKind::Bars), MOST).await;

    assert_eq!((fetched.documents.len(), fetched.incomplete), (8, false), "{fetched:?}");
    let requests: Vec<String> = said.try_iter().collect();
    assert!(requests.iter().all(|request| request.contains(&format!("Bearer {}", key()))));
    let mut lines: Vec<&str> = requests.iter().map(|request| request.lines().next().unwrap()).collect();
    lines.sort_unstable();
    assert_eq!(lines.len(), 8);
    assert_eq!(lines[0], "GET /v1?s=AAPL%2CAMD%2CAMZN%2CINTC%2CMSFT&f=09%3A30&t=10%3A10 HTTP/1.1");
    assert_eq!(
        lines[1],
        "GET /v1?s=AAPL%2CAMD%2CAMZN%2CINTC%2CMSFT&f=09%3A30&t=10%3A10&token=a%2Fb HTTP/1.1"
    );
    assert_eq!(lines[7], "GET /v1?s=NVDA%2CSNAP%2CTSLA&f=10%3A10&t=10%3A30&token=a%2Fb HTTP/1.1");
}

/// The kind, its entries in the configuration, a page with `#` for its number, and an empty page.
const PAGED: [(FileKind, &str, &str, &str); 10] = [
    (FileKind::Bars, "", "t,o,h,l,c\n#,1,1,1,1\n", "t,o,h,l,c\n"),
    (FileKind::Bars, "", "Export\r\nt;o;h;l;c\r\n#;1;1;1;1", "Export\r\nt;o;h;l;c"),
    (FileKind::Bars, "columns = ['t', 'o', 'h', 'l', 'c']", "#,1,1,1,1\n", "\n"),
    (FileKind::Bars, "", r#"[{"t": #, "o": 1, "h": 1, "l": 1, "c": 1}]"#, "[]"),
    (FileKind::Bars, "", "{\"t\": #, \"o\": 1, \"h\": 1, \"l\": 1, \"c\": 1}\n{\"t\": 0}\n", ""),
    (FileKind::Bars, "rows = '$.rows[*]'", r#"{"rows": [{"unusable": #}]}"#, r#"{"rows": []}"#),
    (
        FileKind::News,
        "",
        "<rss><channel><item><title>#</title></item></channel></rss>",
        "<rss><channel/></rss>",
    ),
    (FileKind::News, "", "<feed><entry><title>#</title></entry></feed>", "<feed></feed>"),
    (
        FileKind::News,
        "",
        r#"{"version": "https://jsonfeed.org/version/1", "items": [{"title": "No. #"}]}"#,
        r#"{"version": "https://jsonfeed.org/version/1", "items": []}"#,
    ),
    (FileKind::News, "fields = { title = 'head' }", "head,link\n#,\n", "head,link\n"),
];

/// What is fetched from a provider that has `count` of `page` and then sends `end`, and with how many requests.
async fn paged(
    kind: FileKind,
    entries: &str,
    page: &'static str,
    count: usize,
    end: String,
) -> (Fetched, usize) {
    let (address, said) = provider(move |request| {
        let number = (1..=count).find(|number| request.contains(&format!("p={number} ")));
        number.map_or_else(
            || end.clone(),
            |number| answer("200 OK", "", &page.replace('#', &number.to_string())),
        )
    });
    let declaration = format!("url = '{address}/v1?p={{page}}'\n{entries}");
    let source = match kind {
        FileKind::Bars => declared(&declaration),
        FileKind::News => {
            let text = BUNDLED.replace("folder = \"input/news\"", &declaration);
            Config::load(&text).unwrap().datasets.remove(0).news.remove(0)
        }
    };
    (fetcher().fetch(&source, wanted(kind), MOST).await, asked(&said).len())
}

#[tokio::test]
async fn numbered_pages_of_each_format_are_read_to_their_end() {
    for (kind, entries, page, empty) in PAGED {
        let last = page.replace('#', "2");
        for (status, body) in [("200 OK", empty), ("204 Empty", ""), ("404 None", "none"), ("200 OK", &last)]
        {
            let (fetched, requests) = paged(kind, entries, page, 2, answer(status, "", body)).await;
            let found = (fetched.documents.len(), requests, messages(&fetched).len());
            assert_eq!(found, (2, 3, 0), "{page}, then {status} {body}: {fetched:?}");
        }
    }
}

#[tokio::test]
async fn error_in_place_of_a_numbered_page_is_not_taken_for_the_end() {
    for (kind, entries, page, _) in PAGED {
        for body in ["Try later", "<html>\n<p>Try later</p>\n</html>", r#"{"error": "Try later"}"#] {
            let (fetched, _) = paged(kind, entries, page, 1, answer("200 OK", "", body)).await;
            assert_eq!(fetched.documents.len(), 2, "its reader reports it: {page}, then {body}");
        }
        for (count, status) in [(1, "500 Failed"), (0, "404 None")] {
            let (fetched, _) = paged(kind, entries, page, count, answer(status, "", "")).await;
            assert_eq!((fetched.documents.len(), fetched.incomplete), (count, true), "{page}, then {status}");
        }
    }
}

#[tokio::test]
async fn provider_that_ignores_the_number_of_the_page_is_reported() {
    let (kind, entries, page, _) = PAGED[0];
    let (fetched, requests) = paged(kind, entries, page, 0, answer("200 OK", "", page)).await;
    assert_eq!((fetched.documents.len(), requests), (1, 2));
    assert!(messages(&fetched)[0].starts_with("bars: page 2 repeats page 1"), "{fetched:?}");
}

#[tokio::test]
async fn host_that_wants_a_pause_is_left_alone() {
    let (address, said) = provider(|request| {
        if request.contains("s=INTC") {
            answer("429 Too Many", "retry-after: 600\r\n", "")
        } else {
            answer("200 OK", "", "[]")
        }
    });
    let source = declared(&format!("url = '{address}/v1?s={{symbol}}'"));
    let fetcher = fetcher();

    let first = fetcher.fetch(&source, wanted(FileKind::Bars), MOST).await;
    assert!(messages(&first)[0].starts_with("bars: is rate limiting requests (status 429)"), "{first:?}");
    assert!(asked(&said).len() >= 4);

    let second = fetcher.fetch(&source, wanted(FileKind::Bars), MOST).await;
    assert!(second.incomplete && second.documents.is_empty(), "{second:?}");
    assert!(
        messages(&second)[0].starts_with("bars: is rate limiting requests, so none will be sent before "),
        "{second:?}"
    );
    assert_eq!(asked(&said).len(), 0);
}

#[tokio::test]
async fn answer_that_ends_early_affects_no_other() {
    let (address, _said) = provider(|request| {
        let answer = answer("200 OK", "", "[]");
        if request.contains("s=AMZN") { answer.replace("length: 2", "length: 9") } else { answer }
    });
    let source = declared(&format!("url = '{address}/v1?s={{symbol}}'"));
    let fetched = fetcher().fetch(&source, wanted(FileKind::Bars), MOST).await;
    assert_eq!(fetched.documents.len(), 7);
    assert!(messages(&fetched)[1].starts_with("bars/AMZN: cannot be read: "), "{fetched:?}");
}

#[tokio::test]
async fn budget_counts_pages_and_is_no_failure() {
    let (address, said) = provider(|_| answer("200 OK", "", "{\"next\": 1}"));
    let source = declared(&format!(
        "url = '{address}/{{symbol}}?p={{page}}'\nnext_page = '$.next'\nrequests_per_minute = 6"
    ));
    let fetched = fetcher().fetch(&source, wanted(FileKind::Bars), MOST).await;
    assert_eq!((asked(&said).len(), fetched.incomplete), (6, false));
    assert!(fetched.replies.iter().all(|reply| reply.outcome == Outcome::Failed), "none has all its pages");
}

#[tokio::test]
async fn limit_is_shown_and_holds_back_the_next_run_unless_it_names_a_short_wait() {
    for (status, header, again) in [("429 No", "", 0), ("429 No", "retry-after: 1\r\n", 1), ("200 OK", "", 0)]
    {
        let (address, said) = provider(move |_| answer(status, header, "{\"Note\": \"5 a minute\"}"));
        let source =
            declared(&format!("url = '{address}/{{symbol}}'\nconcurrency = 1\nthrottled = '$.Note'"));
        let fetcher = fetcher();
        for (requests, text) in [(1, "5 a minute"), (again, "has not answered a single request")] {
            let fetched = fetcher.fetch(&source, wanted(FileKind::Bars), MOST).await;
            assert!(fetched.incomplete && messages(&fetched)[0].contains(text), "{fetched:?}");
            assert_eq!(asked(&said).len(), requests, "{status} {header}");
        }
    }
}

#[tokio::test]
async fn tag_without_quotes_is_sent_back_as_a_tag() {
    let (address, said) = provider(|_| answer("200 OK", "etag: abc\r\n", "[1]"));
    let (source, fetcher) = (declared(&format!("url = '{address}/v1'")), fetcher());
    for _ in 0..2 {
        fetcher.fetch(&source, wanted(FileKind::Bars), MOST).await;
    }
    assert!(said.try_iter().last().unwrap().contains("if-none-match: abc"));
}

#[tokio::test]
async fn one_answer_that_fails_affects_no_other() {
    let (address, _said) = provider(|request| {
        if request.contains("s=AMD") { answer("404 Not Found", "", "") } else { answer("200 OK", "", "[]") }
    });
    let source = declared(&format!("url = '{address}/v1?s={{symbol}}'"));
    let fetched = fetcher().fetch(&source, wanted(FileKind::Bars), MOST).await;
    assert_eq!(fetched.documents.len(), 7);
    assert_eq!(
        messages(&fetched),
        [
            "bars: some requests failed, the first for AMD: returned status 404",
            "bars/AMD: returned status 404"
        ]
    );
}

#[tokio::test]
async fn key_never_reaches_another_host() {
    let (other, said) = provider(|_| answer("200 OK", "", "[]"));
    let to_other = other.clone();
    let (address, _said) = provider(move |request| {
        let address = request.split_whitespace().nth(1).unwrap();
        answer("302 Found", &format!("location: {to_other}{address}\r\n"), "")
    });
    let in_header = format!("url = '{address}/v1'\nheaders = ['X-Key: {{key}}']\nkey = 'env:{KEY}'");
    let in_address = format!("url = '{address}/v1?key={{key}}'\nkey = 'env:{KEY}'");

    fetcher().fetch(&declared(&in_header), wanted(FileKind::Bars), MOST).await;
    let redirected = said.try_recv().unwrap();
    assert!(!redirected.to_lowercase().contains("x-key") && !redirected.contains(&key()), "{redirected}");

    let refused = fetcher().fetch(&declared(&in_address), wanted(FileKind::Bars), MOST).await;
    assert_eq!(messages(&refused), ["bars: redirects to another host with the key in the address"]);
    assert!(said.try_recv().is_err(), "nobody called");
}

#[tokio::test]
async fn next_page_is_found_below_a_comment_as_rows_are() {
    let (address, _said) = provider(|request| {
        answer("200 OK", "", if request.contains("/v2") { "[{}]" } else { "// page 1\n{\"next\": \"/v2\"}" })
    });
    let source = declared(&format!("url = '{address}/v1'\nnext_page = '$.next'"));
    assert_eq!(fetcher().fetch(&source, wanted(FileKind::Bars), MOST).await.documents.len(), 2);
}

#[tokio::test]
async fn next_page_at_another_host_is_not_fetched() {
    let (address, _said) = provider(|_| answer("200 OK", "", "{\"next\": \"http://127.0.0.1:1/v1\"}"));
    let source = declared(&format!("url = '{address}/v1'\nnext_page = '$.next'"));
    let fetched = fetcher().fetch(&source, wanted(FileKind::Bars), MOST).await;
    assert_eq!(fetched.documents.len(), 1);
    assert_eq!(messages(&fetched), ["bars: redirects to another host for its next page"]);
}

#[tokio::test]
async fn answer_that_did_not_change_is_not_sent_again() {
    let (address, said) = provider(|request| {
        if request.contains("if-none-match: \"1\"") {
            "HTTP/1.1 304 Not Modified\r\nconnection: close\r\n\r\n".to_owned()
        } else {
            answer("200 OK", "etag: \"1\"\r\n", "[1]")
        }
    });
    let (source, fetcher) = (declared(&format!("url = '{address}/v1'")), fetcher());
    for _ in 0..3 {
        let fetched = fetcher.fetch(&source, wanted(FileKind::Bars), MOST).await;
        assert_eq!(fetched.documents[0].bytes, b"[1]\n");
    }
    let known = said.try_iter().filter(|request| request.contains("if-none-match")).count();
    assert_eq!(known, 2);
}

#[tokio::test]
async fn key_in_an_answer_is_removed() {
    let (address, _said) =
        provider(|_| answer("401 No", "", &format!("{{\"error\": \"{} is unknown\"}}", key())));
    let source = declared(&format!("url = '{address}/v1?key={{key}}'\nkey = 'env:{KEY}'"));
    let fetched = fetcher().fetch(&source, wanted(FileKind::Bars), MOST).await;
    let expected = "bars: returned status 401; it says \"{\"error\": \"*** is unknown\"}\"";
    assert_eq!(messages(&fetched), [expected]);
}

#[tokio::test]
async fn key_that_an_error_has_escaped_is_removed() {
    let (address, _said) = provider(|_| {
        answer("401 No", "", &format!(r#"{{"message": "{} is unknown"}}"#, key().replace('/', r"\/")))
    });
    let source = declared(&format!("url = '{address}/v1?key={{key}}'\nkey = 'env:{KEY}'"));
    let fetched = fetcher().fetch(&source, wanted(FileKind::Bars), MOST).await;
    assert_eq!(messages(&fetched), ["bars: returned status 401; it says \"*** is unknown\""]);
}

#[tokio::test]
async fn key_that_is_not_there_is_named() {
    let missing = declared("url = 'http://127.0.0.1:1/{key}'\nkey = 'env:NO_SUCH_KEY'");
    let fetched = fetcher().fetch(&missing, wanted(FileKind::Bars), MOST).await;
    assert_eq!(
        messages(&fetched),
        ["bars: failed to read its key NO_SUCH_KEY: environment variable not found"]
    );
    let without_part = declared(&format!("url = 'http://127.0.0.1:1/{{key.id}}'\nkey = 'env:{KEY}'"));
    let fetched = fetcher().fetch(&without_part, wanted(FileKind::Bars), MOST).await;
    assert_eq!(messages(&fetched), ["bars: cannot be read: no value for {key.id}"]);
}

#[tokio::test]
async fn key_in_secrets_manager_is_read_whole_and_by_its_fields() {
    assert!(
        std::env::var_os("AWS_ENDPOINT_URL").is_some(),
        "run it with `make test`, which starts an emulator"
    );
    let name = format!("tailcar/{}", uuid::Uuid::new_v4());
    let secrets = aws_sdk_secretsmanager::Client::new(&tailcar::lambda::aws::load().await);
    secrets
        .create_secret()
        .name(&name)
        .secret_string(r#"{"id": "me", "token": "t-1"}"#)
        .send()
        .await
        .unwrap();
    let (address, said) = provider(|_| answer("200 OK", "", "[]"));
    let source = declared(&format!(
        "url = '{address}/v1'\nheaders = ['X-Id: {{key.id}}', 'X-Token: {{key.token}}']\nkey = 'secret:{name}'"
    ));

    let fetched = fetcher().fetch(&source, wanted(FileKind::Bars), MOST).await;

    assert!(!fetched.incomplete, "{fetched:?}");
    let request = said.recv().unwrap().to_lowercase();
    assert!(request.contains("x-id: me") && request.contains("x-token: t-1"), "{request}");
}
