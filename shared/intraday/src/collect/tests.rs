//! The collector with a real database, input folders and artifacts in memory.
//!
//! Each property must hold however often collectors run, also side by side.

mod alarms;
mod bench;
mod coverage;
mod extended;
mod failures;
mod late_news;
mod links;
mod missed_news;
mod news;
mod provider;
mod ranges;
mod undated;
mod unread;
mod windows;
mod wire;

mod long {
    mod silence;
}
