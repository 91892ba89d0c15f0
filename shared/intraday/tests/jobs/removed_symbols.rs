//! A symbol that has left the configuration keeps its moves, their causes and its pages.

use axum::body::Body;
use axum::http::{Request, header};
use sqlx::PgPool;

use crate::pages::{SPAN, get, json, request};
use crate::pipeline::{Pipeline, at};

#[testkit::test(Market)]
async fn move_of_a_symbol_that_has_left_the_list_is_marked(db: PgPool) {
    let mut pipeline = Pipeline::new(db);
    pipeline.collect(0, &[("AAPL", "100")]).await;
    pipeline.collect(30, &[("AAPL", "102")]).await;
    pipeline.settle().await;
    assert!(!get(&pipeline, "/").await.1.contains("Not on the list"));

    pipeline.config.datasets[0].instruments.retain(|instrument| instrument.symbol != "AAPL");

    assert!(get(&pipeline, "/").await.1.contains("Not on the list"));
    let (_, own) = get(&pipeline, "/day/us8/2018-04-04/AAPL").await;
    assert!(own.contains("Not on the list") && !own.contains("name is known"), "{own}");
    assert!(!get(&pipeline, "/day/us8/2018-04-04/AMD").await.1.contains("Not on the list"));
    let search = Request::get("/search?dataset=us8&date=2018-04-04&symbol=aapl").body(Body::empty()).unwrap();
    assert_eq!(request(&pipeline, search).await.1[header::LOCATION], "/day/us8/2018-04-04/AAPL");
}

#[testkit::test(Market)]
async fn symbol_that_has_left_the_list_keeps_its_cause_when_it_is_explained_again(db: PgPool) {
    let mut pipeline = Pipeline::new(db);
    pipeline.publish("1", "Apple soars on a harbour contract", at(29)).await;
    pipeline.collect(0, &[("AAPL", "100")]).await;
    pipeline.collect(30, &[("AAPL", "102")]).await;
    pipeline.settle().await;

    pipeline.config.datasets[0].instruments.retain(|instrument| instrument.symbol != "AAPL");
    pipeline.collect(30, &[("AAPL", "103")]).await;
    pipeline.settle().await;

    let trigger = &json(&pipeline, &format!("/v1/triggers?{SPAN}")).await["data"][0];
    assert!(trigger["explanation"].as_str().unwrap().contains("rose 3 %"), "{trigger}");
    assert_eq!(trigger["verdict"], "NEWS");
}

#[testkit::test(Market)]
async fn chart_draws_the_listed_symbols_before_those_that_have_left(db: PgPool) {
    let mut pipeline = Pipeline::new(db);
    let left = ["AAPL", "AMZN", "INTC", "MSFT", "NVDA"];
    for (minute, close) in [(0, "100"), (30, "105")] {
        pipeline.collect(minute, &[&left.map(|symbol| (symbol, close))[..], &[("AMD", "10")]].concat()).await;
    }
    pipeline.settle().await;

    pipeline.config.datasets[0].instruments.retain(|instrument| !left.contains(&&*instrument.symbol));

    let (_, page) = get(&pipeline, "/").await;
    let chart = page.split_once("<figure").unwrap().1.split_once("</figure>").unwrap().0;
    assert!(chart.contains("AMD"), "{chart}");
}
