"""Finds out whether one payload class can never read what another writes.

It gives no verdict on a class with anything that could change that, such as an alias or a validator.
"""

from typing import Any

from pydantic import BaseModel, TypeAdapter

# Maps the types of pydantic's core schema to those of JSON.
KINDS = {"str": "a string", "int": "a number", "float": "a number", "bool": "a boolean"}


def misfit(writer: Any, reader: Any) -> str | None:
    """Returns the reason if no payload of the class `writer` can be read as `reader`. It looks only at top-level fields."""
    if writer is reader or (written := _fields(writer)) is None or (read := _fields(reader)) is None:
        return None
    for name, schema in read.items():
        if name not in written and schema["type"] != "default":
            return f"{reader.__name__} requires the field {name}, which {writer.__name__} lacks"
        if name in written and not (written[name].keys() | schema.keys()) & {"serialization", "coerce_numbers_to_str"}:
            has, needs = KINDS.get(written[name]["type"]), KINDS.get(schema["type"])
            # A model converts between most of these types, but a dataclass is read strictly.
            if has and needs and has != needs and (schema["type"] == "str" or not issubclass(reader, BaseModel)):
                return f"the field {name} is {has} in {writer.__name__}, but {needs} in {reader.__name__}"
    return None


def _fields(declared: Any) -> dict[str, Any] | None:
    """Returns the core schema of each field, or `None` unless the class's JSON is simply its fields."""
    try:
        outer: Any = TypeAdapter(declared).core_schema
        if outer["type"] not in ("model", "dataclass") or (inner := outer["schema"])["type"] not in (
            "model-fields",
            "dataclass-args",
        ):
            return None
    except Exception:
        # The class may refer to one that is defined later.
        return None
    config, fields = outer.get("config", {}), inner["fields"]
    fields = fields if isinstance(fields, dict) else {each["name"]: each for each in fields}
    is_custom = outer.get("serialization") or outer.get("custom_init") or inner.get("computed_fields")
    is_lenient = config.get("extra_fields_behavior") == "allow" or config.get("coerce_numbers_to_str")
    has_odd_field = any(
        each.keys() & {"validation_alias", "serialization_alias"} or each.get("init") is False for each in fields.values()
    )
    return None if is_custom or is_lenient or has_odd_field else {name: each["schema"] for name, each in fields.items()}
