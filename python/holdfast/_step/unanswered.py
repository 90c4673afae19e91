"""Recognizes the errors after which a called service may have done its work: timeouts and broken connections."""

# Libraries have classes of their own for these, which cannot be imported here.
_BROKEN_CONNECTIONS = {
    "ClientPayloadError",
    "DeadlineExceeded",
    "IncompleteRead",
    "IncompleteReadError",
    "ReadError",
    "RemoteProtocolError",
    "SMTPServerDisconnected",
    "SSLEOFError",
    "ServerDisconnectedError",
    "WriteError",
}


def is_unanswered(error: BaseException) -> bool:
    """Whether the error or one of its causes is a timeout or a broken connection."""
    pending: list[BaseException | None] = [error]
    seen: set[int] = set()
    while pending:
        cause = pending.pop()
        if cause is None or id(cause) in seen:
            continue
        if _means_no_answer(cause):
            return True
        seen.add(id(cause))
        pending += [cause.__cause__, cause.__context__]
        if isinstance(cause, BaseExceptionGroup):
            pending += cause.exceptions
    return False


def _means_no_answer(error: BaseException) -> bool:
    if isinstance(error, ConnectionError):
        return not isinstance(error, ConnectionRefusedError)
    names = (kind.__name__ for kind in type(error).__mro__)
    return any("Timeout" in name or name in _BROKEN_CONNECTIONS for name in names)
