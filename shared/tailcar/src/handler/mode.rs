//! A handler's choice of the transaction in which its jobs are completed: one for each job or a shared one, and its isolation
//! level.

/// Which transaction a handler's `apply` runs in. [`Handler::finish_mode`](crate::Handler::finish_mode) returns it.
///
/// A handler that writes no rows needs no transaction, and should be an [`ExternalHandler`](crate::ExternalHandler).
///
/// ```
/// use tailcar::{FinishMode, Isolation};
///
/// const LEDGER: FinishMode = FinishMode::own_transaction().isolation(Isolation::Serializable);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FinishMode {
    pub(crate) writes: Writes,
    isolation: Option<Isolation>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Writes {
    Alone,
    Shared,
    Nothing,
}

impl FinishMode {
    pub(crate) const NO_WRITES: Self = Self { writes: Writes::Nothing, isolation: None };

    /// Each job has a transaction of its own. This is the default.
    ///
    /// `apply` may use deferred constraints, any locks, and `SET LOCAL`, even to change the role or the search path.
    pub const fn own_transaction() -> Self {
        Self { writes: Writes::Alone, isolation: None }
    }

    /// Jobs that are ready at the same time share a transaction, which saves commits when `apply` is quick.
    ///
    /// The transaction accepts no further job once it is a second old. If a job fails, waits 100 ms for a lock, or keeps the
    /// transaction open for two seconds, the transaction is rolled back, and each job then gets one of its own.
    ///
    /// Anything that lasts until the end of a transaction also affects the other jobs in it. So `apply` must not use `SET LOCAL`
    /// or temporary tables. Nor may it rely on deferred constraints, or on `now()` to tell one job from another.
    pub const fn shared_transaction() -> Self {
        Self { writes: Writes::Shared, isolation: None }
    }

    /// Begins the transaction with `level` instead of the database's default.
    ///
    /// After a serialization failure the job runs again, as it does after a deadlock or a lock timeout.
    pub const fn isolation(self, level: Isolation) -> Self {
        Self { isolation: Some(level), ..self }
    }

    /// Whether the isolation level is stricter than read committed. Returns `None` if the database's default applies.
    pub(crate) fn isolates(self) -> Option<bool> {
        self.isolation.map(|level| level != Isolation::ReadCommitted)
    }

    /// Returns the statement that begins the transaction. It is public only for the test kit.
    #[doc(hidden)]
    pub fn begin(self) -> &'static str {
        match self.isolation {
            None => "begin",
            Some(Isolation::ReadCommitted) => "begin isolation level read committed",
            Some(Isolation::RepeatableRead) => "begin isolation level repeatable read",
            Some(Isolation::Serializable) => "begin isolation level serializable",
        }
    }
}

/// An isolation level of PostgreSQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Isolation {
    /// Each statement sees what was committed before it began.
    ReadCommitted,
    /// All statements see what was committed before the transaction's first statement began.
    RepeatableRead,
    /// The result is as if serializable transactions ran one after another.
    Serializable,
}
