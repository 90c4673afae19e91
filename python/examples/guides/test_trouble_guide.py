"""Tests of `trouble_guide.py`, with a chat on loopback."""

import json
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest

import holdfast as hf
import trouble_guide
from holdfast.testing import Cluster


class Chat(HTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Webhook)
        self.messages: list[str] = []
        self.refusals = 0


class Webhook(BaseHTTPRequestHandler):
    server: Chat

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.server.refusals:
            self.server.refusals -= 1
            self.send_response(503)
        else:
            self.server.messages.append(body["text"])
            self.send_response(204)
        self.end_headers()


@pytest.fixture
def chat(monkeypatch: pytest.MonkeyPatch) -> Iterator[Chat]:
    with Chat() as chat:
        monkeypatch.setenv("CHAT_WEBHOOK_URL", f"http://127.0.0.1:{chat.server_port}/s3cret")
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        Thread(target=chat.serve_forever, args=[0.01]).start()
        yield chat
        chat.shutdown()


@hf.step(retry=hf.Retry(max_attempts=2))
def charge(card: str) -> None:
    if card == "expired":
        raise hf.Fail("DECLINED", "the card has expired")
    raise ConnectionError("the bank is down")


@hf.workflow
async def order(cx: hf.Cx, card: str) -> None:
    await cx.step(charge, card)


def test_an_outage_is_one_message_with_its_causes_and_a_link(holdfast: Cluster, chat: Chat) -> None:
    holdfast.serve(trouble_guide, order, charge)
    holdfast.on_trouble(trouble_guide.report_trouble)
    for number, card in enumerate(["expired", *["valid"] * 20]):
        holdfast.start(order, f"order-{number}", card)
    holdfast.advance(3600)
    [message] = chat.messages
    title, failed, paused, link = message.splitlines()
    assert title == "Runs of order are in trouble:"
    assert failed.startswith("- 1 failed, charge, DECLINED; for example order-0: ") and "has expired" in failed
    assert paused.startswith("- 20 paused, charge") and "the bank is down" in paused
    assert link == "https://holdfast.example.com/runs?workflow=order"


def test_a_refused_message_is_posted_again_and_the_error_hides_the_url(holdfast: Cluster, chat: Chat) -> None:
    chat.refusals = 1
    holdfast.serve(trouble_guide, order, charge)
    holdfast.on_trouble(trouble_guide.report_trouble)
    holdfast.start(order, "order-1", "expired")
    holdfast.advance(60)
    assert len(chat.messages) == 1
    [report] = holdfast.runs(workflow="report-trouble")
    [attempt] = holdfast.run(report.id).failed_attempts()
    assert "status 503" in attempt.message and "s3cret" not in str(attempt)


def test_an_id_cannot_mention_anyone(chat: Chat) -> None:
    assert trouble_guide.post_message.function
    trouble_guide.post_message.function("<!channel> & co")
    assert chat.messages == ["&lt;!channel&gt; &amp; co"]
