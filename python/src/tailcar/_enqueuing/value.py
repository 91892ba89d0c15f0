"""Encodes results and checkpoints as JSON and back, by the rules for payloads, but for any type that pydantic knows."""

from functools import cached_property, partial
from typing import Any, Generic, TypeVar

from pydantic import BaseModel, TypeAdapter, ValidationError

from .._errors import PayloadError
from .payload import COMPACT, comparable, faults_of, stable_json

V = TypeVar("V")

BYTES_MAX = 64 * 1024


class ValueCodec(Generic[V]):
    def __init__(self, noun: str, declared: Any) -> None:
        """`noun` is what error messages call the value."""
        self._noun, self._declared = noun, declared
        self._is_model = type(declared) is type(BaseModel) and issubclass(declared, BaseModel)

    @cached_property
    def adapter(self) -> TypeAdapter[V]:
        # The adapter is built at its first use, since the type may refer to one that is defined after the job type.
        return TypeAdapter(self._declared)

    def encode(self, value: object) -> str:
        """Raises `PayloadError` unless `decode` would return the same value."""
        dump = partial(self.adapter.dump_python, value, by_alias=True, round_trip=True, warnings="error")  # type: ignore[arg-type]
        try:
            plain = dump(mode="json")
        except ValueError:
            # pydantic's message quotes the value, which may be confidential.
            raise PayloadError(f"the {self._noun}, of type {type(value).__name__}, cannot be stored as {self._name()}") from None
        try:
            text = COMPACT.encode(plain)
            if len(text) <= BYTES_MAX:
                text = stable_json(plain, dump())
            size = len(text.encode())
        except ValueError as error:
            raise PayloadError(f"the {self._noun} cannot be serialized as JSON: {error}") from None
        if size > BYTES_MAX:
            raise PayloadError(f"the {self._noun} exceeds 64 KiB ({size} bytes); store the data elsewhere and return a reference")
        if comparable(self.decode(text)) != comparable(value):
            raise PayloadError(f"the {self._noun} would have a different value when it is read as {self._name()}")
        return text

    def decode(self, text: str) -> V:
        try:
            return self.adapter.validate_json(text, strict=None if self._is_model else True)
        except ValidationError as error:
            raise PayloadError(f"the {self._noun} does not match {self._name()}: {faults_of(error)}") from None

    def _name(self) -> str:
        return str(getattr(self._declared, "__name__", self._declared))
