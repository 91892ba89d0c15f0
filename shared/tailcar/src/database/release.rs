//! The schema that this release installs: the files of `migrations/` and `schema/outbox/`, compiled in.

use std::sync::LazyLock;

use serde::Deserialize;
use sqlx::migrate::Migrator;

macro_rules! schema_file {
    ($name:literal) => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/", env!("TAILCAR_SCHEMA_FOLDER"), "/", $name))
    };
}

#[cfg(not(unlinked))]
pub(super) static MIGRATOR: Migrator = sqlx::migrate!("./migrations");
#[cfg(unlinked)]
pub(super) static MIGRATOR: Migrator = sqlx::migrate!("../../migrations");

/// The migrations before this one also defined functions when 0.1 applied them, so their recorded checksums differ from the files'.
pub(super) const CHECKSUMS_FROM: i64 = 98;

/// The text of each function's file.
pub(super) static FUNCTIONS: &[&str] = &include!(concat!(env!("OUT_DIR"), "/functions.rs"));
pub(super) const TRIGGERS: &str = schema_file!("triggers.sql");
/// What `make prepare` has recorded about all these files: their [`Revision`], and the functions' signatures.
pub(super) const MANIFEST: &str = schema_file!("manifest.json");

pub(super) static REVISION: LazyLock<Revision> =
    LazyLock::new(|| serde_json::from_str(MANIFEST).expect("`make prepare` writes the manifest"));

/// Identifies one state of the migrations, functions and triggers. A database has its own in the function `tailcar_revision`.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Revision {
    /// It rises with every change, so that an older instance of a service never reinstalls older functions.
    pub number: i64,
    /// It tells apart two branches that have reached the same number.
    pub digest: String,
}

/// The names of the tables that an outbox of 0.1 can have. It may share its schema with a service's own tables.
pub(super) fn former_tables() -> Vec<&'static str> {
    created("create table ", |version| version < CHECKSUMS_FROM).chain(["_sqlx_migrations"]).collect()
}

/// The names of the tables and views that exist only in the schema `tailcar_outbox`.
pub(super) fn later_tables() -> Vec<&'static str> {
    let is_later = |version| version >= CHECKSUMS_FROM;
    created("create table ", is_later)
        .chain(created("create view ", is_later))
        .chain(["integration_event"])
        .collect()
}

fn created(statement: &'static str, is_wanted: fn(i64) -> bool) -> impl Iterator<Item = &'static str> {
    let migrations = MIGRATOR.iter().filter(move |migration| is_wanted(migration.version));
    let rests = migrations.flat_map(move |migration| migration.sql.as_str().split(statement).skip(1));
    rests.filter_map(|rest| rest.split_whitespace().next())
}
