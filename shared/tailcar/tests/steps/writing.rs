//! Every way to write a job either applies its options for parts or refuses them.

use std::assert_matches;

use tailcar::{Cancellation, Difference, Error, add_parts};

use super::fixtures::*;
use super::parents::{Chunk, Summary};

const JOBS: &str = "select count(*) from job";

fn nested(levels: usize) -> JobRequest {
    (0..levels).fold(Chunk::Succeeds.into(), |part, _| JobRequest::from(Summary {}).parts([part]))
}

fn difference(error: Error) -> (JobId, Difference) {
    let Error::Conflict(conflict) = error else { panic!("{error:?}") };
    (conflict.id, conflict.difference)
}

#[testkit::test(OwnSchema)]
async fn misplaced_option_is_refused_by_every_writer_before_any_statement(db: PgPool) {
    let (plain, mut tx) = (|| Summary {}.key("a"), db.begin().await.unwrap());
    for (request, reason) in [
        (plain().size(2), "is not a part"),
        (plain().count_dead_parts(), "is not a parent"),
        (plain().parts([Chunk::Succeeds.key("b").size(u64::MAX)]), "its size must be"),
        (plain().parts([Chunk::Succeeds.key("")]), "its key is empty"),
        (nested(11), "only 10 levels"),
    ] {
        let enqueued = tailcar::enqueue_all(&mut tx, [plain(), request.clone()]).await;
        for error in [request.statement().unwrap_err(), enqueued.unwrap_err()] {
            assert_matches!(&error, Error::Payload(invalid) if invalid.reason.contains(reason), "{error}");
        }
    }
    let scheduled = plain().parts([Chunk::Succeeds]).schedule(&mut tx, "0 9 * * *", "UTC").await;
    assert_matches!(scheduled, Err(Error::Schedule(_)));

    nested(10).enqueue(&mut tx).await.unwrap();
    tx.commit().await.unwrap();
    assert_eq!(text(&db, JOBS).await, "11");
}

#[testkit::test(OwnSchema)]
async fn statement_for_another_driver_writes_the_parts_and_its_repeat_writes_none(db: PgPool) {
    for is_new in [true, false] {
        let statement = Summary {}.key("a").parts([Chunk::Succeeds.group("g").size(5)]).statement().unwrap();
        let row: (String, bool) =
            sqlx::query_as(statement.sql).bind(statement.parameter).fetch_one(&db).await.unwrap();
        assert_eq!(row.1, is_new);
    }

    let status = Summary::status(&db, "a").await.unwrap().unwrap();
    assert_eq!((status.state, status.progress), (JobState::Waiting, Some(Progress::new(0, 5))));
    assert_eq!(text(&db, JOBS).await, "2");
}

#[testkit::test(OwnSchema)]
async fn key_of_another_job_is_a_conflict_unless_it_is_ignored(db: PgPool) {
    let (stray, plain) = (Chunk::Succeeds.key("stray"), Summary {}.key("plain"));
    let mut connection = db.acquire().await.unwrap();
    tailcar::enqueue_all(&mut connection, [stray.clone(), plain.clone()]).await.unwrap();

    let of_parent = plain.clone().parts([Chunk::Succeeds]).enqueue(&mut connection).await;
    let of_part = Summary {}.key("a").parts([stray.clone()]).enqueue(&mut connection).await;

    assert_eq!(difference(of_parent.unwrap_err()), (plain.id(), Difference::Parts));
    assert_eq!(difference(of_part.unwrap_err()), (stray.id(), Difference::Parent));
    assert_eq!(text(&db, JOBS).await, "2");
    let parent = enqueue(&db, Summary {}.key("a").parts([stray.ignore_conflict()])).await;
    assert_eq!(status(&db, &parent).await.parts.unwrap().total, 0);
}

#[testkit::test(OwnSchema)]
async fn parts_are_added_and_cancelled_only_while_their_parent_waits(db: PgPool) {
    let (first, mut connection) = (Chunk::Succeeds.key("first"), db.acquire().await.unwrap());
    let parent = enqueue(&db, Summary {}.key("a").parts([first.clone()])).await;

    let added = add_parts(&mut connection, &parent, [first, Chunk::Succeeds.key("second")]).await.unwrap();
    let cancelled = Summary::cancel(&mut connection, "a").await.unwrap();

    assert_eq!(added.iter().map(|part| part.is_new).collect::<Vec<_>>(), [false, true]);
    assert_eq!(cancelled, Cancellation::Cancelled { was: JobState::Waiting });
    assert_eq!(status(&db, &added[1].id).await.state, JobState::Cancelled);
    for gone in [parent, Summary {}.key("unknown").id()] {
        let refused = add_parts(&mut connection, &gone, [Chunk::Succeeds]).await.unwrap_err();
        assert_matches!(&refused, Error::Parts(why) if why.contains("no part can be added"), "{refused}");
        assert_matches!(Failure::from(refused), Failure::Permanent { .. });
        assert_eq!(tailcar::cancel_parts(&mut connection, &gone).await.unwrap(), None);
    }
}
