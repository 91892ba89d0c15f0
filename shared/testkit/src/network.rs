//! A network in front of PostgreSQL that goes down, forgets its connections in silence, loses a response, or is a
//! full pooler. It passes TLS on, and counts round trips.

mod statements;
mod sweep;
mod trips;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use sqlx::postgres::PgConnectOptions;
use tokio::io::{self, AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use statements::Statements;
pub use sweep::silence_each_round_trip;
use trips::Trips;

/// `ReadyForQuery`, which ends a response, without its last byte: the state of the transaction.
const READY: &[u8] = b"Z\0\0\0\x05";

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
    link: Arc<Link>,
}

impl Network {
    pub async fn before(server: &PgConnectOptions) -> Self {
        Self::serve(TcpListener::bind("127.0.0.1:0").await.unwrap(), server)
    }

    /// Not `async`, so that the tasks are compiled here and not again in each test binary.
    fn serve(listener: TcpListener, server: &PgConnectOptions) -> Self {
        let options = server.clone().port(listener.local_addr().unwrap().port());
        let upstream = (server.get_host().to_owned(), server.get_port());
        let (events, link) = (watch::Sender::new(Event::Up), Arc::new(Link { upstream, ..Link::default() }));
        let network = Self { options, events: events.clone(), link: Arc::clone(&link) };
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let events = events.subscribe();
                if *events.borrow() != Event::Down {
                    tokio::spawn(Arc::clone(&link).carry(client, events));
                }
            }
        });
        network
    }

    /// How often clients have sent something since the last call.
    pub fn round_trips(&self) -> usize {
        self.link.trips.swap(0, Ordering::Relaxed)
    }

    /// Begins to count the statements that contain `text`. Not under TLS.
    pub fn count(&self, text: &str) {
        *self.link.counted.lock().unwrap() = Some((text.to_owned(), 0));
    }

    pub fn counted(&self) -> usize {
        self.link.counted.lock().unwrap().as_ref().map_or(0, |(_, count)| *count)
    }

    /// Closes all connections, and each new one.
    pub fn go_down(&self) {
        self.events.send_replace(Event::Down);
    }

    pub fn come_up(&self) {
        self.events.send_if_modified(|event| std::mem::replace(event, Event::Up) == Event::Down);
    }

    /// The open connections stay open, and no byte passes them any more. New ones work.
    pub fn swallow(&self) {
        self.events.send_replace(Event::Silence);
    }

    /// The names of the round trips so far, such as `leases::renew` or `ping after leases::renew`. Not under TLS.
    pub fn trip_names(&self) -> BTreeSet<String> {
        self.link.trip_names.lock().unwrap().clone()
    }

    /// Swallows the one connection that makes the next round trip of this name, before the server gets the request.
    pub fn swallow_at(&self, trip_name: &str) {
        *self.link.to_swallow.lock().unwrap() = Some(trip_name.to_owned());
    }

    /// Whether the round trip of [`Self::swallow_at`] has come.
    pub fn has_swallowed(&self) -> bool {
        self.link.to_swallow.lock().unwrap().is_none()
    }

    /// How many swallowed connections their clients have not closed.
    pub fn silent_connections(&self) -> usize {
        self.link.silent.load(Ordering::Relaxed)
    }

    /// The server executes the next statement that contains `text`, which may be a COMMIT. In place of the response, its
    /// connection is closed. Not under TLS.
    pub fn lose_response(&self, text: &str) {
        *self.link.to_lose.lock().unwrap() = Some(text.to_owned());
    }

    /// Refuses the next `clients` with this SQLSTATE, as a pooler does.
    pub fn turn_away(&self, clients: usize, code: &'static str) {
        *self.link.refusals.lock().unwrap() = vec![code; clients];
    }

    /// How many responses were lost since the last call.
    pub fn lost_responses(&self) -> usize {
        self.link.lost.swap(0, Ordering::Relaxed)
    }
}

/// What all connections share.
#[derive(Default)]
struct Link {
    upstream: (String, u16),
    to_lose: Mutex<Option<String>>,
    counted: Mutex<Option<(String, usize)>>,
    to_swallow: Mutex<Option<String>>,
    trip_names: Mutex<BTreeSet<String>>,
    silent: AtomicUsize,
    refusals: Mutex<Vec<&'static str>>,
    lost: AtomicUsize,
    trips: AtomicUsize,
}

impl Link {
    async fn carry(
        self: Arc<Self>,
        mut client: TcpStream,
        mut events: watch::Receiver<Event>,
    ) -> io::Result<()> {
        let refusal = self.refusals.lock().unwrap().pop();
        if let Some(code) = refusal {
            return refuse(client, code).await;
        }
        let mut server = TcpStream::connect(&self.upstream).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
        let is_losing = AtomicBool::new(false);
        let event = tokio::select! {
            biased;
            _ = events.changed() => {
                let event = *events.borrow();
                self.silent.fetch_add(usize::from(event == Event::Silence), Ordering::Relaxed);
                event
            }
            ended = self.requests(from_client, to_server, &is_losing) => ended?,
            ended = self.responses(from_server, to_client, &is_losing) => return ended,
        };
        drop(server);
        if event == Event::Silence {
            // Reading on acknowledges the client's bytes, as a proxy does, so that TCP never gives up.
            drop(io::copy(&mut client, &mut io::sink()).await);
            self.silent.fetch_sub(1, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Passes requests on, and returns what has ended the connection.
    async fn requests(
        &self,
        mut from: ReadHalf<'_>,
        mut to: WriteHalf<'_>,
        is_losing: &AtomicBool,
    ) -> io::Result<Event> {
        let (mut buffer, mut statements, mut trips) =
            (vec![0; 1 << 16], Statements::default(), Trips::default());
        while let length @ 1.. = from.read(&mut buffer).await? {
            self.trips.fetch_add(1, Ordering::Relaxed);
            let executed = statements.read(&buffer[..length]);
            if let Some(name) = trips.name(&buffer[..length], &executed) {
                let mut to_swallow = self.to_swallow.lock().unwrap();
                if to_swallow.take_if(|chosen| *chosen == name).is_some() {
                    self.silent.fetch_add(1, Ordering::Relaxed);
                    return Ok(Event::Silence);
                }
                self.trip_names.lock().unwrap().insert(name);
            }
            for statement in executed {
                if let Some((text, count)) = &mut *self.counted.lock().unwrap() {
                    *count += usize::from(statement.contains(text.as_str()));
                }
                let chosen = self.to_lose.lock().unwrap().take_if(|text| statement.contains(text.as_str()));
                is_losing.fetch_or(chosen.is_some(), Ordering::Relaxed);
            }
            to.write_all(&buffer[..length]).await?;
        }
        Ok(Event::Down)
    }

    async fn responses(
        &self,
        mut from: ReadHalf<'_>,
        mut to: WriteHalf<'_>,
        is_losing: &AtomicBool,
    ) -> io::Result<()> {
        let mut buffer = vec![0; 1 << 16];
        while let length @ 1.. = from.read(&mut buffer).await? {
            if !is_losing.load(Ordering::Relaxed) {
                to.write_all(&buffer[..length]).await?;
            } else if buffer[..length - 1].ends_with(READY) {
                self.lost.fetch_add(1, Ordering::Relaxed);
                break;
            }
        }
        Ok(())
    }
}

async fn refuse(mut client: TcpStream, code: &str) -> io::Result<()> {
    const TLS_REQUEST_LENGTH: usize = 8;
    while client.read(&mut [0; 1024]).await? == TLS_REQUEST_LENGTH {
        client.write_all(b"N").await?;
    }
    let fields = format!("SFATAL\0C{code}\0Mno room\0\0");
    let length = u32::try_from(fields.len() + 4).unwrap().to_be_bytes();
    client.write_all(&[b"E", &length[..], fields.as_bytes()].concat()).await
}
