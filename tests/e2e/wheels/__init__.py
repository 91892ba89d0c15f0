"""Uses the wheels as a team without Rust does."""
