"""Reads the settings of a service's engine, which a handler's session copies."""

import inspect
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cache
from typing import Any

from sqlalchemy import Engine, NullPool, create_engine
from sqlalchemy.engine.events import ConnectionEvents

from .._libpq import libpq
from .._running.handler import ISOLATIONS, Isolation

# Arguments of `create_engine`, and the attributes in which a dialect keeps them.
DIALECT_ARGUMENTS = {
    "json_serializer": "_json_serializer",
    "json_deserializer": "_json_deserializer",
    "native_inet_types": "_native_inet_types",
    "use_native_hstore": "use_native_hstore",
    "use_insertmanyvalues": "use_insertmanyvalues",
    "insertmanyvalues_page_size": "insertmanyvalues_page_size",
    "label_length": "label_length",
    "max_identifier_length": "_user_defined_max_identifier_length",
    "compiler_linting": "compiler_linting",
}
# A handler's session does not copy these execution options from the service's engine. They are for read-only transactions, and the
# job's transaction has to write in order to mark the job as done.
IGNORED_OPTIONS = ("postgresql_readonly", "postgresql_deferrable")
# These settings among an engine's connection options are not copied either, since Tailcar has its own for the job's transaction.
OWN_VARIABLES = ("application_name", "client_encoding", "idle_in_transaction_session_timeout")
EVENTS = [name for name in vars(ConnectionEvents) if not name.startswith("_") and name != "dispatch"]
# `-c name=value` and `--name=value` in libpq's `options`, where a backslash escapes a space.
STARTUP_OPTION = re.compile(r"(?:^|\s)(?:-c\s*|--)([\w.-]+)=((?:\\.|\S)*)")


@dataclass(frozen=True)
class Settings:
    isolation: Isolation | None = None
    dialect_arguments: Mapping[str, Any] = field(default_factory=dict)
    engine_arguments: Mapping[str, Any] = field(default_factory=dict)
    execution_options: Mapping[str, Any] = field(default_factory=dict)
    variables: Mapping[str, str] = field(default_factory=dict)
    """The PostgreSQL settings that the engine passes when it connects, such as `search_path`."""
    listeners: tuple[tuple[str, Callable[..., Any]], ...] = ()

    @classmethod
    def of(cls, engine: Engine) -> "Settings":
        if engine.dialect.name != "postgresql":
            return cls()
        dialect, options, variables = vars(engine.dialect), dict(engine.get_execution_options()), _variables(engine)
        levels = (
            options.pop("isolation_level", None),
            dialect["_on_connect_isolation_level"],
            variables.get("default_transaction_isolation"),
        )
        return cls(
            isolation=next(filter(None, map(isolation_of, levels)), None),
            dialect_arguments={name: dialect[kept] for name, kept in DIALECT_ARGUMENTS.items() if dialect.get(kept) is not None},
            engine_arguments={"echo": engine.echo, "logging_name": engine.logging_name},
            execution_options={name: value for name, value in options.items() if name not in IGNORED_OPTIONS},
            variables={name: value for name, value in variables.items() if name not in OWN_VARIABLES},
            listeners=tuple(
                (name, each) for name in EVENTS for each in own_listeners(engine, name) if each not in _of_all_engines(name)
            ),
        )


def isolation_of(level: object) -> Isolation | None:
    """Converts SQLAlchemy's name for an isolation level into Tailcar's. Returns `None` for AUTOCOMMIT or an unknown name."""
    return next((known for known in ISOLATIONS if known == str(level).lower().replace("_", " ")), None)


def strictest(*levels: Isolation | None) -> Isolation | None:
    return max(filter(None, levels), key=ISOLATIONS.index, default=None)


def own_listeners(target: Any, event: str) -> list[Callable[..., Any]]:
    """Returns the listeners of an engine or a pool for `event`, without SQLAlchemy's and Tailcar's."""
    return [listener for listener in getattr(target.dispatch, event) if not is_builtin(listener)]


def pool_listeners(engine: Engine | None, event: str) -> list[Callable[..., Any]]:
    return own_listeners(engine.pool, event) if engine and engine.dialect.name == "postgresql" else []


def _of_all_engines(event: str) -> list[Callable[..., Any]]:
    """Returns the listeners that are registered on the class, and so apply to the job's connection anyway."""
    return list(getattr(_bare_engine().dispatch, event))


def is_builtin(listener: Callable[..., Any]) -> bool:
    # SQLAlchemy wraps some of the service's listeners in functions of its own, whose closures hold the original.
    wrapped = next(filter(None, map(_closure(listener).get, ("strong_fn", "fn", "orig_fn"))), None)
    is_its_own = str(getattr(listener, "__module__", "")).startswith(("sqlalchemy.", "tailcar."))
    return is_its_own and (wrapped is None or is_builtin(wrapped))


def _variables(engine: Engine) -> dict[str, str]:
    arguments = _connect_arguments(engine)
    found = {name: re.sub(r"\\(.)", r"\1", value) for name, value in STARTUP_OPTION.findall(str(arguments.get("options", "")))}
    # asyncpg takes these settings in `server_settings` instead of libpq's `options`.
    return {name.lower().replace("-", "_"): value for name, value in (found | (arguments.get("server_settings") or {})).items()}


def _connect_arguments(engine: Engine) -> Mapping[str, Any]:
    """Returns the engine's `connect_args`, which `create_engine` keeps only in the closure of the function that connects."""
    arguments: Mapping[str, Any] = _closure(engine.pool._creator).get("cparams", engine.url.query)
    return arguments


def _closure(function: object) -> dict[str, Any]:
    if not inspect.isfunction(function) or not function.__module__.startswith("sqlalchemy."):
        return {}
    return {name: cell.cell_contents for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)}


@cache
def _bare_engine() -> Engine:
    """Returns an engine with default settings, to compare the service's engines with. It never connects."""
    return create_engine(f"postgresql+{libpq().__name__}://", poolclass=NullPool)
