"""IDs as the host reads them."""

from typing import overload
from uuid import UUID, uuid4

from ._context import current_attempt, warn_once
from ._source_lines import source_line_of

Id = str | int | UUID
"""The ID of a run or of a request, a tenant, or the name of a key. An integer or a `UUID` stands for its text."""


@overload
def id_text(id: Id, what: str = ...) -> str: ...
@overload
def id_text(id: None, what: str = ...) -> None: ...
def id_text(id: Id | None, what: str = "an ID or a key_name") -> str | None:
    """The text of other objects may have their address, and so would differ in a repeat."""
    if id is None or isinstance(id, str):
        return id
    if isinstance(id, UUID):
        return str(id)
    if isinstance(id, int) and not isinstance(id, bool):
        return str(int(id))
    raise TypeError(f"{what} is a string, an integer or a UUID, and not of type {type(id).__name__}")


def random_request_id(request: str) -> str:
    attempt = current_attempt.get()
    if attempt and not attempt._has_ended:
        warn_once(
            f"step {attempt.step} sends request {request} without an ID at {source_line_of()}, so a retry of the step "
            "sends it again; use cx.request in the workflow, or an ID made from attempt.idempotency_key"
        )
    return str(uuid4())
