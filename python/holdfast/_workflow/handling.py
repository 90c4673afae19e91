"""`handle`: executes one request to an entity."""

from functools import partial

from .._definitions.entities import EntityType
from .._definitions.step_options import Registered
from .._errors import Fail
from .._host import wire
from .._source_lines import describe, source_line_of_code
from .._values import BadValue
from . import guard
from .cx import Cx
from .function import Function, read_watched


async def handle(function: Function, entity: EntityType, local_steps: Registered) -> None:
    """Calls the handler on a newly loaded state, and ends with the reply and the new state."""
    stored, request = function.start["entity"]["state"], function.start["entity"]["request"]
    try:
        state = read_watched(stored, entity.state.load, function.start["entity"].get("layout", ""))
    except Exception as cause:  # `migrate` and constructors may raise anything
        return function.end({"unreadable_state": {"why": _explain(function, cause)}})

    reply_text, at = "null", ""
    if request is not None:  # otherwise the host only checks the state
        handler = entity.handlers[request["name"]]
        signature, at = handler._signature, source_line_of_code(handler.function)
        try:
            input = function.receive_input(signature.input)
        except BadValue as cause:
            return function.end({"unreadable_input": {"why": str(cause)}})
        arguments, keywords = signature.bind(signature.by_name(input))
        function.oversights.watch_state(partial(entity.state.snapshot, state))
        reply = await handler.function(state, Cx(function, local_steps), *arguments, **keywords)
        try:
            reply_text = function.send_value(f"the reply of {handler._what}", reply, handler._reply_reader)
        except Exception as cause:  # also that of a serializer or a `to_json`
            raise Fail("REPLY_TYPE", f"the reply cannot be recorded: {_explain(function, cause)}") from cause

    try:
        with guard.unwatched():
            entity.state.refuse_attributes(getattr(state, "__dict__", ()))
            state_text = entity.state.store(state, has_codec=function.has_codec)
            handled: wire.ActionHandled = {"reply": reply_text, "state": state_text}
            if entity.state.layout:
                handled["layout"] = entity.state.layout
    except Exception as cause:
        raise Fail("STATE_TYPE", f"the new state cannot be stored: {_explain(function, cause)}") from cause
    function.end({"handled": handled}, at)


def _explain(function: Function, cause: Exception) -> str:
    if isinstance(cause, BadValue):
        return str(cause)
    # The message may have a value that the codec has to hide.
    return f"its class or `migrate` raises {type(cause).__name__}" if function.has_codec else describe(cause)
