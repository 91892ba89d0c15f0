"""Keeps text from outside, such as an error that quotes a payload, from forging a line of the log or steering a terminal."""

import re

# Matches the characters that a terminal would act on: control characters, line breaks, and changes of the text's direction.
CONTROL_CHARACTERS = re.compile(r"[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")


def one_line(text: str) -> str:
    """Returns `text` with its control characters and line breaks escaped as in a Python string."""
    return CONTROL_CHARACTERS.sub(lambda found: found[0].encode("unicode_escape").decode(), text)
