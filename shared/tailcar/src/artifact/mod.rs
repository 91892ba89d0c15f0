//! Artifacts: objects in S3 that jobs refer to. The row comes first, then the object, then the reference.
//! Only the [`sweeper`] deletes objects.
//!
//! ```no_run
//! use tailcar::artifact::{objects, objects::Artifacts, rows};
//! use tailcar::{Failed, NewJob, Part};
//!
//! async fn upload(db: &sqlx::PgPool, bucket: &Artifacts, mut job: NewJob, body: Vec<u8>) -> Result<(), Failed> {
//!     let length = body.len().try_into()?;
//!     let key = objects::write(db, bucket, "imports", "customers", body).await?;
//!
//!     // If this does not commit, the sweeper deletes the object.
//!     let mut tx = db.begin().await?;
//!     rows::refer(&mut *tx, &key).await?;
//!     job.artifact = Some(Part { key, offset: 0, length });
//!     tailcar::enqueue_one(&mut tx, &job).await?;
//!     Ok(tx.commit().await?)
//! }
//! ```

pub mod audit;
pub mod objects;
pub mod rows;
pub mod sweeper;
