//! Each way a source can fail, without affecting the others.

mod presets;
mod provider;
mod secrets;

use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::LazyLock;
use std::sync::mpsc::Receiver;

use chrono::{DateTime, Utc};

use super::request::Request;
use super::*;
use crate::config::location::BUNDLED;
use crate::config::{Config, Pace};
use crate::fixture::Folder;
use crate::input::records::Shape;

/// More than any source in these tests needs.
const MOST: Duration = Duration::from_secs(30);

fn source(location: Location) -> InputSource {
    InputSource {
        name: "s".to_owned(),
        location,
        subfolders: false,
        shape: Shape::default(),
        timeout: Duration::from_secs(5),
        max_bytes: 100,
        guid_is_identity: false,
        stable_guids: false,
        pace: Pace::default(),
        warnings: Vec::new(),
    }
}

fn fetcher() -> Fetcher {
    let config = aws_sdk_s3::Config::builder().behavior_version_latest().build();
    Fetcher::new(aws_sdk_s3::Client::from_conf(config)).unwrap()
}

static CONFIG: LazyLock<Config> = LazyLock::new(|| Config::load(BUNDLED).unwrap());

/// An hour of 2018-04-04.
fn wanted(kind: FileKind) -> Wanted<'static> {
    let at = |time: &str| format!("2018-04-04T{time}:00Z").parse().unwrap();
    Wanted {
        files: WantedFiles { kind, since: at("13:30") },
        until: at("14:30"),
        dataset: &CONFIG.datasets[0],
    }
}

fn web(url: &str) -> Location {
    Location::Http(Request {
        url: url.to_owned(),
        history_url: None,
        headers: Vec::new(),
        key: None,
        time: None,
        next_page: None,
        throttled: None,
        first_bar_lacks_volume: false,
        symbols_per_request: 1,
        minutes_per_request: u32::MAX,
    })
}

async fn fetch(location: Location, kind: FileKind) -> Fetched {
    fetcher().fetch(&source(location), wanted(kind), MOST).await
}

fn messages(fetched: &Fetched) -> Vec<String> {
    fetched.errors.kept.iter().map(ToString::to_string).collect()
}

fn names(fetched: &Fetched) -> Vec<&str> {
    fetched.documents.iter().map(|document| document.name.as_str()).collect()
}

/// The address of a server that sends `answer` to every client until the test ends.
fn server(answer: impl Into<Vec<u8>>) -> String {
    listening_server(answer).0
}

/// The same, with what its clients sent.
fn listening_server(answer: impl Into<Vec<u8>>) -> (String, Receiver<String>) {
    let answer = answer.into();
    let (heard, said) = std::sync::mpsc::channel();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}/AAPL.csv", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let mut request = [0; 4096];
            let length = stream.read(&mut request).unwrap_or_default();
            let _ = heard.send(String::from_utf8_lossy(&request[..length]).into_owned());
            let _ = stream.write_all(&answer);
        }
    });
    (address, said)
}

async fn fetch_answer(answer: &str) -> Fetched {
    fetch(web(&server(answer)), FileKind::Bars).await
}

#[tokio::test]
async fn bars_and_news_in_one_folder_are_told_apart_by_content_and_subfolders_are_read_on_request() {
    let folder = Folder::with(&[
        ("a.csv", "date,title\n"),
        ("b.txt", "t,o,h,l,c\n"),
        ("companies.csv", "symbol,name\n"),
    ]);
    std::fs::create_dir(folder.path().join("old")).unwrap();
    std::fs::write(folder.path().join("old/c.csv"), "t,o,h,l,c\n").unwrap();
    std::os::unix::fs::symlink(folder.path(), folder.path().join("old/loop")).unwrap();

    for (kind, subfolders, expected) in [
        (FileKind::News, true, &["a.csv"][..]),
        (FileKind::Bars, false, &["b.txt"]),
        (FileKind::Bars, true, &["b.txt", "old/c.csv"]),
    ] {
        let source = InputSource { subfolders, ..source(Location::Folder(folder.path())) };
        let fetched = fetcher().fetch(&source, wanted(kind), MOST).await;
        assert_eq!(names(&fetched), expected);
        assert_eq!(fetched.errors.kept, []);
    }
}

#[tokio::test]
async fn files_that_would_merge_two_companies_are_left_out_and_cost_no_other() {
    let folder =
        Folder::with(&["NYSE_ACME.csv", "NYSE_KELD.csv", "NYSE_AAPL.csv"].map(|name| (name, "t,o,h,l,c\n")));

    let fetched = fetch(Location::Folder(folder.path()), FileKind::Bars).await;

    assert_eq!(names(&fetched), ["NYSE_AAPL.csv"]);
    assert_eq!((fetched.errors.total, fetched.incomplete), (2, false));
}

#[tokio::test]
async fn source_for_feeds_leaves_the_rows_that_its_neighbour_declares() {
    let folder = Folder::with(&[("feed.xml", "<rss/>"), ("rows.csv", "date,title,href\n")]);
    let feeds = source(Location::Folder(folder.path()));
    let shape = Shape { fields: vec![("link".to_owned(), "href".parse().unwrap())], ..Shape::default() };
    let rows = InputSource { name: "rows".to_owned(), shape, ..feeds.clone() };
    let dataset = &Dataset { news: vec![feeds, rows], ..CONFIG.datasets[0].clone() };

    let fetched =
        fetcher().fetch_all(&dataset.news, Wanted { dataset, ..wanted(FileKind::News) }, MOST).await;

    assert_eq!(fetched.iter().map(names).collect::<Vec<_>>(), [["feed.xml"], ["rows.csv"]]);
}

#[tokio::test]
async fn large_file_of_bars_does_not_fail_the_news_beside_it() {
    let folder = Folder::with(&[("feed.xml", "<rss/>"), ("z.csv", &"1".repeat(99))]);

    let fetched = fetch(Location::Folder(folder.path()), FileKind::News).await;

    assert_eq!(names(&fetched), ["feed.xml"]);
    assert!(!fetched.incomplete);
}

#[tokio::test]
async fn folder_returns_the_files_of_the_wanted_kind_ordered_by_name() {
    let folder = Folder::with(&[
        ("b.csv", "2"),
        ("A.CSV", "1"),
        ("feed.xml", "<rss/>"),
        (".x.csv", "4"),
        ("n.txt", "5"),
    ]);
    let location = Location::Folder(folder.path());

    let bars = fetch(location.clone(), FileKind::Bars).await;
    let news = fetch(location, FileKind::News).await;

    assert_eq!(names(&bars), ["A.CSV", "b.csv"]);
    assert_eq!(
        messages(&bars),
        ["s/n.txt: ignored; it lacks the columns of bars; use `fields` to map other names"]
    );
    assert_eq!(names(&news), ["feed.xml"]);
}

#[tokio::test]
async fn folder_with_only_files_of_the_other_kind_says_why_it_brings_nothing() {
    let folder = Folder::with(&[("headlines.csv", "1")]);
    let news = fetch(Location::Folder(folder.path()), FileKind::News).await;
    assert!(messages(&news)[0].starts_with("s/headlines.csv: ignored"));
}

#[tokio::test]
async fn file_that_is_too_large_affects_no_other_and_makes_the_source_incomplete() {
    let folder = Folder::with(&[("a.csv", &"x".repeat(101)), ("b.csv", "ok")]);

    let fetched = fetch(Location::Folder(folder.path()), FileKind::Bars).await;

    assert_eq!(names(&fetched), ["b.csv"]);
    let expected =
        "s/a.csv: is 101 bytes and was skipped: at most 1000 files and 100 bytes are read per source";
    assert_eq!(messages(&fetched), ["s: some of its files were skipped", expected]);
    assert!(fetched.incomplete);
}

/// Files `0000.csv` to `1004.csv`, each a minute older than the one before.
fn more_files_than_are_read(newest: DateTime<Utc>) -> Folder {
    let folder = Folder::with(&[]);
    for number in 0..=1004 {
        let name = format!("{number:04}.csv");
        folder.write(&name, "");
        let written_at = newest - chrono::TimeDelta::minutes(number);
        std::fs::File::options()
            .write(true)
            .open(folder.path().join(name))
            .and_then(|file| file.set_modified(written_at.into()))
            .unwrap();
    }
    folder
}

#[tokio::test]
async fn of_too_many_files_the_newest_are_read_and_older_ones_are_not_missed() {
    let newest: DateTime<Utc> = "2018-04-04T14:00:00Z".parse().unwrap();
    let folder = more_files_than_are_read(newest);
    let source = source(Location::Folder(folder.path()));
    let since = |hours| Wanted {
        files: WantedFiles { kind: FileKind::Bars, since: newest - chrono::TimeDelta::hours(hours) },
        ..wanted(FileKind::Bars)
    };

    let recent = fetcher().fetch(&source, since(1), MOST).await;
    let all = fetcher().fetch(&source, since(48), MOST).await;

    assert_eq!((names(&recent)[0], names(&recent).len()), ("0000.csv", 1000));
    assert_eq!(messages(&recent), ["s: skipped 5 files that are too old"]);
    assert!(!recent.incomplete);
    assert!(all.incomplete, "the files that were left out may be needed");
}

#[tokio::test]
async fn folder_that_is_not_there_fails_alone() {
    let folder = Folder::with(&[("a.csv", "ok")]);
    let sources =
        [source(Location::Folder("/no/such/folder".into())), source(Location::Folder(folder.path()))];

    let fetched = fetcher().fetch_all(&sources, wanted(FileKind::Bars), MOST).await;

    assert!(fetched[0].incomplete);
    assert!(
        messages(&fetched[0])[0].starts_with("s: failed to read folder /no/such/folder: "),
        "{:?}",
        fetched[0]
    );
    assert_eq!(names(&fetched[1]), ["a.csv"]);
}

#[tokio::test]
async fn web_address_returns_one_document() {
    let fetched = fetch_answer("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok").await;
    assert_eq!(fetched.documents, [Document { name: "AAPL".to_owned(), bytes: b"ok\n".to_vec() }]);
}

#[tokio::test]
async fn error_in_json_is_quoted_by_its_sentence_if_it_has_one() {
    for (body, said) in [
        (r#"{"chart":{"result":null,"error":{"code":"Not Found","description":"No data"}}}"#, "No data"),
        (r#"{"description":"","message":"Unknown symbol"}"#, "Unknown symbol"),
        (r#"{"message":7}"#, r#"{"message":7}"#),
    ] {
        let answer = format!("HTTP/1.1 404 No\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        assert_eq!(
            messages(&fetch_answer(&answer).await),
            [format!("s: returned status 404; it says \"{said}\"")]
        );
    }
}

#[tokio::test]
async fn status_of_an_error_is_named() {
    let fetched = fetch_answer("HTTP/1.1 503 Busy\r\ncontent-length: 0\r\n\r\n").await;
    assert_eq!(messages(&fetched), ["s: returned status 503"]);
    assert!(fetched.incomplete);
}

#[tokio::test]
async fn body_that_grows_too_large_is_refused_whatever_its_length_was_said_to_be() {
    let fetched =
        fetch_answer(&format!("HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{}", "x".repeat(101))).await;
    assert_eq!(messages(&fetched), ["s: is larger than 100 bytes"]);
}

#[tokio::test]
async fn body_that_ends_early_is_no_document() {
    let fetched = fetch_answer("HTTP/1.1 200 OK\r\ncontent-length: 9\r\nconnection: close\r\n\r\nok").await;
    assert!(fetched.incomplete && fetched.documents.is_empty());
}

#[tokio::test]
async fn redirect_to_another_scheme_is_not_followed() {
    let fetched =
        fetch_answer("HTTP/1.1 302 Found\r\nlocation: ftp://127.0.0.1/x\r\ncontent-length: 0\r\n\r\n").await;
    assert!(fetched.incomplete && fetched.documents.is_empty(), "{fetched:?}");
}

/// It says `connection: close`, or the client may send its next request into the connection that is closing.
fn redirect(to: &str) -> String {
    format!("HTTP/1.1 302 Found\r\nconnection: close\r\nlocation: {to}\r\ncontent-length: 0\r\n\r\n")
}

#[tokio::test]
async fn redirect_is_followed_and_does_not_say_where_it_came_from() {
    let (target, said) = listening_server("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok");
    let first = format!("{}?token=SECRET", server(redirect(&target)));

    let fetched = fetch(web(&first), FileKind::Bars).await;

    assert_eq!(fetched.documents[0].bytes, b"ok\n");
    let request = said.recv().unwrap();
    assert!(!request.to_lowercase().contains("referer") && !request.contains("SECRET"), "{request}");
}

#[tokio::test]
async fn redirect_to_another_host_reaches_no_private_address() {
    let (target, said) = listening_server("HTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\nsecret");
    for host in ["localhost", "127.0.0.2", "[::ffff:127.0.0.1]"] {
        let fetched = fetch_answer(&redirect(&target.replace("127.0.0.1", host))).await;

        assert!(fetched.documents.is_empty());
        let message = &messages(&fetched)[0];
        assert!(message.ends_with("it redirects to an address that is not public"), "{message}");
    }
    assert!(said.try_recv().is_err(), "nobody called");
}

#[tokio::test]
async fn endless_redirects_end() {
    let fetched = fetch_answer(&redirect("?again")).await;
    assert_eq!(messages(&fetched), ["s: redirects too often"]);
}

#[tokio::test]
async fn server_that_never_answers_delays_no_other_source() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", silent.local_addr().unwrap());
    let late = InputSource { timeout: Duration::from_millis(50), ..source(web(&url)) };
    let folder = Folder::with(&[("a.csv", "ok")]);

    let fetched = fetcher()
        .fetch_all(&[late, source(Location::Folder(folder.path()))], wanted(FileKind::Bars), MOST)
        .await;

    assert!(messages(&fetched[0])[0].starts_with("s: took longer than"), "{:?}", fetched[0]);
    assert_eq!(names(&fetched[1]), ["a.csv"]);
}

#[cfg(unix)]
#[tokio::test]
async fn link_that_leads_nowhere_makes_the_source_incomplete() {
    let folder = Folder::with(&[("a.csv", "ok")]);
    std::os::unix::fs::symlink("/no/such/file", folder.path().join("b.csv")).unwrap();

    let fetched = fetch(Location::Folder(folder.path()), FileKind::Bars).await;

    assert_eq!(names(&fetched), ["a.csv"]);
    assert!(fetched.incomplete);
    assert!(messages(&fetched)[1].starts_with("s/b.csv: cannot be read: "), "{:?}", messages(&fetched));
}

#[test]
fn document_that_makes_its_reader_panic_affects_no_other() {
    let source = source(Location::Folder("news".into()));
    let document = |name: &str| Document { name: name.to_owned(), bytes: Vec::new() };
    let fetched = Fetched { documents: vec![document("a"), document("b")], ..Fetched::default() };
    let (mut errors, mut read) = (InputErrors::default(), Vec::new());

    let is_complete = read_each(&source, fetched, &mut errors, |document, _| {
        assert_ne!(document.name, "a");
        read.push(document.name.clone());
    });

    assert!(!is_complete);
    assert_eq!(read, ["b"]);
    assert!(errors.kept[0].to_string().starts_with("s/a: caused a parser panic"));
}

/// cargo-lambda sets `panic = "abort"` unless the profile says otherwise; then no panic can be caught.
#[test]
fn released_functions_unwind() {
    let workspace: toml::Table = include_str!("../../../../../Cargo.toml").parse().unwrap();
    assert_eq!(workspace["profile"]["release"]["panic"].as_str(), Some("unwind"));
}

#[tokio::test]
async fn response_is_read_in_the_character_set_of_its_header() {
    let head = b"HTTP/1.1 200 OK\r\ncontent-type: text/xml; charset=EUC-KR\r\ncontent-length: 4\r\n\r\n";
    let response = [&head[..], &encoding_rs::EUC_KR.encode("실적").0].concat();
    let fetched = fetch(web(&server(response)), FileKind::News).await;
    assert_eq!(fetched.documents[0].bytes, "실적\n".as_bytes());
}

#[tokio::test]
async fn last_line_of_a_file_is_whole_once_the_file_has_settled() {
    let folder = Folder::with(&[("growing.csv", "1"), ("settled.csv", "2")]);
    let earlier = std::time::SystemTime::now() - Duration::from_mins(6);
    std::fs::File::open(folder.path().join("settled.csv")).unwrap().set_modified(earlier).unwrap();

    let fetched = fetch(Location::Folder(folder.path()), FileKind::Bars).await;

    assert_eq!((&fetched.documents[0].bytes[..], &fetched.documents[1].bytes[..]), (&b"1"[..], &b"2\n"[..]));
}
