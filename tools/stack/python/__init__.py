"""Tests, type checks, wheels and the benchmark of the Python library."""
