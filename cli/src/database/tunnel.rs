//! A proxy inside the command that does TLS on sqlx's behalf. It is used where sqlx would trust more or fewer servers than
//! libpq, since sqlx cannot be given a custom certificate verifier.
//!
//! ```text
//! sqlx ── plain, on loopback, with a key ──▶ tunnel ── TLS ──▶ server
//! ```
//!
//! The key is a random value that sqlx must send as a startup option. Without that check, other users of this machine could
//! connect through the tunnel and log in with the client's certificate. The tunnel has a thread of its own, so that code
//! which blocks the command's other threads cannot delay the renewal of a lease.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use tokio::io::{
    AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, copy_bidirectional,
};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use uuid::Uuid;

use super::tls::Tls;

/// The SQLSTATE for a server that cannot be reached. This TLS proxy reports its own failures to sqlx in PostgreSQL's error
/// format, with codes that it has made up in class 08, "connection exception".
const UNREACHABLE: &str = "08T00";
/// The SQLSTATE for a certificate or a setting that a person has to correct.
const MISCONFIGURED: &str = "08T01";
/// The name of the startup option in which sqlx sends a random key. The key keeps other users of this machine from connecting
/// through this proxy.
const KEY_OPTION: &str = "tailcar.tunnel";
/// PostgreSQL's `SSLRequest`: its length, and the number 80877103.
const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
/// The largest startup message that the tunnel reads. PostgreSQL has the same limit.
const STARTUP_BYTES_MAX: u32 = 10_000;
/// How long this proxy waits for a client's startup message, and then for the server's first response. Callers time out sooner,
/// so this limit only frees the connections that they have abandoned.
const OPEN_TIME: Duration = Duration::from_secs(30);
/// The pause after a failed `accept`. That call keeps failing while the process has no file descriptor left, so the loop
/// would otherwise spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

pub(super) fn is_from_tunnel(error: &sqlx::Error) -> bool {
    has_code(error, UNREACHABLE) || is_misconfigured(error)
}

pub(super) fn is_misconfigured(error: &sqlx::Error) -> bool {
    has_code(error, MISCONFIGURED)
}

fn has_code(error: &sqlx::Error, code: &str) -> bool {
    error.as_database_error().is_some_and(|error| error.code().as_deref() == Some(code))
}

pub(super) struct Server {
    /// The name that the certificate must have.
    pub host: String,
    /// Where to connect, which is `host` unless libpq's `hostaddr` is given.
    pub address: String,
    pub port: u16,
    pub tls: Tls,
}

pub(super) struct Tunnel {
    address: SocketAddr,
    key: String,
    server: watch::Sender<Arc<Server>>,
}

impl Tunnel {
    /// Starts a proxy on a free loopback port, which forwards plain connections to `server` over TLS. It lasts as long as the
    /// process.
    pub fn open(server: Arc<Server>) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let (address, key) = (listener.local_addr()?, Uuid::new_v4().simple().to_string());
        let listener = {
            let _within = runtime.enter();
            TcpListener::from_std(listener)?
        };
        let (server, current) = watch::channel(server);
        let serving = serve(listener, format!("-c {KEY_OPTION}={key}"), current);
        std::thread::Builder::new()
            .name("tailcar-tls".to_owned())
            .spawn(move || runtime.block_on(serving))?;
        Ok(Self { address, key, server })
    }

    /// Makes the tunnel forward new connections to `server`. Returns `login` with the tunnel's address and key.
    pub fn lead_to(&self, server: Arc<Server>, login: PgConnectOptions) -> PgConnectOptions {
        self.server.send_replace(server);
        let login = login.hostaddr(self.address.ip()).port(self.address.port());
        login.ssl_mode(PgSslMode::Disable).options([(KEY_OPTION, &self.key)])
    }
}

async fn serve(listener: TcpListener, key: String, server: watch::Receiver<Arc<Server>>) {
    loop {
        match listener.accept().await {
            Ok((client, _)) => drop(tokio::spawn(carry(client, key.clone(), Arc::clone(&server.borrow())))),
            Err(_) => sleep(ACCEPT_PAUSE).await,
        }
    }
}

async fn carry(mut client: TcpStream, key: String, server: Arc<Server>) -> io::Result<()> {
    client.set_nodelay(true)?;
    let startup = timeout(OPEN_TIME, read_startup(&mut client, &key)).await??;
    match timeout(OPEN_TIME, server.start(&startup)).await? {
        Ok(mut server) => copy_bidirectional(&mut client, &mut server).await.map(drop),
        Err(Failure { code, text }) => {
            let text = if code == MISCONFIGURED { server.tls.with_reason(text) } else { text };
            let fields = format!("SFATAL\0VFATAL\0C{code}\0M{text}\0\0");
            client.write_all(&[b"E", &*with_length(fields.as_bytes())?].concat()).await
        }
    }
}

/// Reads the client's PostgreSQL startup message, and returns it without `key`, the random option by which the client proves
/// that it is part of this process. Fails if the message lacks the key.
async fn read_startup(client: &mut TcpStream, key: &str) -> io::Result<Vec<u8>> {
    let length = client.read_u32().await?.clamp(8, STARTUP_BYTES_MAX);
    let (version, mut pairs) = (client.read_u32().await?, vec![0; length as usize - 8]);
    client.read_exact(&mut pairs).await?;
    let pairs = without_key(str::from_utf8(&pairs).map_err(io::Error::other)?, key);
    with_length(&[&version.to_be_bytes(), pairs.ok_or(io::ErrorKind::PermissionDenied)?.as_bytes()].concat())
}

/// Removes `key` from the startup parameters in `pairs`, or returns `None` if it is not there. If `options` held only the
/// key, that parameter is left out, since a pooler may refuse it even when it is empty.
fn without_key(pairs: &str, key: &str) -> Option<String> {
    let rest = pairs.replacen(&format!("\0options\0{key}\0"), "\0", 1).replacen(key, "", 1);
    (rest != pairs).then_some(rest)
}

fn with_length(body: &[u8]) -> io::Result<Vec<u8>> {
    let length = u32::try_from(body.len() + 4).map_err(io::Error::other)?;
    Ok([&length.to_be_bytes(), body].concat())
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

struct Failure {
    code: &'static str,
    text: String,
}

fn misconfigured(text: String) -> Failure {
    Failure { code: MISCONFIGURED, text }
}

impl Server {
    /// Connects, sends the startup message, and waits for the server's first response. With TLS 1.3, only that response
    /// shows whether the server accepts the client's certificate.
    async fn start(&self, startup: &[u8]) -> Result<impl Stream + use<>, Failure> {
        let mut stream = BufReader::new(self.connect().await?);
        let exchange = async {
            stream.write_all(startup).await?;
            stream.flush().await?;
            stream.fill_buf().await.map(drop)
        };
        exchange.await.map_err(|error| self.failure(&error))?;
        Ok(stream)
    }

    async fn connect(&self) -> Result<Box<dyn Stream>, Failure> {
        let (stream, answer) = self.ask_for_tls().await.map_err(|error| self.failure(&error))?;
        match answer {
            b'S' => {
                let config = self.tls.config().map_err(|error| misconfigured(error.to_string()))?;
                let name = ServerName::try_from(self.host.clone());
                let name =
                    name.map_err(|_| misconfigured(format!("{} is not a valid host name", self.host)))?;
                let encrypted = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
                Ok(Box::new(encrypted.map_err(|error| self.failure(&error))?))
            }
            b'N' if self.tls.is_required() => Err(misconfigured(self.tls.explain_absence())),
            b'N' => Ok(Box::new(stream)),
            _ => Err(self.failure(&io::Error::other("it did not respond to the TLS request"))),
        }
    }

    fn failure(&self, error: &io::Error) -> Failure {
        match error.get_ref().and_then(|cause| cause.downcast_ref()) {
            Some(cause) => misconfigured(self.tls.explain(cause)),
            None => Failure { code: UNREACHABLE, text: format!("cannot reach the server: {error}") },
        }
    }

    /// Connects, asks the server for TLS, and returns its response. Exactly one byte is read, so that no further plain text
    /// can be mistaken for data that came through TLS.
    async fn ask_for_tls(&self) -> io::Result<(TcpStream, u8)> {
        let mut stream = TcpStream::connect((&*self.address, self.port)).await?;
        stream.set_nodelay(true)?;
        stream.write_all(&TLS_REQUEST).await?;
        let answer = stream.read_u8().await?;
        Ok((stream, answer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_client_with_the_key_passes_and_the_server_never_sees_it() {
        let passed = |options: &str| without_key(&format!("user\0ada\0options\0{options}\0\0"), "-c key=1");

        assert_eq!(passed("-c key=1").unwrap(), "user\0ada\0\0");
        assert_eq!(passed("-c jit=off -c key=1").unwrap(), "user\0ada\0options\0-c jit=off \0\0");
        assert_eq!(passed("-c key=2"), None);
    }
}
