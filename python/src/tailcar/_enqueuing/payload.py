"""Encodes payloads, which unlike other values are always objects, and are stored with the names of their unset fields."""

import dataclasses
import json
from collections.abc import Iterator
from typing import TypeVar

from pydantic import BaseModel

from .._errors import PayloadError
from .value import SCALARS, ValueCodec, comparable, fields_of, members

P = TypeVar("P")


class Codec(ValueCodec[P]):
    _bytes_max, _limit = 1024 * 1024, "1 MiB"

    def __init__(self, payload_class: type[P], *, exclude_unset: bool) -> None:
        super().__init__("payload", payload_class)
        self._exclude_unset = exclude_unset
        if not (self._is_model or (isinstance(payload_class, type) and dataclasses.is_dataclass(payload_class))):
            raise TypeError(f"the payload class must be a dataclass or a pydantic model, not {payload_class!r}")

    def pack(self, payload: P) -> tuple[str, str | None]:
        """Returns the payload's JSON, and JSON that lists the fields that were not set in each pydantic model, by its path."""
        if type(payload) is not self.declared:
            raise PayloadError(f"expected a payload of type {self._name}, got {type(payload).__name__}")
        if not (text := self._text(payload, exclude_unset=self._exclude_unset)).startswith("{"):
            raise PayloadError("the payload must be a JSON object")
        sent, arrived = fields_of(payload), fields_of(self.decode(text))
        if changed := [name for name in sent if comparable(sent[name]) != comparable(arrived.get(name))]:
            raise PayloadError(f"the handler would receive a different value for {', '.join(changed)}")
        unset = None if self._exclude_unset else _unset(payload)
        return text, json.dumps(unset) if unset else None

    def unpack(self, text: str, unset_fields: str | None) -> P:
        payload = self.decode(text)
        if unset_fields:
            unset = json.loads(unset_fields)
            for path, model in _models(payload):
                model.model_fields_set.difference_update(unset.get(path, ()))
        return payload


def _unset(payload: object) -> dict[str, list[str]]:
    found = ((path, type(model).model_fields.keys() - model.model_fields_set) for path, model in _models(payload))
    return {path: sorted(names) for path, names in found if names}


def _models(value: object, path: str = "") -> Iterator[tuple[str, BaseModel]]:
    if isinstance(value, BaseModel):
        yield path, value
    for name, each in members(value):
        if type(each) not in SCALARS:
            yield from _models(each, f"{path}/{name}")
