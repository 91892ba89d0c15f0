"""Tests of the local stack's code."""
