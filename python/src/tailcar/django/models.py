"""This module is empty on purpose. Django sends `pre_migrate` only for an app that has a `models` module."""
