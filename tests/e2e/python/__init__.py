"""The Python library with other drivers, behind a pooler, and over TLS."""
