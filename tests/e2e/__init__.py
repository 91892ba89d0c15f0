"""Tests of the whole system, as its users install, deploy and upgrade it."""
