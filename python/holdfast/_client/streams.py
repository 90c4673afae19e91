"""The methods with which `Run` reads streams and follows views.

This file is made from `async_streams.py`, so change that one.
Then run `UPDATE=1 make test-python ONLY=made_from`.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from typing import Any

from .._host import wire
from .._inputs import T
from .._names import Readable, name_in, named
from .._resource import StreamBatch, StreamToken
from .._results import StreamInfo
from .._time import EPOCH, Duration, ms
from .._values import decode
from .connection import Connection


class StreamMethods:
    """The host keeps nothing between two calls of a reader, so a loop that is left has nothing to close."""

    _connection: Connection

    def _call(self, call: wire.RunCall) -> wire.ClientCall:
        raise NotImplementedError

    def read(
        self, stream: Readable[T] | str, *, after: str | None = None, follow: bool = True
    ) -> Iterator[StreamBatch[T]]:
        """Yields the batches of a stream in their order, each once, also over a failover.

        The loop ends after the last batch of a run that has ended, however it has ended. You may leave it at any time.

        Args:
            stream: The name and the type of the pieces. With only a name, they are plain JSON.
            after: The position of a batch, or of a request (`SentRequest.stream_position`). By default, reading begins
                with the oldest batch that is kept.
            follow: With False, the loop ends once it has got all that the stream has at the moment.

        Raises:
            PositionGone: The next batches are deleted, because the run has emitted too much since.
            ClientError: The kind is `NOT_FOUND` if there is no such run. After `UNAVAILABLE`, read again from the
                position of the last batch.
            BadValue: A piece is of another type.

        Example:
            ```python
            run = client.entity(cart, "cart-8")
            run.request(ADD, "tea")
            for batch in run.read(ADDED, follow=False):
                print(batch.position, *batch.pieces)
            ```
        """
        stream = named(Readable, stream)
        is_truncated = False
        while True:
            call = self._call({"read": {"stream": stream.name, "after": after, "wait": follow}})
            page: wire.Page = self._connection.ask(call, may_take_long=follow)
            is_truncated |= page["truncated"]
            for batch in page["batches"]:
                yield StreamBatch(
                    pieces=[decode(text, stream._reader) for text in batch["pieces"]],
                    position=batch["position"],
                    at=EPOCH + timedelta(milliseconds=batch["at_ms"]),
                    step=batch["step"],
                    entry=batch["entry"],
                    is_retry=batch["retry"],
                    is_truncated=is_truncated,
                )
                is_truncated = False
            if page["ended"] or (not follow and page["up_to_date"]):
                return
            after = page["next"]

    def streams(self) -> list[StreamInfo]:
        """Lists the streams to which the current generation of the run has emitted."""
        return list(map(StreamInfo, self._connection.ask(self._call({"streams": {}}))))

    def stream_token(self, stream: Readable[Any] | str, *, valid_for: Duration | None = None) -> StreamToken:
        """Returns a token with which a web page reads this one stream from a node, without an API key.

        Args:
            stream: The stream, or its name.
            valid_for: How long the token lasts, at most 24 hours. The default is an hour. It also ends with the API key
                of this client.

        Raises:
            ClientError: The cluster has no API keys, or there is no such run.
        """
        call = self._call({"stream_token": {"stream": name_in(stream), "valid_for_ms": ms(valid_for)}})
        created: wire.StreamToken = self._connection.ask(call)
        return StreamToken(created["token"], EPOCH + timedelta(milliseconds=created["expires_ms"]))

    def watch(self, view: Readable[T] | str) -> Iterator[T]:
        """Yields the value of a view as soon as it has one, and then each new value, until the run has ended.

        A value that is replaced before the loop asks for the next one is skipped. You may leave the loop at any time.

        Args:
            view: The name and the type of the value. With only a name, the value is plain JSON.

        Raises:
            ClientError: The kind is `NOT_FOUND` if there is no such run.
            BadValue: A value is of another type.

        Example:
            ```python
            for stage in client.run("order-7").watch(STAGE):
                if stage == "awaiting approval":
                    break
            ```
        """
        view = named(Readable, view)
        tag = None
        while True:
            call = self._call({"watch": {"name": view.name, "after": tag}})
            seen: wire.ViewChange = self._connection.ask(call, may_take_long=True)
            if seen["value"] is not None:
                yield decode(seen["value"], view._reader)
            if seen["ended"]:
                return
            tag = seen["tag"]
