"""The types of `jepsen bank`, and the steps with which its workers in Python call the outside bank."""

import json
import os
import urllib.request
from dataclasses import asdict, dataclass

import holdfast as hf


@dataclass
class Payment:
    id: str
    kind: str
    account: str
    payee: str
    cents: int
    declined: bool


@dataclass
class Booking:
    payment: str
    cents: int


@dataclass
class Statement:
    cents: int
    bookings: list[Booking]


@dataclass
class Wire:
    payment: str
    part: int
    cents: int


def post(path: str, body: object) -> None:
    url, headers = f"http://{os.environ['JEPSEN_BANK']}{path}", {"Content-Type": "application/json"}
    urllib.request.urlopen(urllib.request.Request(url, json.dumps(body).encode(), headers), timeout=10).close()


@hf.step
def look_up(payment: str) -> None:
    post("/look-ups", payment)


@hf.step
def send_wire(wire: Wire, attempt: hf.Attempt) -> None:
    post("/orders", {"wire": asdict(wire), "key": attempt.idempotency_key})


@hf.step
def recall(undo: hf.Undo[Wire, None], attempt: hf.Attempt) -> None:
    post("/orders", {"wire": asdict(undo.input), "key": attempt.idempotency_key, "recalls": undo.key})


@hf.step
def confirm(payment: Payment) -> None:
    if payment.declined:
        raise hf.Fail("DECLINED", "the payment is declined")
