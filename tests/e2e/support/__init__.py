"""What the tests of several folders need."""
