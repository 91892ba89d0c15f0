//! The settings that a connection of Tailcar's own pool had before its job, which each reset restores.
//!
//! Reading them costs the server as much as several jobs. Nobody else can change a direct connection, so its settings are read only
//! once. Behind a pooler they are read whenever a connection comes from the pool.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use sqlx::Row;
use sqlx::postgres::PgRow;

use super::backend::Backend;
use super::pooler::IS_DIRECT;

/// An SQL expression for what has been set in the session so far, as a quoted JSON object. That may be Tailcar's own limits, the
/// settings that a pooler applies for each client, or those of its connect query. Nobody would repeat them after a reset. The role
/// comes last, since it may lack the permission to change the others.
const READ: &str = "
    (select quote_literal(json_object_agg(name, current_setting(name) order by name = 'role', name = 'session_authorization'))
       from (select name from pg_catalog.pg_settings
              where source = 'session' and name !~ '^transaction_(isolation|read_only|deferrable)$'
              union all values ('session_authorization'), ('role')) as kept)";
/// Nothing says when the pool has closed a connection, so the oldest are forgotten. One that is still open is then read again.
const BACKENDS_MAX: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct KeptSettings(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    has_met_pooler: bool,
    /// The newest comes first.
    direct: VecDeque<(Backend, String)>,
}

impl KeptSettings {
    /// Whether [`Self::of`] is worth a try.
    pub fn knows_any(&self) -> bool {
        !self.state().direct.is_empty()
    }

    pub fn of(&self, backend: Backend) -> Option<String> {
        self.state().direct.iter().find(|(known, _)| *known == backend).map(|(_, kept)| kept.clone())
    }

    /// Returns the select list for [`Self::record`].
    pub fn columns(&self) -> String {
        let is_direct = if self.state().has_met_pooler { "false" } else { IS_DIRECT };
        format!("{READ} as kept, {is_direct} as is_direct")
    }

    /// Returns the settings in `row`, and remembers them if they cannot change.
    pub fn record(&self, backend: Backend, row: &PgRow) -> sqlx::Result<String> {
        let (kept, mut state): (String, _) = (row.try_get("kept")?, self.state());
        if row.try_get("is_direct")? {
            state.direct.push_front((backend, kept.clone()));
            state.direct.truncate(BACKENDS_MAX);
        } else {
            *state = State { has_met_pooler: true, ..State::default() };
        }
        Ok(kept)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
