//! Turns `DATABASE_URL` into connection options. After a failed connection it asks Django for a new URL, if the command was
//! started by `manage.py`. If the failure concerned TLS, later connections go through [a local TLS proxy](super::tunnel).

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use sqlx::postgres::{PgConnectOptions, PgSslMode};
use tailcar::database::login::{Source, is_refused};
use tailcar::database::pool;
use url::Url;

use super::parameters;
use super::remedy::is_of_tls;
use super::tls::{Tls, setting};
use super::tunnel::{Server, Tunnel};
use crate::Error;
use crate::python::Django;

pub struct UrlLogin {
    /// The server's address as the URL gave it at the start, for messages. The pool's options cannot serve for that, since they
    /// may point to the local TLS proxy instead.
    pub(super) address: PgConnectOptions,
    pub(super) django: Option<Django>,
    state: Mutex<State>,
}

struct State {
    url: String,
    /// The local proxy that does TLS in sqlx's place, once a connection has needed it. All later connections that may use TLS
    /// then go through it too.
    tunnel: Option<Tunnel>,
    login: PgConnectOptions,
}

impl UrlLogin {
    /// Returns `None` if `DATABASE_URL` is not set.
    pub fn from_environment() -> Result<Option<Self>, Error> {
        super::is_set("DATABASE_URL")
            .then(|| Self::new(std::env::var("DATABASE_URL").unwrap_or_default()))
            .transpose()
    }

    fn new(url: String) -> Result<Self, Error> {
        let address = pool::parse(&url).ok().filter(|_| url.starts_with("postgres"));
        let address = address.ok_or_else(|| {
            let in_general =
                format!("DATABASE_URL must be a PostgreSQL URL with a single host: {}", super::EXPORT_URL);
            parameters::remedy(&url).unwrap_or(in_general)
        })?;
        parameters::warn_of_ignored(&Url::parse(&url)?);
        let mut state = State { url, tunnel: None, login: address.clone() };
        state.route(None)?;
        Ok(Self { address, django: Django::of_manage_py(), state: Mutex::new(state) })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn after(&self, failure: &sqlx::Error) -> Result<Option<PgConnectOptions>, Error> {
        let url = match &self.django {
            Some(django) => django.url().await?,
            None => self.state().url.clone(),
        };
        let mut state = self.state();
        let (old_url, had_tunnel) = (std::mem::replace(&mut state.url, url), state.tunnel.is_some());
        state.route(Some(failure))?;
        Ok((state.url != old_url || state.tunnel.is_some() != had_tunnel).then(|| state.login.clone()))
    }
}

impl State {
    /// Makes `login` from `url`. If sqlx would misread the settings for TLS, or `failure` shows that its TLS does not work,
    /// `login` points to a local proxy that does TLS as libpq does (the tunnel). `login` has no session settings of Tailcar's,
    /// since a pooler would refuse those.
    fn route(&mut self, failure: Option<&sqlx::Error>) -> Result<(), Error> {
        let (url, login) = (Url::parse(&self.url)?, pool::parse(&self.url)?.extra_float_digits(None));
        if login.get_socket().is_some() || login.get_host().starts_with('/') {
            // libpq never uses TLS on a Unix socket, whatever `sslmode` says.
            self.login = login.ssl_mode(PgSslMode::Disable);
            return Ok(());
        }
        let server = Arc::new(server(&url, &login)?);
        let tls = &server.tls;
        if self.tunnel.is_none()
            && (tls.is_beyond_sqlx() || failure.is_some_and(|failure| needs_tunnel(tls, failure)))
        {
            self.tunnel = Some(Tunnel::open(Arc::clone(&server))?);
        }
        self.login = match &self.tunnel {
            Some(tunnel) if !matches!(tls.mode, PgSslMode::Disable) => tunnel.lead_to(server, login),
            _ => login.ssl_mode(tls.mode),
        };
        Ok(())
    }
}

fn server(url: &Url, login: &PgConnectOptions) -> Result<Server, Error> {
    let host = login.get_host().trim_matches(['[', ']']).to_owned();
    let address = setting(url, &["hostaddr"], "PGHOSTADDR").unwrap_or(host.clone());
    Ok(Server { host, address, port: login.get_port(), tls: Tls::of(url, login.get_ssl_mode())? })
}

/// Whether libpq might have connected where sqlx has failed with `failure`. If so, the next connection goes through the tunnel,
/// a local proxy that does TLS as libpq does. If that fails too, its error at least explains the cause.
fn needs_tunnel(tls: &Tls, failure: &sqlx::Error) -> bool {
    // With `sslmode=allow`, libpq tries again with TLS after the server has refused a plain login. sqlx never does.
    is_of_tls(failure) || matches!(tls.mode, PgSslMode::Allow) && is_refused(failure)
}

impl Source for UrlLogin {
    fn initial(&self) -> PgConnectOptions {
        self.state().login.clone()
    }

    fn lifetime(&self) -> Duration {
        Duration::MAX
    }

    fn current_login<'a>(
        &'a self,
        failure: Option<&'a sqlx::Error>,
    ) -> Pin<Box<dyn Future<Output = Result<Option<PgConnectOptions>, Error>> + Send + 'a>> {
        Box::pin(async move {
            match failure {
                Some(failure) => self.after(failure).await,
                None => Ok(None),
            }
        })
    }
}
