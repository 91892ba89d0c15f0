"""The manual agrees with the code, and its programs work."""
