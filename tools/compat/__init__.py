"""Checks the promises of docs/compatibility.md against the last release."""
