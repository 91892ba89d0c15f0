"""Encodes payloads as JSON and decodes them again.

A payload is stored as `jsonb`. If the handler would not get the same values back, the payload is refused before any statement runs.
"""

import dataclasses
import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import datetime, timezone
from decimal import Decimal
from functools import cached_property, partial
from typing import Any, Generic, NamedTuple, TypeVar

from pydantic import BaseModel, TypeAdapter, ValidationError
from pydantic_core import to_jsonable_python

from .._errors import PayloadError

P = TypeVar("P")

BYTES_MAX = 1024 * 1024
COMPACT = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))
# Strings are matched too, so that nothing in them is taken for a number.
STRING_OR_EXPONENT = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"|(?<![\d.])(\d(?:\.\d+)?e[+-]\d+)')
# Most values of a large payload have these types, so the walks over it test for them first.
SCALARS = frozenset({str, int, float, bool, type(None)})


class Encoded(NamedTuple):
    text: str
    unset_fields: str | None
    """JSON that lists the fields that were not set in each pydantic model, by the model's path."""


class Codec(Generic[P]):
    def __init__(self, payload_class: type[P], *, exclude_unset: bool) -> None:
        self._exclude_unset = exclude_unset
        self._is_model = isinstance(payload_class, type) and issubclass(payload_class, BaseModel)
        self._class = payload_class
        if not (self._is_model or (isinstance(payload_class, type) and dataclasses.is_dataclass(payload_class))):
            raise TypeError(f"the payload class must be a dataclass or a pydantic model, not {payload_class!r}")

    @cached_property
    def _adapter(self) -> TypeAdapter[P]:
        # The adapter is built at its first use, since the payload's class may refer to one that is defined after the job type.
        return TypeAdapter(self._class)

    def encode(self, payload: P) -> Encoded:
        if type(payload) is not self._class:
            raise PayloadError(f"expected a payload of type {self._class.__name__}, got {type(payload).__name__}")
        try:
            dump = partial(
                self._adapter.dump_python,
                payload,
                by_alias=True,
                round_trip=True,
                exclude_unset=self._exclude_unset,
                warnings="error",
            )
            plain = dump(mode="json")
            # `stable_json` writes the text that is stored, but takes several times as long as the standard encoder, and its text is
            # never shorter. So if the standard encoder's text is too long already, skip it; the payload is refused below.
            text = COMPACT.encode(plain)
            if len(text) <= BYTES_MAX:
                text = stable_json(plain, dump())
            size = len(text.encode())
        except ValueError as error:
            raise PayloadError(f"the payload cannot be serialized as JSON: {error}") from None
        if not text.startswith("{"):
            raise PayloadError("the payload must be a JSON object")
        if size > BYTES_MAX:
            raise PayloadError(f"the payload exceeds 1 MiB ({size} bytes); store the data elsewhere and pass a reference")
        sent, arrived = _fields(payload), _fields(self.decode(text))
        if changed := [name for name in sent if comparable(sent[name]) != comparable(arrived.get(name))]:
            raise PayloadError(f"the handler would receive a different value for {', '.join(changed)}")
        unset = None if self._exclude_unset else _unset(payload)
        return Encoded(text, json.dumps(unset) if unset else None)

    def decode(self, text: str, unset_fields: str | None = None) -> P:
        payload = self._validate(text)
        if unset_fields:
            unset = json.loads(unset_fields)
            for path, model in _models(payload):
                model.model_fields_set.difference_update(unset.get(path, ()))
        return payload

    def _validate(self, text: str) -> P:
        try:
            # Dataclasses are validated strictly. A pydantic model keeps the strictness that its own configuration sets.
            return self._adapter.validate_json(text, strict=None if self._is_model else True)
        except ValidationError as error:
            raise PayloadError(f"the payload does not match {self._class.__name__}: {faults_of(error)}") from None


def faults_of(error: ValidationError) -> str:
    """Leaves the values out, since the message is logged and they may be confidential."""
    return "; ".join(f"{'.'.join(map(str, fault['loc']))}: {fault['msg']}".removeprefix(": ") for fault in error.errors())


def _unset(payload: object) -> dict[str, list[str]]:
    found = ((path, type(model).model_fields.keys() - model.model_fields_set) for path, model in _models(payload))
    return {path: sorted(names) for path, names in found if names}


def _models(value: object, path: str = "") -> Iterator[tuple[str, BaseModel]]:
    if isinstance(value, BaseModel):
        yield path, value
    if _has_fields(value):
        value = _fields(value)
    for name, each in value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list | tuple) else ():
        if type(each) not in SCALARS:
            yield from _models(each, f"{path}/{name}")


def _has_fields(value: object) -> bool:
    return isinstance(value, BaseModel) or dataclasses.is_dataclass(type(value))


def stable_json(value: Any, original: Any) -> str:
    """Returns `value` as JSON that is the same in every process, and whose values survive `jsonb` unchanged.

    `original` is the same value before pydantic converted it to JSON's types. It tells which lists were sets, and those are sorted
    in place.
    """
    _sort_sets(value, original)
    return _storable(value)


def _sort_sets(value: Any, original: Any) -> None:
    pairs: Iterable[tuple[Any, Any]] = ()
    if isinstance(value, dict) and isinstance(original, dict) and len(value) == len(original):
        pairs = zip(value.values(), original.values(), strict=True)
    elif isinstance(value, list) and isinstance(original, list | tuple) and len(value) == len(original):
        pairs = zip(value, original, strict=True)
    elif isinstance(value, list) and isinstance(original, set | frozenset):
        _sort_set(value, original)
    for item, was in pairs:
        if type(item) not in SCALARS:
            _sort_sets(item, was)


def _sort_set(items: list[Any], original: Iterable[object]) -> None:
    # The two need not be in the same order, so an item that may hold further sets is matched by its content.
    plain = partial(to_jsonable_python, bytes_mode="hex", serialize_unknown=True)
    nested = {_content(plain(was)): was for was in original if isinstance(was, tuple | frozenset)}
    for item in items:
        if isinstance(item, list):
            _sort_sets(item, nested.get(_content(item)))
    items.sort(key=_storable)


def _content(value: object) -> object:
    """Returns a key that is the same for every order of the lists in `value`."""
    return frozenset(Counter(map(_content, value)).items()) if isinstance(value, list) else repr(value)


def _storable(value: object) -> str:
    text = COMPACT.encode(value)
    if "\\u0000" in text.replace("\\\\", ""):
        raise ValueError("PostgreSQL cannot store a string with a NUL character")
    return STRING_OR_EXPONENT.sub(_without_exponent, text)


def _without_exponent(match: re.Match[str]) -> str:
    """Writes a float with a decimal point. `jsonb` would turn 1e16 into plain digits, which come back as an integer."""
    if not match[1]:
        return match[0]
    digits = format(Decimal(match[1]), "f")
    return digits if "." in digits else f"{digits}.0"


def _fields(value: Any) -> dict[str, object]:
    if isinstance(value, BaseModel):
        return dict(value)
    return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}


def comparable(value: object) -> object:
    """Converts `value` into a form that `==` compares field by field, since a dataclass need not define `==` itself."""
    if type(value) in SCALARS:
        return value
    if _has_fields(value):
        return type(value), comparable(_fields(value))
    if isinstance(value, dict):
        return {name: comparable(each) for name, each in value.items()}
    if isinstance(value, list | tuple):
        return list(map(comparable, value))
    if isinstance(value, datetime) and value.utcoffset() is not None:
        # Compare in UTC. In Python, a time in the hour that repeats when the clocks go back equals no time in another zone.
        return value.astimezone(timezone.utc)
    return value
