"""The tests of `python/tests`, with other drivers and behind a pooler."""
