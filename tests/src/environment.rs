use std::path::Path;
use std::str::FromStr;

use sqlx::ConnectOptions;
use sqlx::postgres::PgConnectOptions;
use testkit::network::Network;

#[derive(Clone)]
pub struct Environment(pub(crate) Vec<(String, String)>);

impl Environment {
    /// Adds or replaces a variable.
    pub fn with(mut self, name: &str, value: impl Into<String>) -> Self {
        self.0.retain(|(known, _)| known != name);
        self.0.push((name.to_owned(), value.into()));
        self
    }

    /// Adds a fault, such as `point:kill:1`.
    pub fn with_fault(self, fault: &str) -> Self {
        self.with("TAILCAR_FAULT", fault)
    }

    /// Logs each passage of a fault point to `file`.
    pub fn noting(self, file: &Path) -> Self {
        self.with("TAILCAR_FAULT_LOG", file.display().to_string())
    }

    /// Uses another login to the database.
    pub fn as_user(self, login: &str) -> Self {
        self.database(|options| options.username(login))
    }

    /// Connects to the database through `network`.
    pub fn through(self, network: &Network) -> Self {
        self.database(|options| options.port(network.options.get_port()))
    }

    fn database(self, change: impl FnOnce(PgConnectOptions) -> PgConnectOptions) -> Self {
        let url = self.0.iter().find(|(name, _)| name == "DATABASE_URL").map(|(_, url)| url.clone());
        let options = url.and_then(|url| PgConnectOptions::from_str(&url).ok());
        let Some(options) = options.map(change) else { return self };
        self.with("DATABASE_URL", options.to_url_lossy().to_string())
    }
}
