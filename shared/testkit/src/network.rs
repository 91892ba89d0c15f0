//! A network in front of PostgreSQL that goes down, or forgets its connections in silence. It passes TLS on, and counts
//! round trips.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use sqlx::postgres::PgConnectOptions;
use tokio::io::{self, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Event {
    Up,
    Down,
    Silence,
}

/// Runs until the test ends.
#[derive(Clone)]
pub struct Network {
    /// They lead through it.
    pub options: PgConnectOptions,
    events: watch::Sender<Event>,
    trips: Arc<AtomicUsize>,
}

impl Network {
    pub async fn before(server: &PgConnectOptions) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let options = server.clone().port(listener.local_addr().unwrap().port());
        let (events, upstream) =
            (watch::Sender::new(Event::Up), (server.get_host().to_owned(), server.get_port()));
        let trips = Arc::default();
        let network = Self { options, events: events.clone(), trips: Arc::clone(&trips) };
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                if *events.borrow() != Event::Down {
                    tokio::spawn(carry(client, upstream.clone(), events.subscribe(), Arc::clone(&trips)));
                }
            }
        });
        network
    }

    /// How often clients have sent something since the last call.
    pub fn round_trips(&self) -> usize {
        self.trips.swap(0, Ordering::Relaxed)
    }

    /// Closes all connections, and each new one.
    pub fn go_down(&self) {
        self.events.send_replace(Event::Down);
    }

    pub fn come_up(&self) {
        self.events.send_replace(Event::Up);
    }

    /// The open connections stay open, and no byte passes them any more. New ones work.
    pub fn swallow(&self) {
        self.events.send_replace(Event::Silence);
    }
}

async fn carry(
    mut client: TcpStream,
    upstream: (String, u16),
    mut events: watch::Receiver<Event>,
    trips: Arc<AtomicUsize>,
) {
    let mut server = TcpStream::connect(upstream).await.unwrap();
    let ((mut asks, mut to_client), (mut answers, mut to_server)) = (client.split(), server.split());
    let up = async {
        let mut buffer = vec![0; 1 << 16];
        while let length @ 1.. = asks.read(&mut buffer).await? {
            trips.fetch_add(1, Ordering::Relaxed);
            to_server.write_all(&buffer[..length]).await?;
        }
        io::Result::Ok(())
    };
    let event = tokio::select! {
        biased;
        _ = events.changed() => *events.borrow(),
        _ = up => return,
        _ = io::copy(&mut answers, &mut to_client) => return,
    };
    drop(server);
    if event == Event::Silence {
        std::future::pending::<()>().await;
    }
}
