"""The HTTP server."""

import contextlib
import json
import select
import socket
import threading
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self

from .conversation import Conversation, Request
from .faults import Fault, Response, json_response
from .replies import Reply

POLL_SECONDS = 0.05


class Provider(ThreadingHTTPServer):
    """Serves on a free loopback port, in threads of its own, for the duration of a `with` block."""

    request_queue_size = socket.SOMAXCONN

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.conversations: dict[str, Conversation] = {}

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, args=[POLL_SECONDS], daemon=True).start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.shutdown()
        for conversation in self.conversations.values():
            conversation.release()
        self.server_close()

    def conversation(self, replies: Sequence[Reply], faults: Mapping[Any, Fault] | None = None) -> Conversation:
        """Creates a conversation. The keys of `faults` are numbers of requests, counted from 1, or "*"."""
        name = uuid.uuid4().hex
        self.conversations[name] = Conversation(f"{self.url}/{name}", replies, faults or {})
        return self.conversations[name]


class Handler(BaseHTTPRequestHandler):
    # With the chunked bodies of HTTP/1.1, a client can tell a clean end from a dropped connection.
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Provider

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            self.handle_one_request()

    def log_message(self, format: str, *args: object) -> None:
        pass

    def do_POST(self) -> None:
        try:
            self._route()
        except (ValueError, KeyError, TimeoutError) as error:
            self._send(json_response({"error": {"message": f"mock provider: {error!r}"}}, 400))

    do_GET = do_POST

    def _route(self) -> None:
        length = int(self.headers.get("content-length", 0))
        body = json.loads(self.rfile.read(length)) if length else {}
        if self.path == "/conversations":
            created = self.server.conversation(body["replies"], body.get("faults"))
            self._send(json_response({"url": created.url}))
            return
        name, _, path = self.path.removeprefix("/").partition("/")
        conversation = self.server.conversations[name]
        if path.startswith("requests"):
            at_least = int(path.partition("?at_least=")[2] or 0)
            self._send(json_response([asdict(request) for request in conversation.requests(at_least)]))
        elif path == "release":
            conversation.release()
            self._send(json_response({}))
        else:
            headers = {name.lower(): value for name, value in self.headers.items()}
            request = Request(f"/{path}", headers, body)
            try:
                self._answer(conversation, request)
            finally:
                if request.state == "open":
                    request.state = "abandoned"

    def _answer(self, conversation: Conversation, request: Request) -> None:
        response = conversation.respond(request)
        after = response.interrupt_after
        if after is not None:
            self._send_head(response)
            self._send_events(response.events[:after])
        if response.interruption == "drop":
            return
        if response.interruption == "stall":
            self._stall(conversation)
        # The state changes first, so that a test which has the answer never finds its request open.
        if request.state == "open":
            request.state = "finished"
        if after is None:
            self._send_head(response)
        self._send_events(response.events[after:])
        self._send_end()

    def _stall(self, conversation: Conversation) -> None:
        # The client has sent its whole request, so the socket becomes readable only when it hangs up.
        hang_up = select.poll()
        hang_up.register(self.connection, select.POLLIN)
        while not hang_up.poll(POLL_SECONDS * 1000):
            if conversation.released.is_set():
                return
        raise ConnectionAbortedError

    def _send(self, response: Response) -> None:
        self._send_head(response)
        self._send_events(response.events)
        self._send_end()

    def _send_head(self, response: Response) -> None:
        self.send_response_only(response.status)
        content_type = "text/event-stream" if response.is_stream else "application/json"
        headers = {"content-type": content_type, "transfer-encoding": "chunked", "connection": "close"}
        for name, value in (headers | response.headers).items():
            self.send_header(name, value)
        self.end_headers()

    def _send_events(self, events: list[str]) -> None:
        for chunk in (event.encode() for event in events if event):
            self.wfile.write(b"%x\r\n%b\r\n" % (len(chunk), chunk))

    def _send_end(self) -> None:
        self.wfile.write(b"0\r\n\r\n")
