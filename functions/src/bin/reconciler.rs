//! Reconciler: finds jobs whose message was lost, and has the relay send another.
//!
//! Invoked on a schedule; ignores its input. Returns what it did.

use tailcar::serve::{self, Failed};

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    serve::reconciler().await
}
