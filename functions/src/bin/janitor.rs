//! Janitor: deletes events and jobs whose retention is over.
//!
//! Invoked on a schedule; ignores its input. Returns what it deleted.

use tailcar::serve::{self, Failed};

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    serve::janitor().await
}
