"""A deploy on the emulator to follow by hand: see README.md."""
