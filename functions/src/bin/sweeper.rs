//! Sweeper: deletes unused objects, and audits the bucket on request.
//!
//! Invoked on a schedule, or with `{"audit": {}}`. Returns what it did or found.

use tailcar::serve::{self, Failed};

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    serve::sweeper().await
}
