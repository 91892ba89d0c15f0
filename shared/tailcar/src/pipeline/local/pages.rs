//! Serves the web console of a local run. It listens only on the loopback address, and asks for no login.

use std::io;
use std::net::Ipv4Addr;

use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use sqlx::PgPool;
use tokio::net::TcpListener;

use crate::api;
use crate::process::Failed;

/// The default port of the web console in development. Port 4780 is left free for `tailcar open`, which shows the console of a
/// deployed pipeline there, and to which that pipeline's alarms link.
const DEFAULT_PORT: u16 = 4781;

/// Binds the port, and returns the future that runs the server. If no `port` is given and the default is in use, any free port is
/// taken.
pub(super) async fn listen(
    port: Option<u16>,
    db: PgPool,
) -> Result<impl Future<Output = io::Result<()>>, Failed> {
    let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    let listener = match (bind(port.unwrap_or(DEFAULT_PORT)).await, port) {
        (Ok(listener), _) => listener,
        (Err(_), None) => bind(0).await?,
        (Err(error), Some(port)) => {
            return Err(format!("cannot listen on TAILCAR_PORT {port}: {error}").into());
        }
    };
    tracing::info!("running locally; the pages are at http://{}/pipeline", listener.local_addr()?);
    Ok(axum::serve(listener, api::direct(db).layer(from_fn(refuse_other_sites))).into_future())
}

async fn refuse_other_sites(request: Request, next: Next) -> Response {
    if is_from_here(request.headers()) {
        next.run(request).await
    } else {
        (StatusCode::FORBIDDEN, "Open these pages at 127.0.0.1 or localhost.").into_response()
    }
}

/// Whether the request names this machine as its host, and does not come from another site's page.
///
/// Listening on loopback is not enough: any site that is open in the developer's browser can post to that address, or read from
/// it by pointing its own domain name there (DNS rebinding).
fn is_from_here(headers: &HeaderMap) -> bool {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    matches!(host.split(':').next(), Some("127.0.0.1" | "localhost"))
        && headers.get(header::ORIGIN).is_none_or(|origin| *origin == format!("http://{host}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_sites_can_neither_read_nor_post() {
        for (host, origin, allowed) in [
            ("127.0.0.1:4781", None, true),
            ("localhost:4781", Some("http://localhost:4781"), true),
            ("localhost:4781", Some("http://localhost:3000"), false),
            ("localhost:4781", Some("null"), false),
            ("localhost.example.com:4781", None, false),
        ] {
            let headers = [(header::HOST, Some(host)), (header::ORIGIN, origin)];
            let headers = headers.into_iter().filter_map(|(name, text)| Some((name, text?.parse().unwrap())));
            assert_eq!(is_from_here(&headers.collect()), allowed, "{host} {origin:?}");
        }
    }
}
