"""The library's packages and top-level modules depend in one direction."""

import ast
from graphlib import TopologicalSorter
from importlib.util import resolve_name
from itertools import pairwise
from pathlib import Path

import tailcar

ROOT = Path(tailcar.__file__).parent
# From the bottom up. The modules between them need only be free of circles.
LAYERS = ["_guards", "_enqueuing", "_running", "_connections", "_sqlalchemy", "_django", "_runner", "_consumer", "_worker"]


def imports_of(file):
    """An import inside a function, or only for the type checker, counts too."""
    package = ".".join(file.relative_to(ROOT.parent).parent.parts)
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.Import):
            yield from (each.name for each in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield from (f"{resolve_name('.' * node.level + (node.module or ''), package)}.{each.name}" for each in node.names)


def test_no_package_depends_on_one_above_it():
    graph = TopologicalSorter({upper: [lower] for lower, upper in pairwise(LAYERS)})
    for file in ROOT.rglob("*.py"):
        own = Path(file.relative_to(ROOT).parts[0]).stem
        graph.add(own, *{name.split(".")[1] for name in imports_of(file) if name.startswith("tailcar.")} - {own})

    # This raises with the members of a circle.
    graph.prepare()

    assert all(any(ROOT.glob(f"{name}*")) for name in LAYERS)
