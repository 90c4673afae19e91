"""`Signature`: which parameters of a function get the inputs and the attempt, and what their types are."""

import inspect
import json
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cached_property, partial
from inspect import Parameter
from typing import Any

from .._inputs import Found, Inputs, Probe, Undo
from .._refusal import refuse_unless_replayed
from .._step.attempt import Attempt
from .._values import BadHint, Converter, converter_for, marks
from .._values.hints import classes_in, resolve, signature_of, type_parameters, unwrap
from .._values.records import NamedInputs
from .._values.unions import Union


def code_of(function: Any) -> Any:
    """Returns the plain function in a `partial`, a method, a decorated function or an object that can be called."""
    while True:
        function = inspect.unwrap(function)
        if isinstance(function, partial):
            function = function.func
        elif inspect.ismethod(function):
            function = function.__func__
        elif inspect.isroutine(function) or isinstance(function, type):
            return function
        else:
            function = function.__call__


def name_of(function: Any) -> str:
    while isinstance(function, partial) and not hasattr(function, "__name__"):
        function = function.func
    return getattr(function, "__name__", type(function).__name__)


def is_async(function: Any) -> bool:
    while isinstance(function, partial):
        function = function.func
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)


class Signature:
    """Types are read late, because a function may name classes that are defined after it."""

    def __init__(self, what: str, function: Callable[..., Any], *, skipped: int, gets_attempt: bool) -> None:
        """`what` is "step charge", for example. The first `skipped` parameters are `self` or `cx`."""
        self._what = what
        self._function = function
        self._gets_attempt = gets_attempt
        whole = signature_of(function)
        self._signature = whole.replace(parameters=list(whole.parameters.values())[skipped:])
        parameters = self._signature.parameters.values()
        self.parameters = [parameter for parameter in parameters if parameter.kind is not Parameter.VAR_KEYWORD]
        self._named: dict[tuple[str, ...], Converter] = {}

    def check_attempt(self) -> None:
        """Refuses a parameter that only its position makes the attempt, except in a lambda, which has no types."""
        attempt = self._attempt
        if attempt is None or attempt is self._typed_attempt or name_of(code_of(self._function)) == "<lambda>":
            return
        refuse_unless_replayed(
            f"the parameter {attempt.name} of {self._what} needs a type; give it the type hf.Attempt if it is for the "
            "attempt, or a type other than Any that JSON can hold if it is an input"
        )

    @cached_property
    def _attempt(self) -> Parameter | None:
        if not self._gets_attempt:
            return None
        with suppress(BadHint):
            return self._typed_attempt or self._attempt_by_position()
        return None

    @cached_property
    def _typed_attempt(self) -> Parameter | None:
        for parameter in self.parameters:
            with suppress(BadHint):
                if Attempt in classes_in(unwrap(self._resolve(parameter.annotation))[0]):
                    return parameter
        return None

    def _attempt_by_position(self) -> Parameter | None:
        """Returns the second parameter if it has no type of an input. Open runs have recorded calls without it."""
        if len(self.parameters) < 2:
            return None
        _, second, *others = self.parameters
        # `lambda _, order=order: …` keeps its default.
        needs_value = second.default is Parameter.empty or second.name == "attempt"
        if second.kind is Parameter.KEYWORD_ONLY or not needs_value:
            return None
        hint = self._resolve(second.annotation)
        bare, _ = unwrap(hint)
        if bare in (Any, object) or getattr(bare, "_is_protocol", False):
            return second
        if second.default not in (Parameter.empty, None) or any(one.default is Parameter.empty for one in others):
            return None
        try:
            converter_for(hint)
        except BadHint:
            return second
        return None

    @cached_property
    def _inputs(self) -> list[Parameter]:
        """A keyword with a default is no input. That includes those which a `partial` has bound."""
        others = [parameter for parameter in self.parameters if parameter is not self._attempt]
        return [one for one in others if one.kind is not Parameter.KEYWORD_ONLY or one.default is Parameter.empty]

    @cached_property
    def _needed(self) -> int:
        """The number of inputs up to the last one without a default."""
        needed = (nth for nth, parameter in enumerate(self._inputs, 1) if parameter.default is Parameter.empty)
        return max(needed, default=0)

    @cached_property
    def _has_optional_inputs(self) -> bool:
        return len(self._inputs) > max(self._needed, 1)

    @cached_property
    def needs_several(self) -> bool:
        return self._needed > 1

    @cached_property
    def needed_input(self) -> str | None:
        """The name of the only input, if a call cannot leave it out."""
        return self._inputs[0].name if self._needed == 1 and type(None) not in self.input.kinds else None

    @cached_property
    def input(self) -> Converter:
        """The converter for the inputs that every call has."""
        if self.needs_several:
            return self._converter_of([parameter.name for parameter in self._inputs[: self._needed]])
        if not self._inputs:
            return converter_for(Any)
        [only, *_] = self._inputs
        converter = self._converter(only)
        may_be_left_out = only.default is not Parameter.empty and only.annotation is not Parameter.empty
        return Union([converter, converter_for(None)]) if may_be_left_out else converter

    def output_hint(self) -> Any:
        try:
            return self._resolve(self._signature.return_annotation)
        except BadHint as cause:
            raise cause.within(f"the output of {self._what}") from None

    def pack(self, inputs: Sequence[Any]) -> tuple[Any, Converter]:
        """Returns the one value that stands for the inputs of a call, and its converter."""
        if len(inputs) <= 1 and not self.needs_several:
            return (inputs[0] if inputs else None), self.input
        if not self._needed <= len(inputs) <= len(self._inputs):
            names = ", ".join(parameter.name for parameter in self._inputs)
            attempt = self._attempt
            is_untyped = attempt is not self._typed_attempt
            advice = f"; {attempt.name} gets the attempt, unless it has a type" if attempt and is_untyped else ""
            if attempt is None and len(inputs) < self._needed == 2:
                advice = f"; if {self._inputs[1].name} is for the attempt, give it the type hf.Attempt"
            raise TypeError(f"{self._what} has the inputs ({names}), but is called with {len(inputs)}{advice}")
        names_in_call = [parameter.name for parameter in self._inputs[: len(inputs)]]
        return dict(zip(names_in_call, inputs, strict=True)), self._converter_of(names_in_call)

    def converter_for_text(self, text: str) -> tuple[Converter, bool]:
        """Returns the converter that reads what `pack` has made, and whether it returns the inputs by their names."""
        if self._has_optional_inputs and (self.needs_several or f'"{marks.INPUTS}"' in text):
            plain = json.loads(text)
            if isinstance(plain, list) and self.needs_several:
                plain = dict.fromkeys(parameter.name for parameter in self._inputs[: len(plain)])
            if isinstance(plain, dict) and (self.needs_several or marks.INPUTS in plain):
                given = (one.name for nth, one in enumerate(self._inputs) if nth < self._needed or one.name in plain)
                return self._converter_of(list(given)), True
        return self.input, self.needs_several

    def by_name(self, input: Any) -> dict[str, Any]:
        """Names a single input. A parameter with a default keeps it if the input is None."""
        if not self._inputs or (input is None and self._inputs[0].default is not Parameter.empty):
            return {}
        return {self._inputs[0].name: input}

    def bind(self, inputs: dict[str, Any], attempt: Attempt | None = None) -> tuple[list[Any], dict[str, Any]]:
        """Returns the arguments and the keywords of a call. Values behind one that is left out are keywords."""
        values = {**inputs, self._attempt.name: attempt} if self._attempt else inputs
        arguments, keywords = [], {}
        has_gap = False
        for parameter in self.parameters:
            name = parameter.name
            if name not in values:
                has_gap = True
            elif has_gap or parameter.kind is Parameter.KEYWORD_ONLY:
                keywords[name] = values[name]
            else:
                arguments.append(values[name])
        return arguments, keywords

    def _converter_of(self, names: list[str]) -> Converter:
        """An input with a default may have a type that JSON cannot hold, as long as no call passes it."""
        if tuple(names) not in self._named:
            record = NamedInputs(f"the inputs of {self._what}", is_marked=not self.needs_several)
            record.fields = {one.name: self._converter(one) for one in self._inputs if one.name in names}
            record.required = [one.name for one in self._inputs if one.default is Parameter.empty]
            self._named[tuple(names)] = record
        return self._named[tuple(names)]

    def _converter(self, parameter: Parameter) -> Converter:
        try:
            return converter_for(self._resolve(parameter.annotation))
        except BadHint as cause:
            raise cause.within(f"the input {parameter.name} of {self._what}") from None

    def _resolve(self, annotation: Any) -> Any:
        if annotation is Parameter.empty:
            return Any
        if type(annotation) is type:
            return annotation
        code = code_of(self._function)
        global_names = getattr(code, "__globals__", {})
        # A program may import these only for type checkers.
        package = sys.modules[__package__.rpartition(".")[0]]
        own = {
            "holdfast": package,
            "hf": package,
            **{cls.__name__: cls for cls in (Attempt, Found, Inputs, Probe, Undo)},
        }
        missing = {name: value for name, value in own.items() if name not in global_names}
        return resolve(annotation, global_names, {**missing, **_classes_in_closure(code), **type_parameters(code)})


def _classes_in_closure(function: Any) -> dict[str, Any]:
    classes = {}
    if getattr(function, "__closure__", None):
        for name, cell in zip(function.__code__.co_freevars, function.__closure__, strict=True):
            with suppress(ValueError):  # the variable has no value yet
                if isinstance(cell.cell_contents, type):
                    classes[name] = cell.cell_contents
    return classes
