//! Operator: redrives and dismisses dead jobs for people.
//!
//! Invoked by signed requests to its URL, or directly by tools. An invalid request changes nothing, and its error
//! lists everything that is wrong.

use tailcar::api;
use tailcar::serve::Failed;

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    api::link_home("Market");
    api::operator().await
}
