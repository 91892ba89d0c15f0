//! Handles Ctrl-C and SIGTERM. The first signal asks a pipeline that runs locally to stop after its running jobs, and the second
//! ends the process at once.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns a future that becomes ready at the first signal. A second signal ends the process from within the signal handler, so
/// it works even while a job's handler blocks the thread.
pub(super) fn interrupted() -> io::Result<impl Future<Output = ()>> {
    let seen = Seen(Arc::default());
    for signal in [SIGINT, SIGTERM] {
        flag::register_conditional_default(signal, Arc::clone(&seen.0))?;
        flag::register(signal, Arc::clone(&seen.0))?;
    }
    Ok(async move {
        while !seen.0.load(Ordering::Relaxed) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        tracing::info!("stopping after the running jobs; press Ctrl-C again to stop now");
    })
}

struct Seen(Arc<AtomicBool>);

/// Sets the flag when the future of `interrupted` is dropped, as if a first signal had arrived. The signal handlers stay
/// installed, and without the flag they would swallow the next signal instead of ending the process.
impl Drop for Seen {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
