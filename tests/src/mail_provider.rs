//! A mail provider that can be down, and that notes what it sends and how many calls it gets at once.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use testkit::http::Server;
use tokio::sync::watch;

/// Calls are held until a whole batch of them has arrived, so that a slow machine counts as many at once.
const BATCH_SIZE: usize = 10;
const HOLD_MAX: Duration = Duration::from_secs(1);

pub struct MailProvider {
    server: Server,
    pub books: Arc<watch::Sender<Books>>,
}

#[derive(Default)]
pub struct Books {
    pub is_down: bool,
    pub refused: usize,
    /// The bodies of the accepted calls.
    pub sent: Vec<String>,
    /// The sizes of the groups in which those were answered.
    pub at_once: Vec<usize>,
    held: usize,
}

impl MailProvider {
    pub async fn start() -> Self {
        let books = Arc::new(watch::Sender::default());
        let routes = Router::new().fallback(answer).with_state(Arc::clone(&books));
        Self { server: Server::start(routes).await, books }
    }

    pub fn url(&self) -> String {
        self.server.url()
    }

    /// The median number of calls at once since this was last asked.
    pub fn calls_at_once(&self) -> usize {
        let mut sizes = Vec::new();
        self.books.send_modify(|books| sizes = std::mem::take(&mut books.at_once));
        sizes.sort_unstable();
        sizes.get(sizes.len() / 2).copied().unwrap_or(0)
    }
}

async fn answer(State(books): State<Arc<watch::Sender<Books>>>, body: String) -> StatusCode {
    if books.borrow().is_down {
        books.send_modify(|books| books.refused += 1);
        return StatusCode::SERVICE_UNAVAILABLE;
    }
    let (mut changes, mut group) = (books.subscribe(), 0);
    books.send_modify(|books| {
        books.sent.push(body);
        (books.held, group) = (books.held + 1, books.at_once.len());
    });
    let is_released = changes.wait_for(|books| books.held >= BATCH_SIZE || books.at_once.len() > group);
    drop(tokio::time::timeout(HOLD_MAX, is_released).await);
    books.send_modify(|books| {
        if books.at_once.len() == group {
            books.at_once.push(std::mem::take(&mut books.held));
        }
    });
    StatusCode::OK
}
