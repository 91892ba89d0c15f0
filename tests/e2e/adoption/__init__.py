"""Tests Tailcar from outside: in a service that has its own repository, lock file, tables and drivers."""
