//! `tailcar database-url`: builds a URL that logs in to a deployed pipeline's database as the outbox's owner, with an IAM token
//! as its password.

use sqlx::ConnectOptions;
use tailcar::database::Postgres;
use tailcar::database::settings::{Access, Database, Pooler, Tls};
use url::Url;

use crate::Error;
use crate::stack::Stack;

const DEFAULT_PORT: u16 = 5432;
const NO_OWNER: &str = "the stack has no OutboxOwner output: database-url requires a stack with NewDatabase=aurora or \
                        DatabaseOwner. Other stacks keep their credentials in their secret";

/// Returns a URL for the database of a deployed pipeline. Its password is an IAM token, which is signed with the caller's AWS
/// credentials. This does not connect to the database.
pub async fn sign(stack: &Stack) -> Result<Url, Error> {
    let mut url =
        Url::parse(&format!("postgresql://{}", stack.output("OutboxOwner").map_err(|_| NO_OWNER)?))?;
    let name = stack.parameters.get("DatabaseName").ok_or("the stack has no DatabaseName")?;
    let access = Access::Iam {
        user: url.username().to_owned(),
        host: url.host_str().ok_or(NO_OWNER)?.to_owned(),
        port: url.port().unwrap_or(DEFAULT_PORT),
        name: name.clone(),
    };
    let settings = Database { access, connections_max: 1, tls: Tls::AsUrl, pooler: Pooler::None };
    let database = Postgres::new(&settings, &stack.aws)?;
    database.connectable().await?;
    // Take only the password from sqlx's URL, whose other parameters libpq would refuse. sqlx has already
    // percent-encoded the token, which is itself a URL.
    url.set_password(database.pool().connect_options().to_url_lossy().password()).map_err(|()| NO_OWNER)?;
    url.path_segments_mut().map_err(|()| NO_OWNER)?.push(name);
    url.set_query(Some("sslmode=verify-full"));
    Ok(url)
}
