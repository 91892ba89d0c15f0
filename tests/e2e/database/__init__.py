"""Tests in Rust that need a special PostgreSQL: with TLS, a pooler, Citus, or of another version."""
