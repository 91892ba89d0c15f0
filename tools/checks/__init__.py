"""The parts of `make check` for Python, and for a service that only enqueues."""
