//! `tailcar open` for a team: behind tunnels and proxies, with a fixed key, and read-only.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Stdio};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::*;

const KEY: &str = "a key: with + & = % and 32 signs";
const PAUSE: &str = "action=pause&length=1&destination=mail&why=test";
const JOBS: &str = r#"insert into tailcar_outbox.lane (destination) values ('mail');
    select tailcar_outbox.tailcar_enqueue_in_group('acme', 'mail', key => key) from unnest('{waits, dead}'::text[]) as key;
    select count(tailcar_outbox.tailcar_record_death(outbox, 'NO', '<form method="post">kept</form>')) from tailcar_outbox.outbox
     where job_id in (select job_id from tailcar_outbox.job where job_key = 'dead')"#;

struct Console {
    process: Child,
    printed: String,
    address: String,
    key: String,
}

fn open(url: &str, key: Option<&str>, flags: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tailcar"));
    command.args(["--database", "open"]).args(flags.split(' ')).env("DATABASE_URL", url);
    command.env_remove("TAILCAR_CONSOLE_KEY").envs(key.map(|key| ("TAILCAR_CONSOLE_KEY", key)));
    command
}

impl Console {
    fn start(url: &str, key: Option<&str>, flags: &str) -> Self {
        let process = open(url, key, flags).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut console =
            Self { process, printed: String::new(), address: String::new(), key: String::new() };
        BufReader::new(console.process.stdout.as_mut().unwrap()).read_line(&mut console.printed).unwrap();
        console.address = console.printed.split('/').nth(2).expect("it has not started").to_owned();
        console.key = key.or(console.printed.split("key=").nth(1)).unwrap().trim().to_owned();
        console
    }

    /// The whole response. The request is written by hand, as a proxy would send it.
    async fn send(&self, request: &str, headers: &str, body: &str) -> String {
        let headers = headers.split(" | ").map(|header| [header, "\r\n"].concat()).collect::<String>();
        let length = body.len();
        let request = format!(
            "{request} HTTP/1.1\r\n{headers}content-length: {length}\r\nconnection: close\r\n\r\n{body}"
        );
        let (mut stream, mut response) = (TcpStream::connect(&self.address).await.unwrap(), String::new());
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.read_to_string(&mut response).await.unwrap();
        response["HTTP/1.1 ".len()..].to_owned()
    }

    async fn logged_in(&self, request: &str, headers: &str, body: &str) -> String {
        self.send(request, &format!("{} | {headers}", login(&self.key)), body).await
    }

    async fn get(&self, path: &str) -> String {
        self.logged_in(&format!("GET {path}"), "host: jobs.example", "").await
    }

    async fn act(&self, request: &str, body: &str) -> String {
        self.logged_in(request, "host: jobs.example | origin: https://jobs.example", body).await
    }

    /// All that it has printed.
    fn stop(mut self) -> String {
        self.process.kill().unwrap();
        let mut said = self.printed.clone();
        self.process.stdout.take().unwrap().read_to_string(&mut said).unwrap();
        self.process.stderr.take().unwrap().read_to_string(&mut said).unwrap();
        said
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

fn login(key: &str) -> String {
    format!("authorization: Basic {}", BASE64_STANDARD.encode(format!("ada:{key}")))
}

async fn callers(db: &PgPool) -> Vec<String> {
    sqlx::query_scalar("select who from tailcar_outbox.operator_action").fetch_all(db).await.unwrap()
}

#[track_caller]
fn assert_status(response: &str, status: &str, case: &str) {
    assert!(response.starts_with(status), "{case}: {response}");
}

#[testkit::test(OwnSchema)]
async fn own_forms_act_through_tunnels_and_proxies_and_those_of_other_sites_never(db: PgPool) {
    let console = Console::start(&url_after(&db, JOBS).await, None, "--port 0");
    let own = [
        "host: localhost:9999 | origin: http://localhost:9999",
        "host: Jobs.example | origin: https://jobs.example",
        "host: upstream | origin: https://jobs.example | sec-fetch-site: same-origin",
        "host: upstream | origin: http://jobs.example:81 | x-forwarded-host: jobs.example:81, inner",
        // A proxy has added `Referrer-Policy: no-referrer`.
        "host: jobs.example | origin: null | sec-fetch-site: same-origin",
        &format!("host: localhost:9999 | origin: http://{}", console.address),
    ];
    let foreign = [
        "host: jobs.example",
        "host: jobs.example | origin: null",
        "host: jobs.example | origin: https://jobs.example.evil.example",
        "host: localhost:9999 | origin: http://localhost:3000",
        "host: jobs.example | origin: https://blog.jobs.example | sec-fetch-site: same-site",
        "host: jobs.example | origin: http://jobs.example | sec-fetch-site: cross-site",
    ];

    for (cases, status) in [(own, "303"), (foreign, "403")] {
        for headers in cases {
            assert_status(
                &console.logged_in("POST /pipeline/actions?via=shared-key", headers, PAUSE).await,
                status,
                headers,
            );
            url_after(&db, "update tailcar_outbox.lane set paused_until = null, pause_count = 0").await;
        }
    }

    assert_eq!(callers(&db).await, ["database user postgres"; 6]);
}

#[testkit::test(OwnSchema)]
async fn links_redirects_and_cookies_do_not_name_the_address_behind_a_proxy(db: PgPool) {
    let console = Console::start(&url_after(&db, JOBS).await, None, "--listen 127.0.0.1:0");

    let welcome =
        console.send(&format!("GET /pipeline?key={}", console.key), "host: localhost:9999", "").await;

    assert!(welcome.contains("; Port=9999\r\n") && welcome.contains("location: /pipeline\r\n"), "{welcome}");
    assert!(console.get("/").await.contains("location: /pipeline\r\n"));
    let page = console.get("/pipeline").await;
    assert!(
        page.starts_with("200") && !page.contains("http://") && !page.contains(&console.address),
        "{page}"
    );
    assert_status(&console.send("GET /pipeline", "host: localhost:9999", "").await, "403", "no key");
}

#[testkit::test(OwnSchema)]
async fn fixed_key_works_on_every_replica_is_named_in_the_audit_log_and_is_never_printed(db: PgPool) {
    let url = url_after(&db, JOBS).await;
    let [first, second] =
        [KEY, &format!("{KEY}\n")].map(|key| Console::start(&url, Some(key), "--listen 127.0.0.1:0"));

    let preview = first.act("POST /pipeline/actions", "action=cancel&state=queued").await;
    let id = preview.split(r#"name="preview" value=""#).nth(1).unwrap().split('"').next().unwrap();
    let done =
        second.act("POST /pipeline/actions?other", &format!("action=cancel&preview={id}&why=test")).await;

    assert_status(&done, "303", "the second replica");
    assert_says(tailcar(&url, "jobs --state cancelled"), 0, "waits");
    assert_eq!(callers(&db).await, ["database user postgres (shared key)"; 2]);
    assert_eq!(first.printed, format!("http://{}/pipeline\n", first.address));
    assert!(![preview, done, first.stop(), second.stop()].concat().contains(KEY));
}

#[testkit::test(OwnSchema)]
async fn fixed_key_counts_only_as_the_password_of_a_login(db: PgPool) {
    let key = "k".repeat(32);
    let console = Console::start(&url_after(&db, JOBS).await, Some(&key), "--port 0");

    for (request, header) in [
        ("GET /v1/pipeline/jobs", "accept: */*"),
        ("GET /pipeline", &login("")),
        ("GET /pipeline", &login(&key[1..])),
        ("GET /pipeline", &login(&format!("{key}k"))),
        ("GET /pipeline", "authorization: Basic ???"),
        ("GET /pipeline", &format!("cookie: key={key}")),
        (&format!("GET /pipeline?key={key}"), "accept: text/html"),
        ("POST /pipeline/actions", "sec-fetch-site: same-origin"),
    ] {
        let response = console.send(request, header, "").await;
        assert!(
            response.starts_with("401") && response.contains("www-authenticate: Basic"),
            "{header}: {response}"
        );
    }
    let beside_other_login = console.logged_in("GET /pipeline", "cookie: session=1; key=other", "").await;
    assert_status(&beside_other_login, "200", "cookies of the team's own login");
    assert_status(&console.logged_in("HEAD /pipeline", "accept: */*", "").await, "200", "HEAD");
    assert_status(&console.act("DELETE /pipeline/actions", "").await, "405", "DELETE");
}

#[testkit::test(OwnSchema)]
async fn key_that_is_too_weak_stops_the_start_and_is_not_quoted(db: PgPool) {
    let url = url_after(&db, JOBS).await;
    // Were a key accepted, the command would fail on this port instead of serving for ever.
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let flags = format!("--listen {}", taken.local_addr().unwrap());

    for (key, words) in [
        ("", "at least 32 characters"),
        (&"z".repeat(31), "at least 32 characters"),
        (&format!("{:40}", "zzz"), "at least 32 characters"),
        (&"zzzü".repeat(10), "printable ASCII"),
        (&"z".repeat(32), "choose another with --listen"),
    ] {
        let ended = open(&url, Some(key), &flags).output().unwrap();
        let said = String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap();
        assert!(!said.contains("zzz"), "{said}");
        assert_says((ended.status.code().unwrap(), said), 2, words);
    }
}

#[testkit::test(OwnSchema)]
async fn read_only_console_offers_no_action_and_refuses_all_but_reads(db: PgPool) {
    let console = Console::start(&url_after(&db, JOBS).await, Some(KEY), "--port 0 --read-only");
    let dead = tailcar::Identity::new("mail").text("key", "dead").job_id();

    for path in ["", "/jobs?state=dead", "/jobs?state=queued", "/jobs?group=acme", &format!("/jobs/{dead}")] {
        let page = console.get(&format!("/pipeline{path}")).await;
        assert!(
            page.starts_with("200") && page.contains(">read-only<") && page.contains("</html>"),
            "{page}"
        );
        assert!(
            !page.replace("<button>Filter", "").contains("<button")
                && !page.contains("All matching jobs")
                && !page.contains("to act on"),
            "{page}"
        );
    }
    let page = console.get("/pipeline/jobs?state=dead").await;
    assert!(page.contains("<button>Filter") && page.contains("&gt;kept&lt;/form&gt;"), "{page}");
    assert!(console.get("/v1/pipeline/jobs").await.contains("waits"));
    for request in [
        "POST /pipeline/actions",
        "POST /v1/pipeline/actions",
        "PUT /pipeline/actions",
        "POST /later",
        "GET /pipeline/pause?destination=mail",
        "GET /pipeline/resume?destination=mail",
    ] {
        let response = console.act(request, PAUSE).await;
        assert!(response.starts_with("403") && response.contains("read-only"), "{request}: {response}");
    }
    assert!(callers(&db).await.is_empty());
}

#[testkit::test(OwnSchema)]
async fn script_acts_with_json_unless_its_origin_is_another_site(db: PgPool) {
    let console = Console::start(&url_after(&db, JOBS).await, Some(KEY), "--port 0");
    let pause = r#"{"action": "pause", "destination": "mail", "seconds": 60, "why": "test"}"#;

    for (origin, status) in [("evil.example", "403"), ("jobs.example", "200")] {
        let headers = format!(
            "host: jobs.example | origin: https://{origin} | content-type: application/json; charset=utf-8"
        );
        assert_status(&console.logged_in("POST /v1/pipeline/actions", &headers, pause).await, status, origin);
    }

    assert_eq!(callers(&db).await, ["database user postgres (shared key)"]);
}
