//! Finds the ordered groups whose later jobs wait for certain jobs. Dismissing or cancelling those lets the later ones run.

use std::fmt;

use sqlx::PgPool;

use super::wire::{Entry, Report};
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::limit::NO_GROUP;

/// The most groups that a preview names, each in a sentence. That many fill about one screen of a terminal.
const NAMED_MAX: usize = 20;

/// A group whose jobs run in order. It is displayed as a phrase.
pub(crate) struct Group {
    destination: String,
    name: String,
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name.as_str() {
            NO_GROUP => write!(f, "the ordered destination {}", self.destination),
            name => write!(f, "the ordered group {name} of {}", self.destination),
        }
    }
}

/// Returns the ordered groups in which some other job waits behind one of `job_ids`.
pub(crate) async fn groups(db: &PgPool, job_ids: &[&str]) -> Result<Vec<Group>, Error> {
    let groups = sqlx::query_as!(
        Group,
        r#"
        -- released::groups
        select destination, group_name as name
          from (select destination, group_name, min(place) as place
                  from tailcar_outbox.tailcar_turn
                 where job_id = any($1) and state not in ('scheduled', 'left') and group_name <> ''
                 group by 1, 2) as first
          join tailcar_outbox.tailcar_limit using (destination)
         where in_order
           and (select true
                  from tailcar_outbox.tailcar_turn
                 where (destination, state, group_name) = (first.destination, 'waiting', first.group_name)
                   and place > first.place and job_id <> all($1)
                 limit 1)
         order by 1, 2
        "#,
        job_ids as &[&str],
    );
    Ok(groups.fetch_all(db).fault_point("released::groups").await?)
}

/// Returns a warning for each group that would go on without the jobs which `preview` dismisses or cancels.
pub(super) async fn notes(db: &PgPool, preview: &Report) -> Result<Vec<String>, Error> {
    let groups = groups(db, &preview.done().iter().map(Entry::name).collect::<Vec<_>>()).await?;
    let named = groups
        .iter()
        .take(NAMED_MAX)
        .map(|group| format!("The later jobs of {group} will run without the listed ones."));
    let more = (groups.len() > NAMED_MAX)
        .then(|| format!("So will those of {} more groups.", groups.len() - NAMED_MAX));
    Ok(named.chain(more).collect())
}
