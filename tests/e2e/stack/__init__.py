"""Tests of the local stack's code and of template.yaml."""
