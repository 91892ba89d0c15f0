"""The crate as a dependency: its features, the compiler's advice, and other versions of Rust and of libraries."""
