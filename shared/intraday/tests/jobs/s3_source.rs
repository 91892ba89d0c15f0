//! An S3 prefix as a source, read with the SDK from an emulator.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use aws_sdk_s3::Client;
use aws_sdk_s3::config::interceptors::BeforeTransmitInterceptorContextRef;
use aws_sdk_s3::config::{ConfigBag, Intercept, RuntimeComponents};
use aws_sdk_s3::error::BoxError;
use intraday::config::location::BUNDLED;
use intraday::config::{Config, InputSource, Location, Pace};
use intraday::input::records::Shape;
use intraday::input::sources::{Fetched, Fetcher, FileKind, Wanted, WantedFiles};

/// More than any source in these tests needs.
const MOST: Duration = Duration::from_secs(30);

/// A new bucket and a client for it.
async fn bucket() -> (Client, String) {
    assert!(
        std::env::var_os("AWS_ENDPOINT_URL").is_some(),
        "run it with `make test`, which starts an emulator"
    );
    let s3 = tailcar::lambda::aws::s3(&tailcar::lambda::aws::load().await);
    let bucket = format!("source-{}", uuid::Uuid::new_v4());
    s3.create_bucket().bucket(&bucket).send().await.unwrap();
    (s3, bucket)
}

async fn put(s3: &Client, bucket: &str, key: &str, body: &str) {
    s3.put_object().bucket(bucket).key(key).body(body.as_bytes().to_vec().into()).send().await.unwrap();
}

async fn fetch(s3: Client, bucket: &str, prefix: &str) -> Fetched {
    fetch_with(&Fetcher::new(s3).unwrap(), bucket, prefix).await
}

async fn fetch_with(fetcher: &Fetcher, bucket: &str, prefix: &str) -> Fetched {
    let location = Location::S3 { bucket: bucket.to_owned(), prefix: prefix.to_owned() };
    let source = InputSource {
        subfolders: false,
        name: "s".to_owned(),
        location,
        shape: Shape::default(),
        timeout: Duration::from_secs(10),
        max_bytes: 100,
        guid_is_identity: false,
        stable_guids: false,
        pace: Pace::default(),
        warnings: Vec::new(),
    };
    let config = Config::load(BUNDLED).unwrap();
    let files = WantedFiles { kind: FileKind::Bars, since: chrono::DateTime::UNIX_EPOCH };
    let wanted = Wanted { files, until: chrono::Utc::now(), dataset: &config.datasets[0] };
    fetcher.fetch(&source, wanted, MOST).await
}

/// Counts the objects that a client reads.
#[derive(Clone, Debug, Default)]
struct Reads(Arc<AtomicUsize>);

impl Intercept for Reads {
    fn name(&self) -> &'static str {
        "Reads"
    }

    fn read_before_transmit(
        &self,
        context: &BeforeTransmitInterceptorContextRef<'_>,
        _: &RuntimeComponents,
        _: &mut ConfigBag,
    ) -> Result<(), BoxError> {
        self.0.fetch_add(usize::from(context.request().uri().contains("x-id=GetObject")), Ordering::Relaxed);
        Ok(())
    }
}

fn messages(fetched: &Fetched) -> Vec<String> {
    fetched.errors.kept.iter().map(ToString::to_string).collect()
}

#[tokio::test]
async fn prefix_brings_its_objects_by_key_and_names_what_it_leaves_out() {
    let (s3, bucket) = bucket().await;
    for (key, body) in [
        ("bars/b c+ü%.csv", "2"),
        ("bars/a.csv", "1"),
        ("bars/", ""),
        ("bars/feed.xml", "news"),
        ("bars/large.csv", &"x".repeat(101)),
        ("elsewhere/a.csv", "not ours"),
    ] {
        put(&s3, &bucket, key, body).await;
    }

    let fetched = fetch(s3, &bucket, "bars/").await;

    let found: Vec<_> = fetched
        .documents
        .iter()
        .map(|document| (document.name.as_str(), document.bytes.as_slice()))
        .collect();
    assert_eq!(found, [("bars/a.csv", &b"1"[..]), ("bars/b c+ü%.csv", b"2")]);
    assert!(fetched.incomplete);
    let [source, file] = messages(&fetched).try_into().unwrap();
    assert_eq!(source, "s: some of its files were skipped");
    assert!(file.starts_with("s/large.csv: "), "{file}");
}

#[tokio::test]
async fn bucket_that_is_not_there_fails_its_source_by_name() {
    let (s3, bucket) = bucket().await;
    s3.delete_bucket().bucket(&bucket).send().await.unwrap();

    let fetched = fetch(s3, &bucket, "bars/").await;

    assert!(fetched.incomplete);
    let [error] = messages(&fetched).try_into().unwrap();
    assert!(error.contains("NoSuchBucket"), "{error}");
}

#[tokio::test]
async fn object_that_has_not_changed_is_read_only_once() {
    let (s3, bucket) = bucket().await;
    put(&s3, &bucket, "bars/a.csv", "1").await;
    put(&s3, &bucket, "bars/b.csv", "1").await;
    let reads = Reads::default();
    let counted = s3.config().to_builder().interceptor(reads.clone()).build();
    let fetcher = Fetcher::new(Client::from_conf(counted)).unwrap();

    for (b, total) in [("1", 2), ("1", 2), ("2", 3)] {
        put(&s3, &bucket, "bars/b.csv", b).await;
        let fetched = fetch_with(&fetcher, &bucket, "bars/").await;
        let bodies: Vec<_> = fetched.documents.iter().map(|document| document.bytes.as_slice()).collect();
        assert_eq!(bodies, [b"1", b.as_bytes()]);
        assert_eq!(reads.0.load(Ordering::Relaxed), total);
    }
}
