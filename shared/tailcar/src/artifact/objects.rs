//! Writes and reads the objects of artifacts in S3. Each object gets a new key, and is never overwritten.
//!
//! An object's row is committed before the upload ([`crate::artifact::rows`]), so every object has a row. Only this module calls
//! S3 for artifacts.
//!
//! ```
//! # async fn example(db: sqlx::PgPool, bucket: tailcar::artifact::objects::Artifacts) -> Result<(), tailcar::Failed> {
//! let key = tailcar::artifact::objects::write(&db, &bucket, "imports", "customers", b"[17]".to_vec()).await?;
//! let bytes = bucket.get(&tailcar::Part { key, offset: 0, length: 4 }).await?;
//! # Ok(()) }
//! ```

use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_s3::operation::get_object::GetObjectError;
use aws_sdk_s3::primitives::ByteStream;
use aws_sdk_s3::types::{Delete, ObjectIdentifier};
use sqlx::PgPool;
use uuid::Uuid;

use super::rows::{self, NewArtifact};
use crate::fault::FaultPoint;
use crate::job::Part;
use crate::job::identity::sha256_hex;

/// The prefix of the S3 key of every object that Tailcar stores for jobs.
pub const PREFIX: &str = "artifacts/";
/// The most keys that S3 deletes in one call.
pub const DELETE_MAX: usize = 1_000;

/// An error that S3 has returned, or that has kept a request from reaching S3.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The S3 bucket that holds a pipeline's *artifacts*: objects that jobs refer to, such as data that is too large for a payload.
#[derive(Clone, Debug)]
pub struct Artifacts {
    s3: aws_sdk_s3::Client,
    bucket: String,
}

/// Why an *artifact*, an S3 object for a job to refer to, could not be written. Try again later.
///
/// The object may or may not exist. You need not clean up, because Tailcar's regular cleanup, the sweeper, deletes an object that
/// nothing refers to.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// The database row that has to record the object before its upload could not be written, so the upload was not started.
    #[error("failed to write the artifact's row")]
    Row(#[from] crate::Error),
    /// S3 has not confirmed the upload.
    #[error("failed to write the artifact")]
    Object(#[source] BoxError),
}

/// Why an *artifact*, an S3 object that a job refers to, could not be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GetError {
    /// The object is gone for good. Retrying does not help, because an object is always written before any row refers to it.
    #[error("the artifact is missing")]
    Missing,
    /// S3 is unavailable or has refused the request. Try again later.
    #[error("the artifact is temporarily unreadable")]
    Unavailable(#[source] BoxError),
}

/// A request to S3 that was refused or got no response.
#[derive(Debug, thiserror::Error)]
#[error("S3 rejected {action} or did not respond")]
pub struct S3Error {
    action: &'static str,
    #[source]
    source: BoxError,
}

/// An object as S3 lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedObject {
    /// The whole key, with its prefix.
    pub key: String,
    /// The size that S3 reports.
    pub size_bytes: i64,
}

/// Uploads objects. This is a trait so that tests can replace S3.
pub trait ObjectWriter: Sync {
    /// Writes `body` under `key`. After a crash the object may exist already, but then it has the same content, and the call has
    /// to succeed.
    fn put(&self, key: &str, body: Vec<u8>) -> impl Future<Output = Result<(), BoxError>> + Send;
}

/// Uploads `body` to S3 as an *artifact*, an object for a job to refer to, and returns its key. `owner` says what the artifact
/// belongs to, and both `owner` and `name` become part of the key, to make it readable.
///
/// The object is kept only if a transaction [refers](rows::refer) to it and commits.
pub async fn write(
    db: &PgPool,
    objects: &impl ObjectWriter,
    owner: &str,
    name: &str,
    body: Vec<u8>,
) -> Result<String, WriteError> {
    let key = format!("{PREFIX}{owner}/{name}-{}.json", Uuid::new_v4().simple());
    let size_bytes = i64::try_from(body.len()).unwrap_or(i64::MAX);
    let new = NewArtifact { key: &key, owner, sha256: &sha256_hex(&body), size_bytes };
    let key = rows::announce(db, &new).await?;
    objects.put(&key, body).await.map_err(WriteError::Object)?;
    Ok(key)
}

impl ObjectWriter for Artifacts {
    async fn put(&self, key: &str, body: Vec<u8>) -> Result<(), BoxError> {
        let put = self.s3.put_object().bucket(&self.bucket).key(key).if_none_match("*");
        let put = put.content_type("application/json").body(ByteStream::from(body));
        match put.send().fault_point("s3::put_object").await {
            // An earlier try has already written the object. Its content is the same, since a key is never used for other
            // content.
            Err(error) if error.code() == Some("PreconditionFailed") => Ok(()),
            other => other.map(|_| ()).map_err(Into::into),
        }
    }
}

impl Artifacts {
    /// Creates a handle for `bucket`. This makes no request, so a missing bucket is noticed only when it is first used.
    pub fn new(s3: aws_sdk_s3::Client, bucket: &str) -> Self {
        Self { s3, bucket: bucket.to_owned() }
    }

    /// Reads the range of bytes that `part` names from its S3 object.
    ///
    /// A missing bucket or permission is reported as [`GetError::Unavailable`], because it does not show that the object is gone.
    pub async fn get(&self, part: &Part) -> Result<Vec<u8>, GetError> {
        let range = format!("bytes={}-{}", part.offset, part.offset + part.length - 1);
        let get = self.s3.get_object().bucket(&self.bucket).key(&part.key).range(range);
        let object = get.send().fault_point("s3::get_object").await.map_err(get_error)?;
        let body = object.body.collect().await.map_err(|error| GetError::Unavailable(error.into()))?;
        Ok(body.to_vec())
    }

    /// Deletes up to [`DELETE_MAX`] objects, and returns the keys that S3 has refused to delete, each with S3's error code.
    ///
    /// A missing object counts as deleted. If the call fails, some of the objects may have been deleted all the same.
    pub async fn delete(&self, keys: &[String]) -> Result<Vec<(String, String)>, S3Error> {
        let failed = |source: BoxError| S3Error { action: "a deletion (s3:DeleteObject)", source };
        let objects = keys.iter().map(|key| ObjectIdentifier::builder().key(key).build());
        let objects = objects.collect::<Result<Vec<_>, _>>().map_err(|error| failed(error.into()))?;
        let delete = Delete::builder().set_objects(Some(objects)).quiet(true).build();
        let delete = delete.map_err(|error| failed(error.into()))?;
        let call = self.s3.delete_objects().bucket(&self.bucket).delete(delete).send();
        let answer = call.fault_point("s3::delete_objects").await.map_err(|error| failed(error.into()))?;
        let refused = answer.errors.unwrap_or_default().into_iter();
        Ok(refused.map(|error| (error.key.unwrap_or_default(), error.code.unwrap_or_default())).collect())
    }

    /// Lists a page of objects after the key `after`, sorted by key. The page is empty only at the end.
    pub async fn list(&self, after: &str) -> Result<Vec<ListedObject>, S3Error> {
        let failed = |source: BoxError| S3Error { action: "a listing (s3:ListBucket)", source };
        let mut request = self.s3.list_objects_v2().bucket(&self.bucket).prefix(PREFIX).start_after(after);
        loop {
            let page = request.clone().send().fault_point("s3::list_objects_v2").await;
            let page = page.map_err(|error| failed(error.into()))?;
            let objects = page.contents.unwrap_or_default().into_iter();
            let objects: Vec<_> = objects
                .filter_map(|object| Some(ListedObject { key: object.key?, size_bytes: object.size? }))
                .collect();
            // S3 may return an empty page before the end, as after a long run of delete markers.
            if !objects.is_empty() || page.is_truncated != Some(true) {
                return Ok(objects);
            }
            let token = page.next_continuation_token;
            request = request.continuation_token(
                token.ok_or_else(|| failed("a truncated listing has no continuation token".into()))?,
            );
        }
    }
}

fn get_error(error: SdkError<GetObjectError>) -> GetError {
    let missing = error.as_service_error().is_some_and(GetObjectError::is_no_such_key);
    if missing { GetError::Missing } else { GetError::Unavailable(error.into()) }
}
