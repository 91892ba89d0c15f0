//! Stored schedules, which a service sets at run time. `protocol/periodic.rs` has the declared ones.

mod editing;
mod expressions;
mod failing;
mod fixtures;
mod racing;
mod ticks;
mod zone_rules;

mod needs_session {
    mod permissions;
}
