//! Makes extraction slow and unreliable on purpose, to see that the collector is not affected.
//!
//! A hash of job and attempt decides which attempts fail, so that a rehearsal can be repeated. A job that
//! failed once has the same chance as any other at its next attempt.

use tailcar::job::identity::sha256_hex;
use tailcar::{Failure, JobId};

use crate::config::Extraction;

/// Waits and fails as `extraction` configures; by default it does neither.
pub async fn rehearse(extraction: &Extraction, job_id: &JobId, attempt: i32) -> Result<(), Failure> {
    if !extraction.rehearsal_delay.is_zero() {
        tokio::time::sleep(extraction.rehearsal_delay).await;
    }
    if draw(job_id, attempt) < extraction.rehearsal_failure_ratio {
        return Err(Failure::transient("a rehearsed failure"));
    }
    Ok(())
}

/// A number from 0 to below 1, always the same for one attempt.
fn draw(job_id: &JobId, attempt: i32) -> f64 {
    let digest = sha256_hex(format!("{job_id}:{attempt}").as_bytes());
    let number = u32::from_str_radix(&digest[..8], 16).unwrap_or(u32::MAX);
    f64::from(number) / (f64::from(u32::MAX) + 1.0)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tailcar::Identity;

    use super::*;

    async fn failures(ratio: f64, attempt: i32) -> Vec<usize> {
        let extraction = Extraction { rehearsal_delay: Duration::ZERO, rehearsal_failure_ratio: ratio };
        let mut failed = Vec::new();
        for number in 0..1_000 {
            let job_id = Identity::new("news").integer("number", number).job_id();
            if rehearse(&extraction, &job_id, attempt).await.is_err() {
                failed.push(usize::try_from(number).unwrap());
            }
        }
        failed
    }

    #[tokio::test]
    async fn ratio_is_the_share_that_fails_and_the_same_ones_each_time() {
        let failed = failures(0.1, 1).await;
        assert!((60..140).contains(&failed.len()), "{}", failed.len());
        assert_eq!(failures(0.1, 1).await, failed);
    }

    #[tokio::test]
    async fn next_attempt_is_drawn_anew() {
        assert_ne!(failures(0.1, 2).await, failures(0.1, 1).await);
    }

    #[tokio::test]
    async fn ratio_of_nothing_never_fails_and_of_one_always() {
        assert_eq!(failures(0.0, 1).await.len(), 0);
        assert_eq!(failures(1.0, 1).await.len(), 1_000);
    }
}
