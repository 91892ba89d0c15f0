//! A network in front of PostgreSQL, which delays what clients send and counts what passes.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use sqlx::postgres::{PgConnectOptions, PgSslMode};

pub static STATEMENTS: AtomicU64 = AtomicU64::new(0);
pub static BYTES_FROM_SERVER: AtomicU64 = AtomicU64::new(0);

/// Returns options that lead through it. It has threads of its own, since Tokio's timers count whole milliseconds.
pub fn before(server: PgConnectOptions, delay: Duration) -> PgConnectOptions {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (port, upstream) =
        (listener.local_addr().unwrap().port(), (server.get_host().to_owned(), server.get_port()));
    thread::spawn(move || {
        for client in listener.incoming().map(Result::unwrap) {
            let server = TcpStream::connect(&upstream).unwrap();
            carry(&client, &server, move |sent| {
                STATEMENTS.fetch_add(statements(sent), Ordering::Relaxed);
                thread::sleep(delay);
            });
            carry(&server, &client, |answer| {
                BYTES_FROM_SERVER.fetch_add(answer.len() as u64, Ordering::Relaxed);
            });
        }
    });
    server.port(port).ssl_mode(PgSslMode::Disable)
}

fn carry(from: &TcpStream, to: &TcpStream, see: impl Fn(&[u8]) + Send + 'static) {
    let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
    thread::spawn(move || -> io::Result<()> {
        to.set_nodelay(true)?;
        let mut buffer = vec![0; 1 << 20];
        while let length @ 1.. = from.read(&mut buffer)? {
            see(&buffer[..length]);
            to.write_all(&buffer[..length])?;
        }
        to.shutdown(Shutdown::Write)
    });
}

/// Counts the messages Query and Execute. Each message has a letter and then its length.
fn statements(mut sent: &[u8]) -> u64 {
    let mut count = 0;
    while let Some((&[letter, ref length @ ..], _)) = sent.split_first_chunk::<5>() {
        count += u64::from(matches!(letter, b'Q' | b'E'));
        sent = sent.get(1 + u32::from_be_bytes(*length) as usize..).unwrap_or_default();
    }
    count
}
