"""Tests of the web service of docs/workflows/webhooks.md."""

import hmac
import json
import socket
from datetime import timedelta

import pytest
import stripe
from fastapi.testclient import TestClient

import holdfast as hf
import webhooks_guide as guide
import webhooks_workflows as workflows
from holdfast.testing import Cluster

SECRET = "secret of the test"


@pytest.fixture
def web(holdfast: Cluster, monkeypatch: pytest.MonkeyPatch) -> TestClient:
    monkeypatch.setenv("GITHUB_WEBHOOK_SECRET", SECRET)
    monkeypatch.setenv("STRIPE_WEBHOOK_SECRET", SECRET)
    monkeypatch.setattr(guide, "client", holdfast.async_client())
    holdfast.serve(workflows)
    return TestClient(guide.app)


def push(web: TestClient, *, secret: str = SECRET, event: str = "push", **changes: object) -> int:
    body = json.dumps({"ref": "refs/heads/größe", "after": "c0ffee", **changes}, indent=2, ensure_ascii=False).encode()
    signature = "sha256=" + hmac.new(secret.encode(), body, "sha256").hexdigest()
    headers = {"X-Hub-Signature-256": signature, "X-GitHub-Event": event, "X-GitHub-Delivery": "d1"}
    return int(web.post("/github", content=body, headers=headers).status_code)


def pay(web: TestClient, *, secret: str = SECRET, signed_at: int | None = None, **changes: object) -> int:
    payment = {"id": "pi_1", "object": "payment_intent", "metadata": {"order": "7"}}
    event = {"id": "evt_1", "object": "event", "type": "payment_intent.succeeded", "data": {"object": payment}}
    body = json.dumps({**event, **changes}, indent=2)
    signature = stripe.WebhookSignature.generate_signature_header(body, secret, signed_at)
    return int(web.post("/stripe", content=body, headers={"Stripe-Signature": signature}).status_code)


def run_ids(holdfast: Cluster) -> list[str]:
    return sorted(run.id for run in holdfast.runs())


def test_a_wrong_old_or_missing_signature_starts_nothing(holdfast: Cluster, web: TestClient) -> None:
    assert [push(web, secret="another"), pay(web, secret="another"), pay(web, signed_at=1)] == [400, 400, 400]
    assert [web.post(path, content=b"\xff").status_code for path in ("/github", "/stripe")] == [400, 400]
    assert run_ids(holdfast) == []


def test_an_empty_secret_accepts_no_event(web: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("GITHUB_WEBHOOK_SECRET", "")
    monkeypatch.setenv("STRIPE_WEBHOOK_SECRET", "")
    assert [push(web, secret=""), pay(web, secret="")] == [400, 400]


def test_other_events_are_acknowledged_and_start_nothing(holdfast: Cluster, web: TestClient) -> None:
    assert push(web, event="ping") == 204
    assert pay(web, type="payment_intent.created") == 204
    assert pay(web, data={"object": {"id": "pi_2", "metadata": {}}}) == 204
    assert run_ids(holdfast) == []


def test_a_push_that_is_repeated_with_another_body_starts_one_run(holdfast: Cluster, web: TestClient) -> None:
    assert [push(web), push(web, forced=False), push(web, after="decade")] == [204, 204, 204]
    assert holdfast.run("github-d1").result() == "built c0ffee"
    assert run_ids(holdfast) == ["github-d1"]


def test_a_payment_that_is_repeated_in_another_event_counts_once(holdfast: Cluster, web: TestClient) -> None:
    run = holdfast.start(workflows.purchase, "purchase-7", "7")
    assert pay(web, pending_webhooks=2) == 204
    assert run.result() == "order 7, paid by pi_1"
    assert [pay(web, pending_webhooks=1), pay(web, id="evt_2")] == [204, 204]
    assert run_ids(holdfast) == ["purchase-7"]


def test_a_payment_before_its_run_is_kept(holdfast: Cluster, web: TestClient) -> None:
    assert pay(web) == 204
    assert holdfast.start(workflows.purchase, "purchase-7", "7").result() == "order 7, paid by pi_1"


def test_a_payment_after_the_end_of_its_run_goes_to_a_person_once(holdfast: Cluster, web: TestClient) -> None:
    holdfast.start(workflows.purchase, "purchase-7", "7")
    holdfast.advance(timedelta(days=8))
    assert [pay(web), pay(web)] == [204, 204]
    assert run_ids(holdfast) == ["purchase-7", "review-pi_1"]
    holdfast.advance()
    assert len(holdfast.waits()) == 1
    holdfast.run("review-pi_1").signal(workflows.HANDLED, True)
    assert holdfast.run("review-pi_1").result() == "pi_1"


def test_the_answer_is_503_while_the_cluster_is_unreachable(web: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket() as refusing, web:
        refusing.bind(("127.0.0.1", 0))
        client = hf.AsyncClient(f"127.0.0.1:{refusing.getsockname()[1]}", timeout=0.1)
        monkeypatch.setattr(guide, "client", client)
        statuses = [push(web), pay(web)]
        assert web.portal
        web.portal.call(client.aclose)
    assert statuses == [503, 503]
