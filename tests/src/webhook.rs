//! The webhook of a world's market, which notes the notices that arrive.

use std::collections::HashSet;
use std::fs;

use axum::Router;
use axum::http::{HeaderMap, HeaderValue};
use testkit::http::Server;
use tokio::sync::watch;

use crate::Result;
use crate::world::World;

pub struct Webhook {
    _server: Server,
    idempotency_keys: watch::Receiver<HashSet<HeaderValue>>,
}

impl Webhook {
    /// Adds it to the configuration of the market, which must be open.
    pub async fn start(world: &World) -> Result<Self> {
        let (keys, idempotency_keys) = watch::channel(HashSet::new());
        let note = async move |mut headers: HeaderMap| {
            keys.send_modify(|keys| keys.extend(headers.remove("idempotency-key")));
        };
        let server = Server::start(Router::new().fallback(note)).await;
        fs::write(world.webhook(), server.url())?;
        let configuration = fs::read_to_string(world.configuration())?;
        fs::write(world.configuration(), configuration + "[notifications]\nwebhook = 'env:WEBHOOK'\n")?;
        Ok(Self { _server: server, idempotency_keys })
    }

    /// Each move must have had one notice, since its news is there before its explanation.
    pub async fn broken(&self, world: &World) -> Result<Option<String>> {
        let moves = world.count("select count(*) from price_trigger").await?;
        let notices = i64::try_from(self.idempotency_keys.borrow().len())?;
        Ok((notices != moves).then(|| format!("{notices} notices have arrived for {moves} moves")))
    }
}
