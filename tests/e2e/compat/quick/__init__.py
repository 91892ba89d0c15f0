"""The checks that reuse the dependencies which `make test` has compiled."""
