//! Operator: carries out people's actions on jobs and destinations, such as a redrive, a cancellation or a pause.
//!
//! Invoked by signed requests to its URL, or directly by tools. An invalid request changes nothing, and its error says what is
//! wrong.

use tailcar::api;
use tailcar::serve::Failed;

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    api::link_home("Market");
    api::operator().await
}
