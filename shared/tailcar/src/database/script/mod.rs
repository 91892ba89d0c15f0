//! Builds the migrator's work as an SQL script, which the migrator either runs itself or prints for another tool.
//!
//! A script is a single `do` statement. So it is atomic in any tool, works through a transaction pooler, and needs no driver that
//! can split statements. It can be run again. `outline.sql` declares the variables that the parts share:
//!
//! 1. `owner.sql` finds the outbox and its owner, and `obsolete.sql` drops the functions that the last upgrade has left.
//! 2. `upgrade.sql` takes the owner's role, and changes the tables, functions and triggers, in that order.
//! 3. The other parts restore what a dump or a move can lose: Citus's fence, roles, permissions, the sequences' values and the
//!    size of the table `outbox`.

use sqlx::migrate::Migration;

use super::citus;
use super::release::{self, CHECKSUMS_FROM, FUNCTIONS, MANIFEST, TRIGGERS};
use super::roles::COMPONENTS;

const AS_CALLER: &str = "perform set_config('role', callers_role, true);";
const AS_OWNER: &str =
    "if acts_as_owner then perform set_config('role', pg_get_userbyid(outbox_owner), true); end if;";

pub(super) struct Script {
    parts: Vec<String>,
}

impl Script {
    pub fn new() -> Self {
        Self {
            parts: vec![
                citus::check(),
                include_str!("owner.sql").to_owned(),
                include_str!("obsolete.sql").to_owned(),
            ],
        }
    }

    /// Lets the upgrade convert any number of jobs, although writers have to wait for that.
    pub fn however_long(mut self) -> Self {
        self.parts.push("set local tailcar.long_upgrade = on;".to_owned());
        self
    }

    /// Applies those of `migrations` that the database lacks, and installs this release's functions and triggers.
    pub fn upgrade(mut self, migrations: &[&Migration]) -> Self {
        let versions: Vec<String> =
            migrations.iter().map(|migration| migration.version.to_string()).collect();
        let rows: Vec<String> = migrations.iter().copied().map(row).collect();
        let definitions: Vec<String> =
            FUNCTIONS.iter().map(|text| format!("\n$definition$\n{text}$definition$")).collect();
        // Each text may contain the placeholders that follow it.
        let texts = [
            ("@LOCK@", include_str!("lock.sql")),
            ("@MOVE@", include_str!("move.sql")),
            ("@TABLES@", include_str!("tables.sql")),
            ("@FUNCTIONS@", include_str!("functions.sql")),
            ("@NEW_OBJECTS@", include_str!("new_objects.sql")),
            ("@SIGNATURES@", include_str!("signatures.sql")),
            ("@VERSIONS@", &versions.join(", ")),
            ("@CHECKSUMS_FROM@", &CHECKSUMS_FROM.to_string()),
            ("@TRIGGERS@", TRIGGERS),
            ("@MIGRATIONS@", &rows.join(",")),
            ("@DEFINITIONS@", &definitions.join(",")),
        ];
        let outline = include_str!("upgrade.sql").to_owned();
        self.parts
            .push(texts.iter().fold(outline, |sql, (placeholder, text)| sql.replace(placeholder, text)));
        self
    }

    /// Restores any missing roles and permissions and, on Citus, the triggers that force two-phase commit. It also raises
    /// sequences that are behind. The outbox must be up to date by then.
    pub fn renew(mut self) -> Self {
        let roles = run(include_str!("roles.sql"));
        let moved_roles = include_str!("moved_roles.sql");
        // The fence comes first. It makes Citus copy the schema to its worker nodes, which Citus cannot do once the current user
        // has created roles in the same transaction.
        self.parts.extend([AS_OWNER.to_owned(), citus::renew_fence()]);
        // The right to create roles is not inherited, so either the caller or the owner may be the one who has it.
        for role in [AS_CALLER, AS_OWNER] {
            self.parts.extend([role.to_owned(), roles.clone()]);
        }
        self.parts.extend([run(include_str!("other_roles.sql")), include_str!("sequences.sql").to_owned()]);
        self.parts.push(include_str!("padding.sql").to_owned());
        self = self.permit();
        self.parts.push(format!(
            "if former_schema <> 'tailcar_outbox'::regnamespace then\n{AS_CALLER}\n{moved_roles}end if;"
        ));
        self
    }

    /// Gives the roles that exist their permissions, and keeps everybody else from the functions that run as their owner.
    pub fn permit(mut self) -> Self {
        self.parts.push(run(include_str!("permissions.sql")));
        self
    }

    pub fn sql(&self) -> String {
        format!(
            include_str!("outline.sql"),
            manifest = MANIFEST,
            former_tables = release::former_tables().join(" "),
            later_tables = release::later_tables().join(" "),
            components = ["writer"].iter().chain(&COMPONENTS).copied().collect::<Vec<_>>().join(" "),
            parts = self.parts.join("\n"),
        )
    }
}

/// Returns PL/pgSQL that runs the statements that `query` returns.
pub(super) fn run(query: &str) -> String {
    format!("foreach renewal in array array(\n{query}) loop execute renewal; end loop;\n")
}

fn row(migration: &Migration) -> String {
    let Migration { version, description, checksum, .. } = migration;
    let checksum = hex::encode(checksum);
    let sql = migration.sql.as_str().replace(" index concurrently ", " index ");
    format!(
        "\n({version}, text $description${description}$description$, decode('{checksum}', 'hex'), text $migration$\n{sql}$migration$)"
    )
}
