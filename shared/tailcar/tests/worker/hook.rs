//! The hook around each attempt.

use std::cell::RefCell;
use std::sync::Mutex;

use sqlx::PgConnection;
use tailcar::Hook;

use super::fixtures::*;

thread_local! {
    static CURRENT: RefCell<Option<String>> = const { RefCell::new(None) };
}

struct Watch {
    trace: String,
    ends: Arc<Mutex<Vec<String>>>,
}

impl Hook for Watch {
    fn enter(&self, step: &mut dyn FnMut()) {
        assert!(self.trace != "hook panics");
        CURRENT.set(Some(self.trace.clone()));
        step();
        step();
        CURRENT.set(None);
    }

    fn end(&self, failure: Option<&Failure>) {
        let end = failure.map_or("done".to_owned(), ToString::to_string);
        self.ends.lock().unwrap().push(format!("{}: {end}", self.trace));
        panic!("too late");
    }
}

async fn behave(tx: &mut PgConnection, job: Job<Once>) -> anyhow::Result<()> {
    tokio::task::yield_now().await;
    match CURRENT.with_borrow(Clone::clone).as_deref() {
        Some("commit fails") => _ = sqlx::query("insert into effect values (1), (1)").execute(tx).await?,
        Some("fails") => anyhow::bail!("no"),
        Some("hangs") => std::future::pending().await,
        Some("panics") => panic!("no"),
        _ => assert_eq!(job.trace_header(), Some("hook panics")),
    }
    Ok(())
}

#[testkit::test(OwnSchema, medium)]
async fn hook_surrounds_its_own_job_sees_how_it_ends_and_changes_nothing_in_a_worker_or_a_batch(db: PgPool) {
    const ENDS: [&str; 5] = [
        "commit fails: error returned from database: duplicate key",
        "fails: no",
        "hangs: it was stopped at its type's timeout",
        "hook panics: done",
        "panics: the handler panicked: no",
    ];
    execute(&db, "create table effect (id integer unique initially deferred)").await;
    for is_worker in [false, true] {
        execute(&db, "delete from job").await;
        let traced = ENDS.map(|end| Once {}.key(end).trace_header(end.split(':').next()));
        tailcar::enqueue_all(&mut db.acquire().await.unwrap(), traced).await.unwrap();
        let ends = Arc::default();
        let seen: Arc<Mutex<Vec<String>>> = Arc::clone(&ends);
        let jobs = move || {
            Pipeline::new().transaction(behave).timeout("once", LEASE).around(move |job| {
                assert!(
                    job.job_type() == "once" && job.payload.is_object() && job.finish_statement().is_err()
                );
                Watch { trace: job.trace_header().unwrap().to_owned(), ends: Arc::clone(&ends) }
            })
        };
        let finished = until_true(&db, "select count(finished_at) = count(*) from jobs");

        if is_worker {
            Worker::new(pool(&db, 8), jobs).run_until(finished).await.unwrap();
        } else {
            Box::pin(jobs().run_until(&pool(&db, 8), finished)).await.unwrap();
        }

        assert_eq!(
            text(&db, "select trace_header from tailcar_job_detail where status = 'SUCCEEDED'").await,
            "hook panics"
        );
        let mut seen = seen.lock().unwrap();
        seen.sort();
        assert!(
            seen.len() == 5 && seen.iter().zip(ENDS).all(|(seen, end)| seen.starts_with(end)),
            "{seen:?}"
        );
    }
}
