"""Tests the pipeline with a real language model on this machine."""
