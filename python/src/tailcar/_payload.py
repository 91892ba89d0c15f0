"""A payload on its way through `jsonb`: it reads back equal, or is refused before any statement."""

import dataclasses
import re
from functools import cached_property
from typing import Generic, TypeVar

from pydantic import BaseModel, TypeAdapter, ValidationError

from ._errors import PayloadError

P = TypeVar("P")

BYTES_MAX = 64 * 1024
# Not after a backslash that is itself escaped.
NUL = re.compile(rb"(?<!\\)(\\\\)*\\u0000")


class Codec(Generic[P]):
    def __init__(self, payload_class: type[P]) -> None:
        self._is_model = isinstance(payload_class, type) and issubclass(payload_class, BaseModel)
        self._class = payload_class
        if not (self._is_model or (isinstance(payload_class, type) and dataclasses.is_dataclass(payload_class))):
            raise TypeError(f"a payload's class must be a dataclass or a pydantic model, not {payload_class!r}")

    @cached_property
    def _adapter(self) -> TypeAdapter[P]:
        # Late, since the class may refer to one that is defined after its job type.
        return TypeAdapter(self._class)

    def encode(self, payload: P) -> str:
        if not isinstance(payload, self._class):
            raise PayloadError(f"the payload is a {type(payload).__name__}, not a {self._class.__name__}")
        try:
            text = self._adapter.dump_json(payload, by_alias=True, round_trip=True, warnings="error")
        except ValueError as error:
            raise PayloadError(f"JSON cannot hold the payload: {error}") from None
        if not text.startswith(b"{"):
            raise PayloadError("the payload is not an object in JSON")
        if len(text) > BYTES_MAX:
            raise PayloadError("the payload is longer than 64 KiB; store the data and refer to them")
        if NUL.search(text):
            raise PayloadError("the payload has a text with a NUL, which PostgreSQL cannot store")
        sent, arrived = (self._adapter.dump_python(each) for each in (payload, self.decode(text)))
        if sent != arrived:
            fields = ", ".join(name for name in sent if sent[name] != arrived.get(name))
            raise PayloadError(f"the handler would get another value for {fields}")
        return text.decode()

    def decode(self, text: str | bytes) -> P:
        try:
            # A model says itself how strict it is.
            return self._adapter.validate_json(text, strict=None if self._is_model else True)
        except ValidationError as error:
            # Without the values, since the text is logged.
            faults = "; ".join(f"{'.'.join(map(str, fault['loc']))}: {fault['msg']}" for fault in error.errors())
            raise PayloadError(f"the payload does not fit {self._class.__name__}: {faults}") from None
