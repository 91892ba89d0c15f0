//! Stores how far a session was scanned, and finds what has changed since. Use it under the session's lock.

use std::collections::BTreeMap;

use chrono::{DateTime, NaiveDate, Utc};
use sqlx::PgConnection;
use tailcar::Failure;
use tailcar::fault::FaultPoint;
use tailcar::job::identity::sha256_hex;

use super::session::Window;
use super::triggers::scan::{Changes, State};
use crate::config::{Dataset, TriggerSettings};

/// Older sessions are seldom corrected, and are then scanned from their open.
const KEPT_DAYS: i32 = 5;

#[derive(Debug)]
pub(super) struct Checkpoint<'a> {
    dataset: &'a str,
    session: NaiveDate,
    fingerprint: String,
    /// The generation in which each window was scanned.
    pub scanned: BTreeMap<DateTime<Utc>, i32>,
    /// None was stored with these rules.
    pub is_new: bool,
}

impl<'a> Checkpoint<'a> {
    /// Starts afresh if the stored one was made with other rules, or has seen a window that is not among `windows`.
    pub(super) async fn open(
        tx: &mut PgConnection,
        dataset: &'a Dataset,
        session: NaiveDate,
        windows: &[Window],
    ) -> Result<Self, sqlx::Error> {
        let settings = TriggerSettings { publish_to: None, ..dataset.triggers.clone() };
        let rules = (State::VERSION, dataset.thresholds, settings, dataset.instruments.len());
        let benchmark = dataset.benchmark.as_deref().unwrap_or_default();
        let fingerprint = sha256_hex(format!("{rules:?}{benchmark}").as_bytes());
        let rows = sqlx::query!(
            r#"
            -- price::checkpoint::open
            select window_start, generation
              from price_checkpoint
              join price_checkpoint_window using (dataset, session_date)
             where dataset = $1 and session_date = $2 and fingerprint = $3
            "#,
            dataset.name,
            session,
            fingerprint,
        )
        .fetch_all(&mut *tx)
        .fault_point("price::checkpoint::open")
        .await?;
        let is_new = rows.is_empty();
        let scanned = rows.into_iter().map(|row| (row.window_start, row.generation)).collect();
        let mut checkpoint = Self { dataset: &dataset.name, session, fingerprint, scanned, is_new };
        let is_gone = |start| windows.binary_search_by_key(start, |window| window.start).is_err();
        if is_new || checkpoint.scanned.keys().any(is_gone) {
            checkpoint.clear(tx).await?;
        }
        Ok(checkpoint)
    }

    /// Also removes the checkpoints of old sessions that no job is using.
    async fn clear(&mut self, tx: &mut PgConnection) -> Result<(), sqlx::Error> {
        self.scanned.clear();
        sqlx::query!(
            r#"
            -- price::checkpoint::clear
            delete from price_checkpoint
             where dataset = $1
               and session_date in (select session_date
                                      from price_checkpoint
                                      join trading_session using (dataset, session_date)
                                     where dataset = $1
                                       and (session_date = $2 or session_date < $2 - $3::integer)
                                       for no key update of trading_session skip locked)
            "#,
            self.dataset,
            self.session,
            KEPT_DAYS,
        )
        .execute(tx)
        .fault_point("price::checkpoint::clear")
        .await?;
        Ok(())
    }

    /// Records the closes of those `windows` that are new or corrected, and returns how they differ from the former.
    pub(super) async fn record(
        &self,
        tx: &mut PgConnection,
        windows: &[Window],
    ) -> Result<Changes, sqlx::Error> {
        let pending =
            windows.iter().filter(|window| self.scanned.get(&window.start) != Some(&window.generation));
        let (starts, generations): (Vec<_>, Vec<_>) =
            pending.map(|window| (window.start, window.generation)).unzip();
        let rows = sqlx::query!(
            r#"
            -- price::checkpoint::record
            with recorded as (
                insert into price_checkpoint_window (dataset, session_date, window_start, generation, closes)
                select $1, $2, start, generation,
                       (select coalesce(json_object_agg(symbol, close), '{}')
                          from price_bar
                         where dataset = $1 and window_start = start and not from_backfill)
                  from unnest($3::timestamptz[], $4::integer[]) as pending (start, generation)
                    on conflict (dataset, session_date, window_start) do update
                   set generation = excluded.generation, closes = excluded.closes
                returning window_start, closes
            )
            select key as "symbol!", min(window_start) as "first!"
              from recorded
             cross join lateral (
                       select key
                         from json_each_text(recorded.closes) as present
                         -- A statement does not see its own writes.
                         full join json_each_text((select closes
                                                     from price_checkpoint_window
                                                    where dataset = $1 and session_date = $2
                                                      and window_start = recorded.window_start)) as former using (key)
                        where present.value is distinct from former.value
                       offset 0) as changed
             group by key
            "#,
            self.dataset,
            self.session,
            &starts,
            &generations,
        )
        .fetch_all(tx)
        .fault_point("price::checkpoint::record")
        .await?;
        Ok(rows.into_iter().map(|row| (row.symbol, row.first)).collect())
    }

    pub(super) async fn load(&self, tx: &mut PgConnection) -> Result<State, Failure> {
        let stored = sqlx::query_scalar!(
            r#"
            -- price::checkpoint::load
            select state from price_checkpoint where dataset = $1 and session_date = $2
            "#,
            self.dataset,
            self.session,
        )
        .fetch_optional(tx)
        .fault_point("price::checkpoint::load")
        .await?;
        let Some(bytes) = stored else { return Ok(State::default()) };
        serde_json::from_slice(&bytes).map_err(Failure::transient)
    }

    pub(super) async fn save(&self, tx: &mut PgConnection, state: &State) -> Result<(), sqlx::Error> {
        sqlx::query!(
            r#"
            -- price::checkpoint::save
            insert into price_checkpoint (dataset, session_date, fingerprint, state)
            values ($1, $2, $3, $4)
                on conflict (dataset, session_date) do update set state = excluded.state
            "#,
            self.dataset,
            self.session,
            self.fingerprint,
            serde_json::to_vec(state).expect("texts and numbers serialize"),
        )
        .execute(tx)
        .fault_point("price::checkpoint::save")
        .await?;
        Ok(())
    }
}
