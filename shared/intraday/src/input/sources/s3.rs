//! Reads the objects of one S3 prefix.

use aws_sdk_s3::Client;
use aws_sdk_s3::types::Object;
use chrono::{DateTime, Utc};
use futures::{StreamExt, stream};
use tailcar::fault::FaultPoint;

use super::intake::{Document, FetchError, Fetched, Intake, LISTED_MAX, ListedFile, WantedFiles};
use super::kept::{Kept, Versions};
use crate::config::InputSource;

/// Objects read at the same time.
const CONCURRENT: usize = 8;
/// How much an object may have grown since it was listed.
const GROWTH_BYTES_MAX: u64 = 64 * 1024;

pub(super) async fn fetch(
    s3: &Client,
    kept: &Kept,
    bucket: &str,
    prefix: &str,
    source: &InputSource,
    wanted: WantedFiles,
) -> Result<Fetched, FetchError> {
    let mut intake = Intake::new(source, wanted);
    let chosen = intake.choose(list(s3, bucket, prefix).await?);
    let (previous, mut current) = (kept.take(&source.name), Versions::default());
    // Each future owns its object, so that the stream does not borrow from the list.
    let mut reads = stream::iter(chosen)
        .map(async |object| {
            let (key, version) = object.place;
            let read = match previous.get(&key).filter(|(known, _)| Some(*known) == version.as_deref()) {
                Some((_, bytes)) => Ok(Document { name: key, bytes: bytes.to_vec() }),
                None => read(s3, bucket, key, object.size).await,
            };
            (object.name, object.written_at, version, read)
        })
        .buffered(CONCURRENT);
    while let Some((name, written_at, version, read)) = reads.next().await {
        match read {
            Ok(document) => {
                if let Some(version) = version {
                    current.keep(&document.name, &version, &document.bytes);
                }
                intake.add(document, written_at);
            }
            Err(error) => intake.leave_out(&name, tailcar::lambda::telemetry::Chain(&error).to_string()),
        }
    }
    drop(reads);
    kept.put(&source.name, current);
    Ok(intake.fetched)
}

/// Each object with its key and its version.
async fn list(
    s3: &Client,
    bucket: &str,
    prefix: &str,
) -> Result<Vec<ListedFile<(String, Option<String>)>>, FetchError> {
    let mut pages = s3.list_objects_v2().bucket(bucket).prefix(prefix).into_paginator().send();
    let mut objects = Vec::new();
    while objects.len() < LISTED_MAX
        && let Some(page) =
            pages.try_next().fault_point("source::list_objects").await.map_err(FetchError::unreadable)?
    {
        objects.extend(page.contents.unwrap_or_default().into_iter().filter_map(listed));
    }
    Ok(objects)
}

/// `None` for placeholders of folders.
fn listed(object: Object) -> Option<ListedFile<(String, Option<String>)>> {
    let key = object.key.filter(|key| !key.ends_with('/'))?;
    let written_at =
        object.last_modified.and_then(|at| DateTime::from_timestamp(at.secs(), at.subsec_nanos()));
    Some(ListedFile {
        name: key.rsplit('/').next().unwrap_or_default().to_owned(),
        size: object.size.and_then(|size| u64::try_from(size).ok()).unwrap_or_default(),
        written_at: written_at.unwrap_or(DateTime::<Utc>::MAX_UTC),
        place: (key, object.e_tag),
    })
}

async fn read(s3: &Client, bucket: &str, key: String, listed_size: u64) -> Result<Document, FetchError> {
    let object = s3
        .get_object()
        .bucket(bucket)
        .key(&key)
        .send()
        .fault_point("source::get_object")
        .await
        .map_err(FetchError::unreadable)?;
    let size = object.content_length().and_then(|size| u64::try_from(size).ok());
    let most = listed_size + GROWTH_BYTES_MAX;
    if size.is_none_or(|size| size > most) {
        return Err(FetchError::TooLarge(most));
    }
    let bytes = object.body.collect().await.map_err(FetchError::unreadable)?.to_vec();
    Ok(Document { name: key, bytes })
}
