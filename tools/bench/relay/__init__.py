"""Measures the deployed relay with the share of a core that Lambda gives each size of memory."""
