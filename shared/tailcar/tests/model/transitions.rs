//! Properties of the state machine that the reference follows.

use tailcar::JobStatus;
use testkit::transition::Transition;

#[test]
fn only_an_operator_moves_a_terminal_job_and_only_a_dead_one() {
    for from in testkit::jobs::ORDINARY_STATES.into_iter().filter(|status| status.is_terminal()) {
        for transition in Transition::ALL {
            let by_operator = matches!(transition, Transition::Redrive | Transition::Dismiss);
            let legal = from == JobStatus::Dead && by_operator;
            assert_eq!(transition.apply(from).is_ok(), legal, "{from} {transition:?}");
        }
    }
}

#[test]
fn only_a_claimed_job_is_completed_retried_or_released() {
    for from in testkit::jobs::ORDINARY_STATES.into_iter().filter(|status| *status != JobStatus::Claimed) {
        for transition in [Transition::Complete, Transition::Retry, Transition::Release] {
            assert!(transition.apply(from).is_err(), "{from} {transition:?}");
        }
    }
}
