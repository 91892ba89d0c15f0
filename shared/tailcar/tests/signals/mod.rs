//! Sleeps, signals and undo jobs: first their SQL, one move at a time, and then in real hosts.

mod fixtures;
mod hosts;
mod kit;
mod racing;
mod rejecting;
mod undoing;
mod waiting;
