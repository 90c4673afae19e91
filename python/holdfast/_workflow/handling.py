"""`handle`: executes one request to an entity."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from .._definitions.entities import EntityType
from .._definitions.step_options import Registered
from .._errors import Fail
from .._host import wire
from .._places import describe, place_of_code
from .._values import BadValue
from . import guard
from .cx import Cx
from .function import Function, watching_to_read


async def handle(function: Function, entity: EntityType, local_steps: Registered) -> None:
    """Calls the handler on a newly loaded state, and ends with the reply and the new state."""
    stored, request = function.start["entity"]["state"], function.start["entity"]["request"]
    try:
        with watching_to_read(stored or ""):
            state = entity.state.load(stored, function.start["entity"].get("layout", ""))
    except Exception as cause:  # `migrate` and constructors may raise anything
        return function.end({"unreadable_state": {"why": _explain(function, cause)}})

    reply_text, at = "null", ""
    if request is not None:  # otherwise the host only checks the state
        handler = entity.handlers[request["name"]]
        signature, at = handler._signature, place_of_code(handler.function)
        try:
            input = function.receive_input(signature.input)
        except BadValue as cause:
            return function.end({"unreadable_input": {"why": str(cause)}})
        arguments, keywords = signature.bind(signature.by_name(input))
        function.oversights.watch_state(partial(entity.state.snapshot, state))
        reply = await handler.function(state, Cx(function, local_steps), *arguments, **keywords)
        with _refusing(function, "REPLY_TYPE", "the reply cannot be recorded"):
            reply_text = function.send_value(f"the reply of {handler._what}", reply, handler._reply_reader)

    with _refusing(function, "STATE_TYPE", "the new state cannot be stored"), guard.unwatched():
        entity.state.refuse_attributes(getattr(state, "__dict__", ()))
        state_text = entity.state.store(state, has_codec=function.has_codec)
        handled: wire.ActionHandled = {"reply": reply_text, "state": state_text}
        if entity.state.layout:
            handled["layout"] = entity.state.layout
    function.end({"handled": handled}, at)


@contextmanager
def _refusing(function: Function, code: str, what: str) -> Iterator[None]:
    try:
        yield
    except Exception as cause:  # also that of a serializer or a `to_json`
        raise Fail(code, f"{what}: {_explain(function, cause)}") from cause


def _explain(function: Function, cause: Exception) -> str:
    if isinstance(cause, BadValue):
        return str(cause)
    # The message may have a value that the codec has to hide.
    return f"its class or `migrate` raises {type(cause).__name__}" if function.has_codec else describe(cause)
