"""The checks that install a tool, or compile the dependencies with other features."""
