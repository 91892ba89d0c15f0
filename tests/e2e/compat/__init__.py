"""Checks the promises of docs/reference.md against the releases."""
