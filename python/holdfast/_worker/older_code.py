"""Warns if two workers of this process share work for which they have different code, as after a cell is run again."""

import inspect
import os
from dataclasses import dataclass

from .._context import log
from .registry import Registry


@dataclass
class _Served:
    place: str
    cluster: object
    code: dict[str, object]


_served: dict[Registry, _Served] = {}
os.register_at_fork(after_in_child=_served.clear)


def note_start(registry: Registry, cluster: object, queue: str, place: str) -> None:
    new = _Served(place, cluster, _code_of(registry, queue))
    for old in list(_served.values()):
        changed = [name for name, code in new.code.items() if old.code.get(name, code) is not code]
        if changed and old.cluster == cluster:
            log.warning(
                "the worker from %s still runs with other code for %s, and gets a part of the work; stop it before you "
                "start another one. In a notebook, restart the kernel, and use `with hf.Worker(…):`",
                old.place,
                changed[0],
            )
    _served[registry] = new


def note_stop(registry: Registry) -> None:
    _served.pop(registry, None)


def _code_of(registry: Registry, queue: str) -> dict[str, object]:
    """Closures of one function, and methods of several objects, have the same code."""
    functions = {f"step {name} of queue {queue}": step.function for name, step in registry.steps.items()}
    for (name, version), workflow in registry.workflows.items():
        functions[f"workflow {name}@v{version}"] = workflow.function
    for (name, version), entity in registry.entities.items():
        for request, handler in entity.handlers.items():
            functions[f"handler {request} of entity {name}@v{version}"] = handler.function
    return {name: getattr(inspect.unwrap(one), "__code__", None) for name, one in functions.items() if one}
