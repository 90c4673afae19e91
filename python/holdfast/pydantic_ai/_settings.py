"""`Settings`: the options of an agent's steps, and the warnings about those that cannot be applied."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from difflib import get_close_matches
from typing import Any

from pydantic_ai import AbstractToolset, FunctionToolset, ToolDefinition

from .._context import warn_once
from .._options import FOR_OTHER_WORKERS, Retry, StepOptions
from .._refusal import refuse_unless_replayed

_OPTIONS_OF_RUN = {*StepOptions.__annotations__, "undo", "reconcile", "key_name"} - FOR_OTHER_WORKERS
_SIMILARITY_OF_TYPO = 0.8


@dataclass(frozen=True, kw_only=True)
class Settings:
    """The arguments of `HoldfastDurability` that concern steps."""

    model: StepOptions
    tools: StepOptions
    by_tool: Mapping[str, StepOptions]
    idempotency_header: str | None
    workflow_tools: frozenset[str]

    def __post_init__(self) -> None:
        for options in [self.model, self.tools, *self.by_tool.values()]:
            if "queue" in options:
                raise TypeError("the steps of an agent run on the worker of its workflow, so they cannot have a queue")
            for name in sorted(options.keys() - _OPTIONS_OF_RUN):
                refuse_unless_replayed(f"the steps of an agent have no option {name}; correct or remove it")
        if self.tools.get("at_most_once") and (self.tools.get("retry") or Retry.never()).max_attempts != 1:
            warn_once("the retry of tool_steps does not repeat a tool that is at_most_once; give it a retry in by_tool")

    def of_tool(self, *names: str) -> StepOptions:
        """A tool may have had its effect before its error. So only its own policy repeats one that is at most once."""
        own = StepOptions()
        for name in names:
            own |= self.by_tool.get(name, {})
        options = self.tools | own
        if options.get("at_most_once") and not own.get("retry"):
            options["retry"] = Retry(max_attempts=1, then=(options.get("retry") or Retry()).then)
        return options

    def check_names(
        self, agent: str, toolsets: Iterable[AbstractToolset[Any]], offered: Sequence[ToolDefinition]
    ) -> None:
        """A dynamic toolset may have a tool only in other runs. With one, only a name that looks misspelt counts."""
        leaves: list[AbstractToolset[Any]] = []
        for toolset in toolsets:
            toolset.apply(leaves.append)
        static = [leaf for leaf in leaves if isinstance(leaf, FunctionToolset)]
        known = {tool.name for tool in offered}.union(*(leaf.tools for leaf in static))
        for name in sorted(self.by_tool.keys() - known):
            unknown = f"by_tool has options for {name!r}, but agent {agent} has no such tool"
            if similar := get_close_matches(name, known - self.by_tool.keys(), 1, _SIMILARITY_OF_TYPO):
                warn_once(f"{unknown}; did you mean {similar[0]!r}?")
            elif len(static) == len(leaves):
                warn_once(f"{unknown}; correct or remove the name")
        for tool in offered:
            if tool.durable is False and tool.name in self.by_tool:
                warn_once("by_tool has options for %r, which is no step; remove them or its durable=False", tool.name)
