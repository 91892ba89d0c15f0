"""Masks the values that libraries quote in an error, before it is stored or logged.

HTTP clients and database drivers quote the URL that failed, with its API key or password. `tests/masking.toml` has those cases,
which the Rust library is tested against too. SQLAlchemy, PostgreSQL and pydantic quote the data that they have refused.
"""

import logging
import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from traceback import format_exception

MASK = "***"
# A URL ends at white space, at a character that quotes it, or at an escaped line break.
WORD = re.compile(r'(?:[^\s"<>`\\]|\\(?!n))+')
# At the end of a word, these belong to the sentence around the URL.
PUNCTUATION = ")]}'.,:;\\"
# Only a slash is required before the query, since some clients quote a path without its host. A fragment can hold a token too.
BEFORE_QUERY = re.compile(r"[^/]*/[^?#]*[?#]")
# The user of an HTTP URL is often a token, so it is masked as well.
HTTP_LOGIN = re.compile(r"(https?://)[^/?#]*@", re.IGNORECASE | re.ASCII)
# A colon that is not followed by a port.
BEFORE_PASSWORD = re.compile(r"://[^/?#:\[]*:(?![0-9]+[/?#])")
# The URL of a webhook is a secret by a random part of its path.
PATH_PART = re.compile(r"(?<=/)[A-Za-z0-9_:-]{20,}(?=[/?#]|$)")
# Each pattern's group is kept, and the rest is a value. That may contain any character, so it is taken to reach as far as it could.
QUOTED_VALUES = [
    re.compile(pattern)
    for pattern in (
        r"(\[(?:SQL )?parameters: ).*(?=\])",
        # A failed subprocess is quoted with its arguments, such as a connection string. A URL's query is masked further below.
        r"(?i)((?<![?&])password=)[^\s'\"]+",
        r"(input_value=).*(?=, input_type=)",
        r"(?s)(Failing row contains \().*(?=\)\.)",
        r"(?s)(\b[Kk]ey \(.*?\)=\().*(?=\) (?:already exists|is not present|is still referenced|is duplicated)|\)\.)",
        r'(?s)((?:invalid input (?:syntax|value) for [^:]+|out of range|malformed \w+ literal): ").*?(?="(?:$|\n|\\n))',
        r'(\bvalue ").*(?=" is out of range)',
        r'(DETAIL:  Token ").*(?=" is invalid)',
        r"(invalid input for query argument \$\d+: ).*",
        # Django and psycopg2 put the parameters into the statement, of which PostgreSQL quotes the line that failed.
        r"(\bLINE \d+: ).*",
        r"(CONTEXT:  (?:COPY|JSON data)[^:\n]*: ).*",
    )
]


def mask(text: str) -> str:
    for pattern in QUOTED_VALUES:
        text = pattern.sub(rf"\1{MASK}", text)
    return WORD.sub(lambda word: _mask_word(word[0]), text)


def _mask_word(word: str) -> str:
    url = word.rstrip(PUNCTUATION)
    return PATH_PART.sub(_mask_token, _mask_login(_mask_query(url))) + word[len(url) :]


def _mask_query(url: str) -> str:
    if not (before := BEFORE_QUERY.match(url)):
        return url
    pairs = (pair.partition("=") for pair in url[before.end() :].split("&"))
    return before[0] + "&".join(name + equals + (value and MASK) for name, equals, value in pairs)


def _mask_login(url: str) -> str:
    url = HTTP_LOGIN.sub(rf"\1{MASK}@", url)
    # The password reaches to the last @, since it may contain any character that nobody has percent-encoded.
    login, _, host = url.rpartition("@")
    before = BEFORE_PASSWORD.search(login)
    return f"{login[: before.end()]}{MASK}@{host}" if before else url


def _mask_token(part: re.Match[str]) -> str:
    # Hexadecimal ids lack one of the two cases, and names in camel case have few capitals and digits.
    name = part[0]
    is_token = name not in (name.lower(), name.upper()) and 4 * len(re.findall("[A-Z0-9]", name)) >= len(name)
    return MASK if is_token else name


def mask_record(record: logging.LogRecord) -> bool:
    """A logging filter that masks the record's message and its exception."""
    if (masked := mask(record.getMessage())) != record.getMessage():
        record.msg, record.args = masked, ()
    if record.exc_info and (error := record.exc_info[1]):
        safe = _masked(error)
        record.exc_info = (type(safe), safe, record.exc_info[2])
    return True


@contextmanager
def masking_errors() -> Iterator[None]:
    """Masks an exception that leaves the block, for a caller that logs it."""
    try:
        yield
    except Exception as error:
        if (safe := _masked(error)) is error:
            raise
        raise safe from safe.__cause__


def _masked(error: BaseException) -> BaseException:
    """Returns `error`, or a copy if its traceback would show a secret. The original stays as it is, since the hook gets it too."""
    text = "".join(format_exception(error))
    return error if mask(text) == text else _copy(error, {})


def _copy(error: BaseException, copies: dict[int, BaseException]) -> BaseException:
    """Returns an exception that prints like `error`, with masked messages. Its class is new, since a class can define its text."""
    if id(error) in copies:
        return copies[id(error)]
    kind = type(error)
    names = {"__module__": kind.__module__, "__qualname__": kind.__qualname__}
    copy: BaseException = type(kind.__name__, (Exception,), names)()
    # A member of a group may have the group as its context.
    copies[id(error)] = copy
    with suppress(Exception):
        copy.args = (mask(str(error)),)
    if sys.version_info >= (3, 11) and isinstance(error, BaseExceptionGroup):  # noqa: F821
        members = [_copy(member, copies) for member in error.exceptions]
        copy = copies[id(error)] = type(kind.__name__, (BaseExceptionGroup,), names)(mask(error.message), members)  # noqa: F821
    if notes := getattr(error, "__notes__", None):
        vars(copy)["__notes__"] = [mask(str(note)) for note in notes]
    chained = (error.__cause__, error.__context__)
    copy.__cause__, copy.__context__ = (None if each is None else _copy(each, copies) for each in chained)
    copy.__suppress_context__ = error.__suppress_context__
    return copy.with_traceback(error.__traceback__)
