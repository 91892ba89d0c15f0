"""Tests that need a PostgreSQL with TLS or with a pooler in front of it."""
