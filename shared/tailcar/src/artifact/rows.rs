//! The database rows of artifacts. Every object in the bucket has a row, which is committed before the object is written.
//!
//! A row starts as PENDING, and becomes REFERENCED when a transaction [refers](refer) to its key. If that does not happen within
//! the grace period of the sweeper, which cleans up unused objects, the row becomes RECLAIMED and its object is deleted. A row
//! leaves PENDING only once, and a job can refer only to a REFERENCED key. So the objects that are needed stay, and all others
//! are deleted.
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

/// Describes an object that is about to be uploaded to S3, for the row that records it in the database beforehand.
#[derive(Clone, Copy, Debug)]
pub struct NewArtifact<'a> {
    /// The object's key, which must never have been used before.
    pub key: &'a str,
    /// A label that tells people what the object belongs to.
    pub owner: &'a str,
    /// The SHA-256 digest of the object's content, in hex.
    pub sha256: &'a str,
    /// The object's size, which an audit compares with the size that S3 reports.
    pub size_bytes: i64,
}

/// Inserts the row that records a new S3 object, and returns the key under which to upload it. Commit the row before the upload,
/// so that the object can be found and deleted if nothing ever refers to it.
///
/// If an earlier try has left a row with the same owner and content that nothing refers to yet (PENDING), that row's key is
/// returned instead of the new one. So a writer that keeps failing leaves one object behind, and not one for each try.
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

/// Marks an S3 object as REFERENCED, so that the sweeper, which deletes unused objects, keeps it. Call this before you insert a
/// row that holds the object's key, in the same transaction.
///
/// # Errors
///
/// [`Error::ArtifactReclaimed`] if the sweeper has already taken the object for deletion, or if the key has no row. Roll back,
/// and write the object again under a new key.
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

/// Marks S3 objects for deletion (RECLAIMED) that no transaction has referred to within `grace`, and whose rows are therefore
/// still PENDING. Marks up to `limit`, oldest first, and returns how many.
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

/// Returns the keys of up to `limit` S3 objects that were marked for deletion (RECLAIMED), and whose deletion is due.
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

/// Records that S3 has deleted these objects.
///
/// Each object is deleted a second time a day later, in case a delayed upload has created it after the first deletion, and only
/// then is its row removed. If this call fails, the objects stay due and are simply deleted again.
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

/// Postpones by an hour the deletion of objects that S3 has refused to delete, so that they do not hold up the others.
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

/// Differences of one kind between the objects in the S3 bucket and their rows in the table `artifact`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Difference {
    /// The kind of difference: `WITHOUT_ROW` for an object that has no row, `WITHOUT_OBJECT` for a row that is in use
    /// (REFERENCED) and over an hour old but whose object is missing, or `OTHER_SIZE` if the two disagree about the size.
    pub kind: String,
    /// How many differences of this kind there are, including those that `keys` does not list.
    pub count: i64,
    /// The first hundred keys.
    pub keys: Vec<String>,
}

/// Compares one page of S3's listing, given as `keys` and their `sizes`, with the rows of the table `artifact` whose keys come
/// after `after` and up to the page's last key. An empty page marks the end of the listing, and is compared with all remaining
/// rows.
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

/// Inserts a PENDING row for each of the S3 objects `keys` that has no row.
///
/// The sweeper, which deletes unused objects, finds them only by their rows. It then deletes these too, unless a transaction
/// refers to them within its grace period.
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
