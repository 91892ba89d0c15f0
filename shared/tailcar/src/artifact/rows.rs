//! Artifacts: the row of every object in the bucket, committed before the object is written.
//!
//! A key is PENDING until a transaction refers to it. If that takes too long, the key becomes RECLAIMED and
//! its object is deleted. A key leaves PENDING only once, and rows can refer only to REFERENCED keys. So
//! objects that are needed stay, and all others are deleted.
//!
//! ```
//! # async fn example(db: sqlx::PgPool, key: &str) -> Result<(), tailcar::Failed> {
//! let mut tx = db.begin().await?;
//! tailcar::artifact::rows::refer(&mut *tx, key).await?;
//! sqlx::query("insert into upload (object_key) values ($1)").bind(key).execute(&mut *tx).await?;
//! tx.commit().await?;
//! # Ok(()) }
//! ```

use std::time::Duration;

use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::interval;

/// An object to be written.
#[derive(Clone, Copy, Debug)]
pub struct NewArtifact<'a> {
    /// A key that was never used.
    pub key: &'a str,
    /// What it belongs to, for people.
    pub owner: &'a str,
    /// SHA-256 of its bytes, in hex.
    pub sha256: &'a str,
    /// The object's size, which an audit compares with the bucket's.
    pub size_bytes: i64,
}

/// Inserts the row of a new object and returns its key. Commit it before you write the object.
///
/// If an earlier try left the same content PENDING, its key is returned. So a writer that keeps failing
/// leaves one object, not one for each try.
pub async fn announce(db: impl PgExecutor<'_>, new: &NewArtifact<'_>) -> Result<String, Error> {
    let key = sqlx::query_scalar!(
        r#"
        -- rows::announce
        with earlier as (
            select key from tailcar_outbox.artifact where state = 'PENDING' and sha256 = $3 and owner = $2 limit 1
        ), inserted as (
            insert into tailcar_outbox.artifact (key, owner, sha256, size_bytes)
            select $1, $2, $3, $4 where not exists (select from earlier)
            returning key
        )
        select key as "key!" from earlier union all select key from inserted
        "#,
        new.key,
        new.owner,
        new.sha256,
        new.size_bytes,
    )
    .fetch_one(db)
    .fault_point("rows::announce")
    .await?;
    Ok(key)
}

/// Makes an object REFERENCED. Call it before you insert a row with its key, in the same transaction.
///
/// # Errors
///
/// [`Error::ArtifactReclaimed`]: the sweeper deletes the object. Roll back and write it again under a new key.
pub async fn refer(tx: impl PgExecutor<'_>, key: &str) -> Result<(), Error> {
    let referred = sqlx::query!(
        r#"
        -- rows::refer
        update tailcar_outbox.artifact set state = 'REFERENCED' where key = $1 and state in ('PENDING', 'REFERENCED')
        "#,
        key,
    )
    .execute(tx)
    .fault_point("rows::refer")
    .await?;
    if referred.rows_affected() == 1 { Ok(()) } else { Err(Error::ArtifactReclaimed) }
}

/// Reclaims keys that have been PENDING for longer than `grace`, oldest first; returns how many.
pub async fn reclaim(db: impl PgExecutor<'_>, grace: Duration, limit: i64) -> Result<u64, Error> {
    let reclaimed = sqlx::query!(
        r#"
        -- rows::reclaim
        with abandoned as (
            select key
              from tailcar_outbox.artifact
             where state = 'PENDING' and created_at < now() - $1::interval
             order by created_at
             limit $2
               for update skip locked
        )
        update tailcar_outbox.artifact
           set state = 'RECLAIMED', delete_at = now()
          from abandoned
         where artifact.key = abandoned.key and artifact.state = 'PENDING'
        "#,
        interval(grace),
        limit,
    )
    .execute(db)
    .fault_point("rows::reclaim")
    .await?;
    Ok(reclaimed.rows_affected())
}

/// Keys of reclaimed objects that are due for deletion.
pub async fn read_deletable(db: impl PgExecutor<'_>, limit: i64) -> Result<Vec<String>, Error> {
    let keys = sqlx::query_scalar!(
        r#"
        -- rows::read_deletable
        select key from tailcar_outbox.artifact where state = 'RECLAIMED' and delete_at <= now() order by delete_at limit $1
        "#,
        limit,
    )
    .fetch_all(db)
    .fault_point("rows::read_deletable")
    .await?;
    Ok(keys)
}

/// Records that S3 has deleted these objects. They are deleted a second time a day later, in case an upload
/// arrived late, and then their rows are removed. After an error they are simply deleted again.
pub async fn mark_deleted(db: impl PgExecutor<'_>, keys: &[String]) -> Result<(), Error> {
    sqlx::query!(
        r#"
        -- rows::mark_deleted
        with removed as (
            -- Only after the second deletion, and not what another sweeper has just marked.
            delete from tailcar_outbox.artifact where key = any($1) and state = 'RECLAIMED' and deleted_at < delete_at and delete_at <= now()
        )
        update tailcar_outbox.artifact
           set deleted_at = now(), delete_at = now() + interval '1 day'
         where key = any($1) and state = 'RECLAIMED' and deleted_at is null
        "#,
        keys,
    )
    .execute(db)
    .fault_point("rows::mark_deleted")
    .await?;
    Ok(())
}

/// Postpones objects that S3 refused to delete, so that they do not hold up the others.
pub async fn postpone_deletion(db: impl PgExecutor<'_>, keys: &[String]) -> Result<(), Error> {
    sqlx::query!(
        r#"
        -- rows::postpone_deletion
        update tailcar_outbox.artifact set delete_at = now() + interval '1 hour' where key = any($1) and state = 'RECLAIMED'
        "#,
        keys,
    )
    .execute(db)
    .fault_point("rows::postpone_deletion")
    .await?;
    Ok(())
}

/// Differences of one kind between the bucket and the rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// `WITHOUT_ROW`, `WITHOUT_OBJECT` or `OTHER_SIZE`.
    pub kind: String,
    /// How many there are, also beyond `keys`.
    pub count: i64,
    /// The first hundred keys.
    pub keys: Vec<String>,
}

/// Compares a page of S3's listing (keys and sizes) with the rows from the key `after` up to the last key of
/// the page. An empty page compares all rows after `after`.
pub async fn compare(
    db: impl PgExecutor<'_>,
    after: &str,
    keys: &[String],
    sizes: &[i64],
) -> Result<Vec<Difference>, Error> {
    let differences = sqlx::query_as!(
        Difference,
        r#"
        -- rows::compare
        with expected as (
            select key, size_bytes,
                   -- A younger one may have been written since the objects were listed.
                   state = 'REFERENCED' and created_at < now() - interval '1 hour' as is_needed
              from tailcar_outbox.artifact
             where key > $1 and ($2::text is null or key <= $2)
        ), different as (
            select coalesce(listed.key, expected.key) as key,
                   case
                       when expected.key is null then 'WITHOUT_ROW'
                       when listed.key is null then 'WITHOUT_OBJECT'
                       else 'OTHER_SIZE'
                   end as kind
              from unnest($3::text[], $4::bigint[]) as listed (key, size_bytes)
              full join expected on expected.key = listed.key
             where expected.key is null
                or (listed.key is null and is_needed)
                or listed.size_bytes <> expected.size_bytes
        )
        select kind as "kind!", count(*) as "count!", (array_agg(key order by key))[1:100] as "keys!"
          from different
         group by kind
        "#,
        after,
        keys.last().map(String::as_str),
        keys,
        sizes,
    )
    .fetch_all(db)
    .fault_point("rows::compare")
    .await?;
    Ok(differences)
}

/// Inserts a PENDING row for each object that has none. If nobody refers to it, the sweeper deletes it.
pub async fn adopt(db: impl PgExecutor<'_>, keys: &[String]) -> Result<(), Error> {
    sqlx::query!(
        r#"
        -- rows::adopt
        insert into tailcar_outbox.artifact (key, owner)
        select key, 'audit' from unnest($1::text[]) as listed (key) order by key
            on conflict (key) do nothing
        "#,
        keys,
    )
    .execute(db)
    .fault_point("rows::adopt")
    .await?;
    Ok(())
}
