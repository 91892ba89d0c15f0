//! Stands in for `tokio::signal`. The workspace lacks that feature, and with it Cargo would compile sqlx and the AWS
//! SDK again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub async fn ctrl_c() -> std::io::Result<()> {
    let is_pressed = Arc::new(AtomicBool::new(false));
    signal_hook::flag::register(signal_hook::consts::SIGINT, Arc::clone(&is_pressed))?;
    while !is_pressed.load(Ordering::Relaxed) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}
