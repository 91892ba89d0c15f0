//! Artifacts: no object that is needed is deleted, and no other is forgotten.

use std::assert_matches;
use std::time::Duration;

use sqlx::{PgPool, Postgres, Transaction};
use tailcar::Error;
use tailcar::artifact::audit::{self, AuditReport, AuditRequest};
use tailcar::artifact::objects::Artifacts;
use tailcar::artifact::rows::{
    NewArtifact, announce, mark_deleted, postpone_deletion, read_deletable, reclaim, refer,
};
use tailcar::job::identity::sha256_hex;
use tailcar::lambda::time_left::TimeLeft;

const NOW: Duration = Duration::ZERO;

/// Announces an object. The hash of its content depends only on its key.
async fn announced(db: &PgPool, key: &str) {
    let new = NewArtifact { key, owner: "news", sha256: &sha256_hex(key.as_bytes()), size_bytes: 1 };
    assert_eq!(announce(db, &new).await.unwrap(), key);
}

async fn state(db: &PgPool, key: &str) -> Option<String> {
    let state = sqlx::query_scalar("select state from artifact where key = $1");
    state.bind(key).fetch_optional(db).await.unwrap()
}

#[testkit::test(OwnSchema)]
async fn key_that_nobody_refers_to_is_deleted_twice_and_then_forgotten(db: PgPool) {
    announced(&db, "a").await;
    assert_eq!(reclaim(&db, Duration::from_hours(1), 10).await.unwrap(), 0, "it may still be written");
    assert_eq!(reclaim(&db, NOW, 10).await.unwrap(), 1);

    for _ in 0..2 {
        let keys = read_deletable(&db, 10).await.unwrap();
        assert_eq!(keys, ["a"]);
        mark_deleted(&db, &keys).await.unwrap();
        mark_deleted(&db, &keys).await.unwrap(); // by another sweeper that read the same
        assert!(read_deletable(&db, 10).await.unwrap().is_empty());
        testkit::elapse(&db, Duration::from_hours(24)).await;
    }
    assert_eq!(state(&db, "a").await, None);
}

#[testkit::test(OwnSchema)]
async fn writer_that_comes_after_the_sweeper_is_told_to_begin_again(db: PgPool) {
    announced(&db, "a").await;
    reclaim(&db, NOW, 10).await.unwrap();

    for key in ["a", "never announced"] {
        let error = refer(&db, key).await.unwrap_err();
        assert_matches!(error, Error::ArtifactReclaimed);
    }
}

#[testkit::test(OwnSchema)]
async fn writer_that_fails_again_and_again_leaves_one_object(db: PgPool) {
    let sha256 = sha256_hex(b"content");
    let new = |key| NewArtifact { key, owner: "news", sha256: &sha256, size_bytes: 7 };
    for key in ["a", "b", "c"] {
        assert_eq!(announce(&db, &new(key)).await.unwrap(), "a");
    }

    reclaim(&db, NOW, 10).await.unwrap();
    assert_eq!(announce(&db, &new("d")).await.unwrap(), "d", "not the one that is being deleted");
}

#[testkit::test(OwnSchema)]
async fn row_cannot_refer_to_a_key_that_is_pending(db: PgPool) {
    announced(&db, "a").await;
    let job = r#"select tailcar_enqueue('[{"job_type": "news", "destination": "news", "identity": {}, "payload": {},
                                           "artifact": {"key": "a", "offset": 0, "length": 1}}]')"#;
    let refusal = sqlx::query(job).execute(&db).await.unwrap_err();
    assert_eq!(refusal.as_database_error().unwrap().constraint(), Some("job_artifact_fkey"));

    refer(&db, "a").await.unwrap();
    sqlx::query(job).execute(&db).await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn object_that_s3_refuses_to_delete_keeps_no_other_from_its_turn(db: PgPool) {
    announced(&db, "a").await;
    announced(&db, "b").await;
    reclaim(&db, NOW, 10).await.unwrap();
    let refused = read_deletable(&db, 1).await.unwrap();

    postpone_deletion(&db, &refused).await.unwrap();

    assert_ne!(read_deletable(&db, 1).await.unwrap(), refused);
}

/// The steps of two writers that share one object, and of a sweeper without a grace period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Refer(usize),
    Commit(usize),
    Reclaim,
    Delete,
}

/// Every way to interleave the lists.
fn orders(lists: &[&[Step]]) -> Vec<Vec<Step>> {
    if lists.iter().all(|list| list.is_empty()) {
        return vec![Vec::new()];
    }
    let mut all = Vec::new();
    for (at, list) in lists.iter().enumerate() {
        let Some((first, rest)) = list.split_first() else { continue };
        let mut left = lists.to_vec();
        left[at] = rest;
        all.extend(orders(&left).into_iter().map(|order| [vec![*first], order].concat()));
    }
    all
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn no_order_of_steps_deletes_what_is_needed_or_keeps_what_is_not(db: PgPool) {
        use Step::{Commit, Delete, Reclaim, Refer};
        let writers: [&[Step]; 2] = [&[Refer(0), Commit(0)], &[Refer(1), Commit(1)]];
        let orders = orders(&[writers[0], writers[1], &[Reclaim, Delete, Reclaim, Delete]]);
        assert_eq!(orders.len(), 420);
        for (number, order) in orders.iter().enumerate() {
            let key = number.to_string();
            announced(&db, &key).await;
            let (committed, deleted) = play(&db, &key, order).await;
            assert!(!(committed && deleted), "deleted although somebody needs it: {order:?}");
            reclaim(&db, NOW, 10).await.unwrap();
            let kept = state(&db, &key).await.as_deref() == Some("REFERENCED");
            assert_eq!(kept, committed, "{order:?}");
        }
    }
}

/// Returns whether a writer committed its reference, and whether the object was deleted.
async fn play(db: &PgPool, key: &str, order: &[Step]) -> (bool, bool) {
    let mut open: [Option<Transaction<'_, Postgres>>; 2] = [None, None];
    let (mut committed, mut deleted) = (false, false);
    for step in order {
        match *step {
            Step::Refer(writer) => {
                let mut tx = db.begin().await.unwrap();
                sqlx::query("set local lock_timeout = '1ms'").execute(&mut *tx).await.unwrap();
                // The sweeper has taken the key, or the other writer has locked it: start again under a new
                // key.
                open[writer] = refer(&mut *tx, key).await.is_ok().then_some(tx);
            }
            Step::Commit(writer) => {
                if let Some(tx) = open[writer].take() {
                    tx.commit().await.unwrap();
                    committed = true;
                }
            }
            Step::Reclaim => drop(reclaim(db, NOW, 10).await.unwrap()),
            Step::Delete => {
                deleted |= read_deletable(db, 1_000).await.unwrap().iter().any(|each| each == key);
            }
        }
    }
    (committed, deleted)
}

#[testkit::test(OwnSchema)]
async fn audit_goes_on_after_an_empty_page_that_is_not_the_last(db: PgPool) {
    let list = async |uri: axum::http::Uri| {
        let has = |pair| uri.query().unwrap().split('&').any(|each| each == pair);
        let page = if has("continuation-token=second") {
            "<Contents><Key>artifacts/a</Key><Size>1</Size></Contents><IsTruncated>false</IsTruncated>"
        } else if has("start-after=artifacts%2Fa") {
            "<IsTruncated>false</IsTruncated>"
        } else if has("continuation-token=first") {
            "<IsTruncated>true</IsTruncated><NextContinuationToken>second</NextContinuationToken>"
        } else {
            "<IsTruncated>true</IsTruncated><NextContinuationToken>first</NextContinuationToken>"
        };
        format!("<ListBucketResult>{page}</ListBucketResult>")
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let aws = testkit::secrets_manager::aws_at(&format!("http://{}", listener.local_addr().unwrap()));
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(list)).into_future());
    let bucket = Artifacts::new(tailcar::lambda::aws::s3(&aws), "bucket");
    testkit::artifacts::referenced(&db, "artifacts/a").await;

    let time = TimeLeft::lasting(Duration::from_mins(5));
    let report = audit::run(&db, &bucket, AuditRequest::default(), time).await.unwrap();

    let mut expected = AuditReport::default();
    expected.objects = 1;
    assert_eq!(report, expected);
}
