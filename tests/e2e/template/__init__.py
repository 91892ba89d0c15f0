"""Tests of template.yaml as AWS sees it."""
