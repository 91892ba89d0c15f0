//! Classifies errors from PostgreSQL and its poolers.
//!
//! An error is *transient* if the same call may succeed later. It is an *obstacle* if, in addition, it says nothing about the
//! work itself, so that a job should lose no attempt for it.

use sqlx::error::DatabaseError;
use sqlx::postgres::{PgDatabaseError, PgSeverity};

/// Whether PostgreSQL refused for lack of a permission.
pub fn is_denied(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(DatabaseError::code).is_some_and(|code| code == "42501")
}

/// Whether a statement gave up waiting for a lock.
pub fn is_locked(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(DatabaseError::code).is_some_and(|code| code == "55P03")
}

/// Whether the statement failed because the server is read-only, as the old writer is after a failover.
pub(crate) fn is_read_only(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(DatabaseError::code).is_some_and(|code| code == "25006")
}

/// Whether `error` or one of its causes says that PostgreSQL has ended a transaction for being idle.
pub(crate) fn was_idle(error: &(dyn std::error::Error + 'static)) -> bool {
    let code = error.downcast_ref::<Box<dyn DatabaseError>>().and_then(|refusal| refusal.code());
    code.is_some_and(|code| code == "25P03") || error.source().is_some_and(was_idle)
}

/// Whether a connection pooler has refused the connection, as it does when it is full.
pub(crate) fn is_turned_away(error: &sqlx::Error) -> bool {
    let refusal = error.as_database_error().and_then(|refusal| refusal.try_downcast_ref());
    refusal.is_some_and(is_from_pooler)
}

/// Whether the error is a temporary refusal by a connection pooler.
///
/// Poolers differ in their messages and codes. But PostgreSQL names a C source file in each of its errors and poolers do not, so
/// a fatal error without one is a pooler's.
fn is_from_pooler(refusal: &PgDatabaseError) -> bool {
    // These classes mean a wrong configuration, which waiting does not fix: 28 is the login, 3D the database's name, and 42 a
    // permission.
    let is_mistake = ["28", "3D", "42"].iter().any(|class| refusal.code().starts_with(class));
    // PgBouncer uses one code for all its errors, so only the message reveals a wrong configuration.
    let names_mistake =
        ["authentication failed", "no such "].iter().any(|words| refusal.message().contains(words));
    refusal.severity() == PgSeverity::Fatal && refusal.file().is_none() && !is_mistake && !names_mistake
}

/// A transient reason for a statement's failure that has nothing to do with the statement's own work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// Another transaction was in the way, and caused a lock timeout, a deadlock or a serialization failure.
    Contention,
    /// The server is up, but it or its pooler has refused the statement for the moment.
    Refusal,
    /// A connection could not be made, or was lost.
    Connection,
    /// A pool gave no connection in time. sqlx does not say whether all were in use or the server is down.
    PoolTimeout,
}

impl Obstacle {
    /// Returns the obstacle that `error` or one of its causes reports, if any.
    pub(crate) fn of(error: &(dyn std::error::Error + 'static)) -> Option<Self> {
        // `anyhow` hides an `sqlx::Error` from a downcast. So look for the database's error, which is the source of the
        // `sqlx::Error`, and recognise the other kinds by their text.
        let found = match error.downcast_ref::<Box<dyn DatabaseError>>() {
            Some(refusal) => refusal.try_downcast_ref().and_then(Self::of_refusal),
            None => Self::of_text(&error.to_string()),
        };
        found.or_else(|| Self::of(error.source()?))
    }

    fn of_refusal(refusal: &PgDatabaseError) -> Option<Self> {
        if is_from_pooler(refusal) {
            return Some(Self::Refusal);
        }
        // After a statement timeout (57014) or an idle transaction's timeout (25P03), a retry may succeed. But the job's own work
        // was too slow, so they do not count as an `Obstacle`, which is never the job's fault.
        let passes = may_pass(refusal) && !matches!(refusal.code(), "57014" | "25P03");
        passes.then_some(match (refusal.severity(), refusal.code()) {
            (PgSeverity::Error, "40001" | "40P01" | "55P03") => Self::Contention,
            (PgSeverity::Error, _) => Self::Refusal,
            _ => Self::Connection,
        })
    }

    /// Recognises sqlx's errors of connections and pools by the start of their text.
    fn of_text(text: &str) -> Option<Self> {
        let known = [
            (sqlx::Error::Io(std::io::Error::other("")), Self::Connection),
            (sqlx::Error::PoolClosed, Self::Connection),
            (sqlx::Error::PoolTimedOut, Self::PoolTimeout),
        ];
        known
            .into_iter()
            .find_map(|(error, obstacle)| text.starts_with(&error.to_string()).then_some(obstacle))
    }
}

pub(super) fn is_transient(error: &sqlx::Error) -> bool {
    match error {
        sqlx::Error::Database(refusal) => {
            is_turned_away(error) || refusal.try_downcast_ref().is_some_and(may_pass)
        }
        sqlx::Error::Io(_)
        | sqlx::Error::PoolTimedOut
        | sqlx::Error::PoolClosed
        | sqlx::Error::WorkerCrashed => true,
        _ => false,
    }
}

fn may_pass(refusal: &PgDatabaseError) -> bool {
    // A fatal 55000 means that the database has `allow_connections false`, as during maintenance. With a lower severity, the same
    // code reports a mistake in a statement.
    let is_closed = refusal.severity() == PgSeverity::Fatal && refusal.code() == "55000";
    is_closed || is_transient_code(refusal.code())
}

/// Whether an error with this SQLSTATE may go away by itself.
fn is_transient_code(code: &str) -> bool {
    const PASSING: [&str; 13] = [
        "25006", // read only: after a failover, we are still connected to the old writer
        "40001", // serialization failure
        "40P01", // deadlock
        "55P03", // lock not available in time
        "57014", // cancelled by a timeout of the server
        "57P01", // the server shuts down
        "57P02", // the server crashed
        "57P03", // the server is not up yet
        "57P05", // idle for too long
        "25P03", // idle in a transaction for too long
        "28000", // the login is refused, as while a password changes
        "28P01", // the password is refused, likewise
        "58030", // the server's disk fails
    ];
    // Class 08 holds the connection errors. Class 53 means that the server has too little memory, disk space or connections.
    code.starts_with("08") || code.starts_with("53") || PASSING.contains(&code)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Error;

    #[test]
    fn moments_pass_and_mistakes_do_not() {
        for code in [
            "40P01", "40001", "55P03", "57P01", "57P02", "57P03", "08006", "08P01", "25006", "53100",
            "53300", "28P01",
        ] {
            assert!(is_transient_code(code), "{code}");
        }
        for code in ["23505", "23514", "42P01", "22P02", ""] {
            assert!(!is_transient_code(code), "{code}");
        }
    }

    #[test]
    fn cause_that_only_was_in_the_way_is_found_below_other_errors() {
        let wrapped = Error::from(sqlx::Error::PoolTimedOut);
        assert!(Obstacle::of(&wrapped).is_some());
        assert!(Obstacle::of(&Error::from(sqlx::Error::RowNotFound)).is_none());
        assert!(Obstacle::of(&std::io::Error::other("somebody else's connection")).is_none());
    }

    #[test]
    fn lost_connection_is_transient_and_a_wrong_column_is_not() {
        assert!(Error::from(sqlx::Error::PoolTimedOut).is_transient());
        assert!(Error::from(sqlx::Error::Io(std::io::ErrorKind::ConnectionReset.into())).is_transient());
        assert!(!Error::from(sqlx::Error::RowNotFound).is_transient());
        assert!(Error::ArtifactReclaimed.is_transient());
    }
}
