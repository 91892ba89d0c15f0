"""Tests of the pages in Chromium, against a deployed stack. `make test-pages` runs them."""
