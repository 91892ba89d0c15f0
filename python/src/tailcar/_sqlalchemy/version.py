"""Checks at the start that the private attributes of SQLAlchemy which this library reads still work.

Otherwise a version that renames one could silently drop a setting of the service's engine.
"""

import json
from typing import Any

import sqlalchemy
from sqlalchemy.orm import Session, sessionmaker

from .._errors import unsupported
from .._libpq import libpq
from .sample import Sample
from .settings import Settings

OF_SESSIONS = ("_add_bind", "_connection_for_bind", "_flushing")


def check_version() -> None:
    """Raises unless the settings of a trial engine can all be read back. That engine never connects."""
    url = sqlalchemy.make_url(f"postgresql+{libpq().__name__}://")
    arguments: dict[str, Any] = {"json_serializer": json.dumps, "json_deserializer": json.loads, "max_identifier_length": 40}
    # Early releases of SQLAlchemy 2.0 lack this argument.
    if "native_inet_types" in (sqlalchemy.util.get_cls_kwargs(url.get_dialect()) or ()):
        arguments["native_inet_types"] = False
    engine = sqlalchemy.create_engine(url, isolation_level="SERIALIZABLE", connect_args={"options": "-c app.tenant=1"}, **arguments)
    try:
        settings = Settings.of(engine)
    except (AttributeError, KeyError) as error:
        raise unsupported("SQLAlchemy", sqlalchemy.__version__, "an engine's settings cannot be read") from error
    binds = {sqlalchemy.Table("any", sqlalchemy.MetaData()): engine}
    is_read = {
        "isolation_level": settings.isolation == "serializable",
        "connect_args": settings.variables == {"app.tenant": "1"},
        "binds": Sample.of(sessionmaker(binds=binds)).binds == binds,
        **{name: settings.dialect_arguments.get(name) == value for name, value in arguments.items()},
        **{f"Session.{name}": hasattr(Session(), name) for name in OF_SESSIONS},
    }
    if lost := [name for name, was_read in is_read.items() if not was_read]:
        raise unsupported("SQLAlchemy", sqlalchemy.__version__, f"{', '.join(lost)} cannot be read")
