//! Seeded sequences of everything that can happen to parents, parts and steps, on the real statements. After each move, every job
//! must be in the state that a model in memory has. `MODEL_SEED` and `MODEL_CASES` choose other cases.

use std::collections::BTreeMap;

use super::fixtures::*;

const CASES: u64 = 12;
const MOVES: usize = 120;

#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Waiting,
    Queued,
    Succeeded,
    Dead,
    Dismissed,
    Cancelled { with_parent: bool },
}

struct Job {
    key: String,
    state: State,
    parent: Option<usize>,
    steps: u32,
    /// For a parent, whether it counts dead parts.
    counts_dead: Option<bool>,
    /// How its parts had ended at its release.
    frozen: Option<[usize; 3]>,
}

#[derive(Default)]
struct Model(Vec<Job>);

impl Model {
    fn add(&mut self, key: String, parent: Option<usize>, counts_dead: Option<bool>) {
        let state = if counts_dead.is_some() { State::Waiting } else { State::Queued };
        self.0.push(Job { key, state, parent, steps: 0, counts_dead, frozen: None });
    }

    fn parts_of(&self, parent: usize) -> Vec<usize> {
        (0..self.0.len()).filter(|&job| self.0[job].parent == Some(parent)).collect()
    }

    fn counts(&self, parent: usize) -> [usize; 3] {
        let count = |is: fn(State) -> bool| {
            self.parts_of(parent).into_iter().filter(|&job| is(self.0[job].state)).count()
        };
        self.0[parent].frozen.unwrap_or([
            count(|state| state == State::Succeeded),
            count(|state| matches!(state, State::Dead | State::Dismissed)),
            count(|state| matches!(state, State::Cancelled { .. })),
        ])
    }

    fn is_unreleased(&self, job: usize) -> bool {
        self.0[job].counts_dead.is_some() && self.0[job].frozen.is_none()
    }

    fn may_return(&self, job: usize) -> bool {
        self.0[job].parent.is_none_or(|parent| self.0[parent].state == State::Waiting)
    }

    fn release(&mut self) {
        let is_open = |parent: &Job, part: &Job| match part.state {
            State::Dead => parent.counts_dead == Some(false),
            state => matches!(state, State::Waiting | State::Queued),
        };
        for job in 0..self.0.len() {
            if self.0[job].state == State::Waiting
                && !self.parts_of(job).iter().any(|&part| is_open(&self.0[job], &self.0[part]))
            {
                (self.0[job].frozen, self.0[job].state) = (Some(self.counts(job)), State::Queued);
            }
        }
    }

    fn cancel(&mut self, job: usize, with_parent: bool) {
        match self.0[job].state {
            State::Succeeded | State::Cancelled { .. } => return,
            State::Dismissed if with_parent => return,
            State::Waiting => self.parts_of(job).into_iter().for_each(|part| self.cancel(part, true)),
            _ => {}
        }
        self.0[job].state = State::Cancelled { with_parent };
    }

    fn revive(&mut self, job: usize) {
        self.0[job].state = if self.is_unreleased(job) { State::Waiting } else { State::Queued };
        for part in self.parts_of(job) {
            if self.is_unreleased(job) && self.0[part].state == (State::Cancelled { with_parent: true }) {
                self.revive(part);
            }
        }
    }

    fn describe(&self, job: usize) -> (String, String) {
        let Job { key, state, steps, counts_dead, .. } = &self.0[job];
        let state = match state {
            State::Dismissed => "dead".to_owned(),
            State::Cancelled { .. } => "cancelled".to_owned(),
            other => format!("{other:?}").to_lowercase(),
        };
        let counts = counts_dead.map_or_default(|_| format!(" {:?}", self.counts(job)));
        (key.clone(), format!("{state} {steps}{counts}"))
    }
}

/// Makes one move in the database and in the model, if it applies to `job`.
async fn make_move(outbox: &Outbox, model: &mut Model, job: usize, choice: u32) {
    let (key, state, new) = (model.0[job].key.clone(), model.0[job].state, model.0.len().to_string());
    let has_died = matches!(state, State::Dead | State::Dismissed | State::Cancelled { .. });
    match choice {
        0..=3 if state == State::Queued => {
            outbox.succeed(&key).await;
            model.0[job].state = State::Succeeded;
        }
        4 | 5 if state == State::Queued => {
            outbox.kill(&key).await;
            model.0[job].state = State::Dead;
        }
        6 if state == State::Queued => {
            try_step(&outbox.db, &outbox.start(&key).await, json!({"checkpoint": 0})).await.unwrap();
            model.0[job].steps += 1;
        }
        0..=2 if has_died => {
            assert_eq!(outbox.try_revive(&key).await.is_ok(), model.may_return(job));
            if model.may_return(job) {
                model.revive(job);
            }
        }
        3 | 4 if state == State::Dead => {
            outbox.dismiss(&key).await;
            model.0[job].state = State::Dismissed;
        }
        0..=5 if model.0[job].counts_dead.is_some() => {
            let counts_dead = [None, None, Some(false), Some(true)][choice as usize % 4];
            let added = counts_dead.map_or(part(&new), |counts| {
                with(
                    with(part(&new), "parts", json!([])),
                    "dead_parts",
                    if counts { "count" } else { "hold" },
                )
            });
            assert_eq!(try_add(&outbox.db, &key, json!([added])).await.is_ok(), state == State::Waiting);
            if state == State::Waiting {
                model.add(new, Some(job), counts_dead);
            }
        }
        7 => {
            outbox.cancel(&key).await;
            model.cancel(job, false);
        }
        8 if model.0[job].counts_dead.is_none() => {
            let parent = model.0[job].parent.filter(|_| model.may_return(job));
            model.0[job].parent.take_if(|_| parent.is_some());
            if matches!(state, State::Cancelled { .. }) {
                model.0[job].state = State::Cancelled { with_parent: false };
            }
            model.add(outbox.copy(&key).await, parent, None);
        }
        9 => {
            try_parent(&outbox.db, &new, json!([]), "hold").await.unwrap();
            model.add(new, None, Some(false));
        }
        10 => {
            outbox.admit().await;
            model.release();
        }
        _ => {}
    }
}

#[testkit::test(OwnSchema, medium)]
async fn parents_parts_and_steps_follow_the_model_through_any_sequence_of_moves(db: PgPool) {
    let setting = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let (outbox, first) = (Outbox::new(db, &[], &[]).await, setting("MODEL_SEED", 0));
    let states = "select job_key, concat_ws(' ', state, steps, case when parts is not null then
                         jsonb_build_array(parts -> 'succeeded', parts -> 'dead', parts -> 'cancelled') end)
                    from job, tailcar_job_status(job_id)";
    let mut released_with_parts = 0;
    for seed in first..first + setting("MODEL_CASES", CASES) {
        let (mut random, mut model) = (fastrand::Rng::with_seed(seed), Model::default());
        outbox.execute("delete from job").await;
        try_parent(&outbox.db, "0", parts(&["1", "2"]), "hold").await.unwrap();
        for (key, parent, counts_dead) in
            [("0", None, Some(false)), ("1", Some(0), None), ("2", Some(0), None)]
        {
            model.add(key.to_owned(), parent, counts_dead);
        }
        for number in 0..MOVES {
            let (job, choice) = (random.usize(..model.0.len()), random.u32(..11));
            Box::pin(make_move(&outbox, &mut model, job, choice)).await;
            let found: Vec<(String, String)> = sqlx::query_as(states).fetch_all(&outbox.db).await.unwrap();
            let expected: BTreeMap<_, _> = (0..model.0.len()).map(|job| model.describe(job)).collect();
            assert_eq!(
                BTreeMap::from_iter(found),
                expected,
                "MODEL_SEED={seed}, move {number}: {choice} on {job}"
            );
        }
        outbox.assert_consistent().await;
        released_with_parts +=
            model.0.iter().filter(|job| job.frozen.is_some_and(|counts| counts != [0; 3])).count();
    }
    assert!(released_with_parts > 0);
}
