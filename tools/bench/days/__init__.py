"""Ordinary days of a stack, in real time: backlogs of slow jobs, for `make test-e2e ONLY=days` and `make bench-cost`."""
