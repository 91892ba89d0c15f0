"""Builds with what users may have: the oldest Rust that Cargo.toml allows, and the newest crates."""
