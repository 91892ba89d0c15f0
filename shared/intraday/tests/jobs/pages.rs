//! What readers of the market get: whether an answer is final, all entries once, and no text that does anything.

use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, Request, StatusCode, header};
use intraday::config::Instrument;
use intraday::pages;
use serde_json::Value;
use sqlx::PgPool;
use tower::ServiceExt;

use crate::pipeline::{Pipeline, at};

/// 2018-04-04 from 09:30 to 10:15 in New York.
pub const SPAN: &str = "dataset=us8&from=2018-04-04T13:30:00Z&to=2018-04-04T14:15:00Z";

pub async fn request(pipeline: &Pipeline, request: Request<Body>) -> (StatusCode, HeaderMap, String) {
    let router = tailcar::api::router(pages::routes(pipeline.config.clone()), pipeline.db.clone());
    let (head, body) = router.oneshot(request).await.unwrap().into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap().to_vec();
    (head.status, head.headers, String::from_utf8(body).unwrap())
}

pub async fn get(pipeline: &Pipeline, address: &str) -> (StatusCode, String) {
    let (status, _, body) = request(pipeline, Request::get(address).body(Body::empty()).unwrap()).await;
    (status, body)
}

pub async fn json(pipeline: &Pipeline, address: &str) -> Value {
    let (status, body) = get(pipeline, address).await;
    assert_eq!(status, StatusCode::OK, "{address}: {body}");
    serde_json::from_str(&body).unwrap()
}

/// 45 minutes in which AAPL falls by 2 % at minute 35, with a headline about it. No job has run yet.
async fn morning(db: PgPool) -> Pipeline {
    let pipeline = Pipeline::new(db);
    pipeline.publish("1", "Apple cuts guidance", at(30)).await;
    for minute in 0..45 {
        let aapl = if minute < 35 { "100" } else { "98" };
        pipeline.collect(minute, &[("AAPL", aapl), ("AMD", "10")]).await;
    }
    pipeline
}

async fn work(pipeline: &Pipeline) {
    for destination in ["news", "price", "explain"] {
        pipeline.deliver_all(destination).await;
    }
}

#[testkit::test(Market)]
async fn answer_is_complete_when_each_minute_is_collected_and_each_job_done(db: PgPool) {
    let pipeline = morning(db).await;
    let triggers = format!("/v1/triggers?{SPAN}");

    let early = json(&pipeline, &triggers).await;
    assert_eq!((&early["complete"], &early["open_jobs"]), (&Value::Bool(false), &Value::from(46)));

    work(&pipeline).await;
    let done = json(&pipeline, &triggers).await;
    assert_eq!((&done["complete"], &done["open_jobs"]), (&Value::Bool(true), &Value::from(0)));
    assert_eq!(done["data"][0]["verdict"], "NEWS");
    assert_eq!(done["data"][0]["evidence"][1]["title"], "Apple cuts guidance");

    let longer = json(&pipeline, &triggers.replace("14:15", "14:20")).await;
    assert_eq!((&longer["complete"], &longer["missing_minutes"]), (&Value::Bool(false), &Value::from(5)));
}

#[testkit::test(Market, medium)]
async fn tag_changes_exactly_when_a_correction_changed_the_data(db: PgPool) {
    let pipeline = morning(db).await;
    work(&pipeline).await;
    let tag = async |known: &str| {
        let ask = Request::get(format!("/v1/bars?{SPAN}&symbol=AAPL&bucket=15m"))
            .header(header::IF_NONE_MATCH, known);
        let (status, headers, _) = request(&pipeline, ask.body(Body::empty()).unwrap()).await;
        (status, headers[header::ETAG].to_str().unwrap().to_owned())
    };

    let (_, first) = tag("").await;
    pipeline.collect(3, &[("AAPL", "100"), ("AMD", "11")]).await;
    work(&pipeline).await;
    assert_eq!(tag(&first).await, (StatusCode::NOT_MODIFIED, first.clone()), "only AMD was corrected");

    pipeline.collect(3, &[("AAPL", "101"), ("AMD", "11")]).await;
    work(&pipeline).await;
    let (status, second) = tag(&first).await;
    assert!(status == StatusCode::OK && second != first);
}

#[testkit::test(Market, medium)]
async fn cursor_leads_to_every_entry_once_and_belongs_to_its_query(db: PgPool) {
    let pipeline = morning(db).await;
    work(&pipeline).await;
    for list in ["bars?symbol=AAPL&bucket=5m&", "triggers?", "news?", "mentions?symbol=AAPL&"] {
        let address = format!("/v1/{list}{SPAN}");
        let all = json(&pipeline, &address).await;
        let (mut found, mut next) = (Vec::new(), String::new());
        loop {
            let page = json(&pipeline, &format!("{address}&limit=1{next}")).await;
            found.extend(page["data"].as_array().unwrap().clone());
            let Some(cursor) = page["next"].as_str() else { break };
            next = format!("&cursor={cursor}");
            let (status, body) =
                get(&pipeline, &format!("{}{next}", address.replace("14:15", "14:14"))).await;
            assert!(status == StatusCode::BAD_REQUEST && body.contains("a different query"), "{body}");
        }
        assert_eq!(Value::Array(found), all["data"], "{list}");
        assert_ne!(all["data"], Value::Array(Vec::new()), "{list}");
    }
}

#[testkit::test(Market, medium)]
async fn each_list_finds_a_symbol_in_small_letters(db: PgPool) {
    let pipeline = morning(db).await;
    work(&pipeline).await;
    for list in ["bars", "triggers", "news", "mentions"] {
        let data = async |symbol| {
            json(&pipeline, &format!("/v1/{list}?{SPAN}&symbol={symbol}")).await["data"].take()
        };
        assert_ne!(data("AAPL").await, Value::Array(Vec::new()), "{list}");
        assert_eq!(data("aapl").await, data("AAPL").await, "{list}");
    }
}

#[testkit::test(Market)]
async fn bucket_sums_up_its_minutes(db: PgPool) {
    let pipeline = morning(db).await;
    let answer = json(&pipeline, &format!("/v1/bars?{SPAN}&symbol=AAPL&bucket=1d")).await;
    let day = &answer["data"][0];
    let found =
        ["start", "last", "open", "low", "close", "volume", "mean"].map(|field| day[field].as_str().unwrap());
    let expected = ["2018-04-04T00:00:00Z", "2018-04-04T14:14:00Z", "100", "98", "98", "45", "99.555556"];
    assert_eq!((found, &day["bars"]), (expected, &Value::from(45)));
}

#[testkit::test(Market)]
async fn wrong_request_is_told_what_is_wrong(db: PgPool) {
    let pipeline = Pipeline::new(db);
    for (address, status, word) in [
        (
            format!("/v1/triggers?{SPAN}&symbl=AAPL"),
            StatusCode::BAD_REQUEST,
            "unknown parameter \\\"symbl\\\"",
        ),
        (format!("/v1/bars?{SPAN}"), StatusCode::BAD_REQUEST, "symbol"),
        (format!("/v1/news?{SPAN}&limit=0"), StatusCode::BAD_REQUEST, "limit must be"),
        (format!("/v1/news?{SPAN}&cursor=x"), StatusCode::BAD_REQUEST, "a different query"),
        (format!("/v1/news?{}", SPAN.replace("14:15", "13:30")), StatusCode::BAD_REQUEST, "later than from"),
        (
            format!("/v1/news?{}", SPAN.replace("us8", "us9")),
            StatusCode::NOT_FOUND,
            "available datasets: us8",
        ),
        ("/day/us8/2018-04-05/AAPL".to_owned(), StatusCode::NOT_FOUND, "Nothing is stored"),
        ("/day/us8/2018-04-04/A%00".to_owned(), StatusCode::BAD_REQUEST, "control characters"),
        ("/day/us8/-9999-01-01".to_owned(), StatusCode::NOT_FOUND, "No calendar"),
        ("/day/us8/yesterday/AAPL".to_owned(), StatusCode::BAD_REQUEST, "yesterday"),
        ("/".to_owned(), StatusCode::OK, "Nothing has been collected"),
    ] {
        let (found, body) = get(&pipeline, &address).await;
        assert!(found == status && body.contains(word), "{address}: {found} {body}");
    }
}

#[testkit::test(Market, medium)]
async fn each_mark_and_citation_leads_to_its_text(db: PgPool) {
    let pipeline = morning(db).await;
    work(&pipeline).await;
    let (_, page) = get(&pipeline, "/day/us8/2018-04-04/AAPL").await;
    let marks: Vec<&str> =
        page.split("href=\"#").skip(1).map(|rest| rest.split('"').next().unwrap()).collect();
    assert_eq!(
        marks.iter().filter(|id| id.starts_with("AAPL")).count(),
        4,
        "two marks, two citations: {page}"
    );
    assert!(marks.iter().all(|id| page.contains(&format!("id=\"{id}\""))), "{marks:?}");
    assert!(page.contains("News about AAPL"), "{page}");
}

#[testkit::test(Market, medium)]
async fn headline_is_text_whatever_it_contains(db: PgPool) {
    let pipeline = morning(db).await;
    pipeline.publish("2", "$AAPL </title><script>alert(1)</script>", at(31)).await;
    sqlx::query("update news_revision set link = 'javascript:alert(2)'").execute(&pipeline.db).await.unwrap();
    work(&pipeline).await;

    let (_, page) = get(&pipeline, "/day/us8/2018-04-04/AAPL").await;
    assert!(page.contains("$AAPL &lt;/title&gt;&lt;script&gt;alert(1)"), "{page}");
    assert!(!page.contains("<script>") && !page.contains("href=\"javascript:"), "{page}");
}

#[testkit::test(Market)]
async fn document_describes_each_list(db: PgPool) {
    let document = json(&Pipeline::new(db), "/v1/openapi.json").await;
    for path in ["bars", "triggers", "news", "mentions"] {
        let operation = &document["paths"][format!("/v1/{path}")]["get"];
        assert!(operation["parameters"].as_array().unwrap().len() >= 5, "{path}: {operation}");
    }
}

#[testkit::test(Market, medium)]
async fn day_is_not_complete_while_a_part_of_its_session_is_missing(db: PgPool) {
    let pipeline = morning(db).await;
    work(&pipeline).await;
    let (_, page) = get(&pipeline, "/day/us8/2018-04-04/AAPL").await;
    assert!(page.contains("Incomplete: 346 minutes with gaps"), "{page}");
}

#[testkit::test(Market)]
async fn move_of_the_market_is_open_until_explained_and_then_on_the_page_of_each_symbol(db: PgPool) {
    let pipeline = Pipeline::shipped(db);
    for (minute, close) in [(0, "100"), (1, "96"), (2, "96")] {
        pipeline.collect(minute, &["AAPL", "AMD", "INTC", "TSLA"].map(|symbol| (symbol, close))).await;
    }
    pipeline.deliver_all("price").await;
    pipeline.publish("evening", "Apple cuts guidance", at(-1_000)).await;
    assert_eq!(json(&pipeline, &format!("/v1/triggers?{SPAN}")).await["open_jobs"], 2);

    work(&pipeline).await;

    let (_, page) = get(&pipeline, "/day/us8/2018-04-04/AMD").await;
    assert!(page.contains("The market fell 4 % within a minute"), "{page}");
}

#[testkit::test(Market)]
async fn own_move_of_a_symbol_comes_before_that_of_the_market_in_the_same_minute(db: PgPool) {
    let pipeline = Pipeline::shipped(db);
    let gap =
        [(-1_052, "100", "100"), (-1_051, "100", "100"), (0, "98", "72"), (1, "98", "72"), (2, "98", "72")];
    for (minute, others, own) in gap {
        pipeline.collect(minute, &[("AAPL", others), ("AMD", own), ("INTC", others), ("TSLA", others)]).await;
    }
    work(&pipeline).await;

    let (_, page) = get(&pipeline, "/day/us8/2018-04-04/AMD").await;

    let minutes = sqlx::query_scalar::<_, i64>("select count(distinct window_start) from price_trigger");
    assert_eq!(minutes.fetch_one(&pipeline.db).await.unwrap(), 1, "{page}");
    let cards = page.split_once("<h2>Sharp moves</h2>").unwrap().1;
    assert!(
        ["AMD fell 28 %", "The market fell"].map(|words| cards.find(words).expect(cards)).is_sorted(),
        "{cards}"
    );
}

mod long {
    use super::*;

    #[testkit::test(Market)]
    async fn no_response_passes_the_limit_of_lambda_and_the_cursor_leads_to_the_rest(db: PgPool) {
        let pipeline = morning(db).await;
        work(&pipeline).await;
        // Quotation marks grow most, in JSON and in HTML.
        let copies = r#"
            create temporary table moves as select price_trigger.*, n from price_trigger, generate_series(1, 7) as n;
            create temporary table texts as select explanation.*, n from explanation, generate_series(1, 7) as n;
            update moves set window_start = window_start + n * interval '1 minute';
            update texts set window_start = window_start + n * interval '1 minute', body = repeat('"', 300000);
            alter table moves drop n;
            alter table texts drop n;
            insert into price_trigger table moves;
            insert into explanation table texts"#;
        sqlx::raw_sql(copies).execute(&pipeline.db).await.unwrap();
        let fits = |body: &str| Value::from(body).to_string().len() < 6_000_000;

        let (mut found, mut next) = (0, Some(String::new()));
        while let Some(cursor) = next {
            let (_, body) = get(&pipeline, &format!("/v1/triggers?{SPAN}{cursor}")).await;
            assert!(fits(&body));
            let page: Value = serde_json::from_str(&body).unwrap();
            found += page["data"].as_array().unwrap().len();
            next = page["next"].as_str().map(|cursor| format!("&cursor={cursor}"));
        }
        assert_eq!(found, 8);
        let (_, page) = get(&pipeline, "/day/us8/2018-04-04/AAPL").await;
        assert!(fits(&page) && page.contains("too long for one page"));
    }

    #[testkit::test(Market)]
    async fn overview_of_8000_moving_symbols_is_small_and_the_search_finds_the_others(db: PgPool) {
        let mut pipeline = morning(db).await;
        work(&pipeline).await;
        assert!(!get(&pipeline, "/").await.1.contains("More symbols moved"));
        let listed = |number| Instrument {
            symbol: format!("Z/{number}"),
            names: vec![format!("Zinc {number}")],
            is_listed: true,
        };
        pipeline.config.datasets[0].instruments.extend((1_000..9_000).map(listed));
        let copies = "insert into price_trigger
                      select copy.* from price_trigger as one, generate_series(1000, 8999) as n,
                             jsonb_populate_record(one, jsonb_build_object('symbol', 'Z/' || n, 'move', n / -1e6)) as copy";
        sqlx::query(copies).execute(&pipeline.db).await.unwrap();

        let (_, page) = get(&pipeline, "/").await;
        let cards: Vec<_> = page.split("<article").skip(1).collect();
        assert!(cards[0].contains("Apple cuts guidance") && cards[1].contains("Zinc 8999"), "{page}");
        assert!(cards.len() == 12 && page.len() < 40_000, "{}", page.len());
        assert!(page.contains("More symbols moved"), "{page}");

        let search = |text| format!("/search?dataset=us8&date=2018-04-04&symbol={text}");
        for (text, end) in [("amd", "/AMD"), ("+tesl", "/TSLA"), ("z-1234", "/Z%2F1234"), ("", "")] {
            let (_, headers, _) =
                request(&pipeline, Request::get(search(text)).body(Body::empty()).unwrap()).await;
            assert_eq!(headers[header::LOCATION], format!("/day/us8/2018-04-04{end}"));
        }
        let (_, page) = get(&pipeline, &search("zinc")).await;
        assert!(page.contains("8,000 symbols match") && page.matches("Z%2F").count() == 50, "{page}");
    }
}

#[testkit::test(Market)]
async fn bad_tick_leaves_the_scale_of_the_chart_to_the_other_prices(db: PgPool) {
    let pipeline = Pipeline::new(db);
    for (minute, close) in (0..).zip(["100", "10", "101", "102"]) {
        pipeline.collect(minute, &[("AAPL", close)]).await;
    }
    let (_, page) = get(&pipeline, "/day/us8/2018-04-04/AAPL").await;
    assert!(page.contains(">100.5</text>") && page.matches("off scale").count() == 1, "{page}");
}

#[testkit::test(Market)]
async fn pages_lead_with_the_change_since_the_previous_close(db: PgPool) {
    let pipeline = Pipeline::shipped(db);
    for (minute, close) in
        [(-1_052, "100"), (-1_051, "100"), (0, "80.00000762939453"), (1, "80"), (2, "72.0999984741211")]
    {
        pipeline.collect(minute, &[("AAPL", close), ("AMD", "10")]).await;
    }
    pipeline.settle().await;

    let (_, page) = get(&pipeline, "/day/us8/2018-04-04/AAPL").await;
    let first = page.split("<dt>").nth(1).unwrap();
    assert!(first.starts_with("Since the previous close") && first.contains("-27.90 %"), "{first}");
    assert!(page.contains(">100</text>") && page.contains("<dd>72.10</dd>"), "the scale has the gap: {page}");
    assert!(!page.contains("80.0000") && !page.contains("72.0999"), "{page}");
    assert!(page.contains("80.00 at 09:30"), "an explanation writes prices as the page does: {page}");
    assert!(page.contains("1 symbol compared, too few for a median."), "{page}");

    let (_, page) = get(&pipeline, "/").await;
    let (card, list) = (page.split("<h3>").nth(1).unwrap(), page.split("<tbody>").nth(1).unwrap());
    assert!(card.split("</h3>").next().unwrap().contains("-27.90 %") && card.contains("-20.00 %"), "{card}");
    assert!(!card.contains("median"), "one other symbol is no market: {card}");
    assert!(list.find("+0.00 %").unwrap() < list.find("-27.90 %").unwrap(), "{list}");
}

#[testkit::test(Market, medium)]
async fn share_that_was_halted_hours_ago_keeps_its_quote(db: PgPool) {
    let pipeline = Pipeline::shipped(db);
    for (minute, close) in [(-1_051, "100"), (0, "99")] {
        pipeline.collect(minute, &[("AAPL", close), ("AMD", "10")]).await;
    }
    for minute in 1..=120 {
        pipeline.collect(minute, &[("AMD", "10")]).await;
    }

    let (_, page) = get(&pipeline, "/").await;
    let list = page.split("<tbody>").nth(1).unwrap();
    assert!(list.contains("-1.00 %"), "{list}");
}

#[testkit::test(Market, medium)]
async fn triggers_are_open_until_the_news_of_their_session_are_read(db: PgPool) {
    let pipeline = morning(db).await;
    work(&pipeline).await;
    for (minute, complete) in [(400, true), (380, false)] {
        pipeline.publish(&minute.to_string(), "Apple falls after a weak forecast", at(minute)).await;
        assert_eq!(json(&pipeline, &format!("/v1/triggers?{SPAN}")).await["complete"], complete, "{minute}");
    }
}

#[testkit::test(Market, medium)]
async fn headline_after_the_close_is_on_the_newest_day_until_the_next_has_a_page(db: PgPool) {
    let pipeline = morning(db).await;
    pipeline.publish("2", "Apple sues a supplier in the evening", at(600)).await;
    work(&pipeline).await;
    let mentions = async |address| get(&pipeline, address).await.1.matches("in the evening").count();

    assert_eq!(mentions("/day/us8/2018-04-04/AAPL").await, 1, "in the list, but not on the chart");

    pipeline.collect(1_440, &[("AAPL", "98")]).await;
    assert_eq!(mentions("/day/us8/2018-04-04/AAPL").await, 0);
    assert!(mentions("/day/us8/2018-04-05/AAPL").await > 0);
}

#[testkit::test(Market, medium)]
async fn day_with_open_jobs_is_not_called_quiet(db: PgPool) {
    let pipeline = morning(db).await;
    for address in ["/", "/day/us8/2018-04-04/AMD"] {
        assert!(get(&pipeline, address).await.1.contains("No sharp move was found yet."), "{address}");
    }
    work(&pipeline).await;
    assert!(get(&pipeline, "/day/us8/2018-04-04/AMD").await.1.contains("No sharp move was found."));
}

#[testkit::test(Market)]
async fn pages_say_which_symbols_lack_prices_or_a_name(db: PgPool) {
    let mut pipeline = morning(db).await;
    let instruments = &mut pipeline.config.datasets[0].instruments;
    instruments.iter_mut().find(|one| one.symbol == "AMD").unwrap().names.clear();

    let (_, page) = get(&pipeline, "/").await;
    let counts = ["no name", "no prices", "2 of 8 symbols"].map(|text| page.matches(text).count());
    assert_eq!(counts, [1, 6, 1], "{page}");
    for (symbol, is_nameless) in [("AMD", true), ("AAPL", false)] {
        let (_, page) = get(&pipeline, &format!("/day/us8/2018-04-04/{symbol}")).await;
        assert_eq!(page.contains("only news with the ticker"), is_nameless, "{symbol}");
    }
}
