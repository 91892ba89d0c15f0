//! An HTTP server for the stand-ins of services.

use std::net::SocketAddr;

use axum::Router;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// Listens on a free loopback port until it is dropped. A handler is cancelled when its client dies.
pub struct Server {
    pub address: SocketAddr,
    task: JoinHandle<std::io::Result<()>>,
}

impl Server {
    pub async fn start(routes: Router) -> Self {
        Self::serve(TcpListener::bind("127.0.0.1:0").await.unwrap(), routes)
    }

    /// Not `async`, so that axum's server is compiled here and not again in each test binary.
    fn serve(listener: TcpListener, routes: Router) -> Self {
        let address = listener.local_addr().unwrap();
        Self { address, task: tokio::spawn(axum::serve(listener, routes).into_future()) }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}
