//! Each function of the stack in Lambda, and all of them on your machine.

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), tailcar::Failed> {
    approvals::pipeline(Box::leak(Box::default())).run().await
}
