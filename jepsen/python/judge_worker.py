"""The judge's worker in Python. It interprets programs as `jepsen/judge/src/interpreter.rs` does."""

import asyncio
import json
import os
from dataclasses import dataclass, field
from typing import Any, ClassVar, Self

import holdfast as hf

VERSION_WITH_BUG = 2
CROWD = 1_005
TIMEOUT_SECONDS = 3
GO = hf.Signal[bool]("go")

Op = dict[str, Any]


@dataclass
class Job:
    label: int
    stamp: str
    script: list[Op]
    has_note: ClassVar[bool] = False
    """Whether the deployed type has the field `note`, which always has its default."""

    def to_json(self) -> dict[str, Any]:
        return {**vars(self), "note": ""} if self.has_note else dict(vars(self))

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> Self:
        return cls(fields["label"], fields["stamp"], fields["script"])


@dataclass
class Booking:
    label: int
    receipts: list[int]


async def call_bank(attempt: hf.Attempt, verb: str, label: int, key: str) -> int | None:
    reader, writer = await asyncio.open_connection("127.0.0.1", int(os.environ["BANK_PORT"]))
    try:
        call = {"verb": verb, "label": label, "key": key, "fence": attempt.fence, "run": attempt.run_id}
        writer.write(json.dumps(call).encode() + b"\n")
        answer = json.loads(await reader.read())
    finally:
        writer.close()
    if answer["answer"] == "declined":
        raise hf.Fail("DECLINED", "the bank declines")
    if answer["answer"] == "error":
        raise hf.TryAgain("the bank does not answer")
    found: int | None = answer.get("label")
    return found


async def pay(attempt: hf.Attempt, label: int) -> int:
    paid = await call_bank(attempt, "pay", label, attempt.idempotency_key)
    assert paid is not None, "only a probe finds nothing"
    return paid


@hf.step
async def wire(job: Job, attempt: hf.Attempt) -> int:
    return await pay(attempt, job.label)


@hf.step
async def mail(job: Job, attempt: hf.Attempt) -> int:
    return await pay(attempt, job.label)


@hf.step
async def refund(undo: hf.Undo[Job, int], attempt: hf.Attempt) -> None:
    await call_bank(attempt, "refund", undo.input.label, undo.key)


@hf.step
async def find(probe: hf.Probe[Job], attempt: hf.Attempt) -> hf.Found[int]:
    found = await call_bank(attempt, "find", probe.input.label, probe.key)
    return hf.Found("absent") if found is None else hf.Found("done", found)


@hf.step
async def stand(number: int, attempt: hf.Attempt) -> None:
    if attempt.number == 1:
        raise hf.TryAgain("it is crowded")


@hf.workflow
async def program(cx: hf.Cx, job: Job) -> list[int]:
    first, receipts = cx.folded(tuple[int, list[int]]) or (0, [])
    interpreter = Interpreter(cx, receipts)
    for position, op in list(enumerate(job.script))[first:]:
        if op["op"] == "fold":
            cx.fold((position + 1, receipts))
        await interpreter.perform(op)
    return receipts


def account_of(version: int) -> Any:
    @hf.entity(name="account", version=version, idle_timeout=86_400)
    @dataclass
    class Account:
        bookings: list[Booking] = field(default_factory=list)

        @hf.handler
        async def book(self, cx: hf.Cx, job: Job) -> str:
            interpreter = Interpreter(cx, is_odd=len(self.bookings) % 2 == 1, has_bug=version == VERSION_WITH_BUG)
            await interpreter.run(job.script)
            self.bookings.append(Booking(job.label, interpreter.receipts))
            return "x" * interpreter.reply_bytes

        @hf.handler
        async def unbook(self, cx: hf.Cx, job: Job) -> str:
            self.bookings.append(Booking(-job.label, []))
            return ""

    return Account


ACCOUNTS = [account_of(version) for version in (1, 2, 3)]


def has(op: Op, flag: str) -> bool:
    return flag in op.get("with", [])


def script_of(op: Op) -> list[Op]:
    scripts: list[list[Op]] = op.get("scripts", [[]])
    return scripts[0]


def retry_of(op: Op) -> hf.Retry:
    attempts = 1 if has(op, "at_most_once") else 3
    return hf.Retry(
        max_attempts=attempts, delay=1, factor=1, jitter=False, then="pause" if has(op, "pause") else "fail"
    )


@dataclass
class Interpreter:
    cx: hf.Cx
    receipts: list[int] = field(default_factory=list)
    is_odd: bool = False
    has_bug: bool = False
    reply_bytes: int = 0

    def __post_init__(self) -> None:
        with self.cx.unchecked():
            Job.has_note = os.path.exists(os.environ["NOTE_FILE"])

    async def run(self, script: list[Op]) -> None:
        for op in script:
            await self.perform(op)

    async def perform(self, op: Op) -> None:
        cx = self.cx
        match op["op"]:
            case "pay":
                self.receipts.append(await self.pay(op))
            case "map":
                self.receipts.extend(await self.map(op))
            case "child":
                self.receipts.extend(await cx.child(program, self.job(op), **self.options(op)))
            case "detach" | "start" | "request" | "send":
                await self.call_other_run(op)
                self.receipts.append(op["label"])
            case "undo":
                await self.undo(op)
            case "catch":
                try:
                    await self.run(script_of(op))
                except hf.Fail:
                    await self.run(op["scripts"][1])
            case "parallel":
                await cx.branches(self.run(script) for script in op["scripts"])
            case "race":
                await cx.race(*(self.run(script) for script in op["scripts"]))
            case "crowd":
                retry = hf.Retry(delay=1, factor=1, jitter=False)
                steps = [cx.step(stand, number, retry=retry) for number in range(CROWD)]
                await cx.branches([*steps, self.run(script_of(op))])
            case "if_odd" if self.is_odd:
                await self.run(script_of(op))
            case "sleep":
                await cx.sleep(2)
            case "signal":
                await cx.wait(GO)
            case "fail":
                raise hf.Fail("DECIDED", "the program has decided so")
            case "bug" if self.has_bug:
                raise KeyError("a deployed bug")
            case "bad_reply" if self.has_bug:
                self.reply_bytes = 300_000

    def job(self, op: Op) -> Job:
        return Job(op["label"], str(self.cx.uuid()) if has(op, "stamp") else "", script_of(op))

    def id_in_play(self, name: str) -> str:
        return f"{self.cx.run_id.split('-')[0]}-{name}"

    def options(self, op: Op) -> dict[str, Any]:
        options: dict[str, dict[str, Any]] = {
            "undo": {"undo": refund if op["op"] == "pay" else ACCOUNTS[0].unbook},
            "at_most_once": {"at_most_once": True},
            "probe": {"reconcile": find},
            "key_name": {"key_name": op["label"]},
            "retry": {"retry": hf.Retry(max_attempts=2, delay=1, factor=1, jitter=False)},
            "own_id": {"id": f"{self.cx.run_id}~c{op['label']}"},
            "timeout": {"timeout": TIMEOUT_SECONDS},
        }
        return {name: value for flag in op.get("with", []) for name, value in options.get(flag, {}).items()}

    async def pay(self, op: Op) -> int:
        options = self.options(op) | {"retry": retry_of(op)}
        if not has(op, "inline"):
            return await self.cx.step(wire if op["name"] == "wire" else mail, self.job(op), **options)

        async def note(attempt: hf.Attempt) -> int:
            return await pay(attempt, op["label"])

        self.cx.set_attribute("note", op["label"])
        return await self.cx.run("note", note, **options)

    async def map(self, op: Op) -> list[int]:
        stamp = self.job(op).stamp
        items = [Job(item["label"], stamp, []) for item in script_of(op)]
        first = script_of(op)[0]
        options = self.options(first) | {"retry": retry_of(first), "max_in_flight": 2}
        return await self.cx.map(wire if op["name"] == "wire" else mail, items, **options)

    async def call_other_run(self, op: Op) -> None:
        cx, job, options = self.cx, self.job(op), self.options(op)
        match op["op"]:
            case "detach":
                await cx.detach(program, job, **options)
            case "start":
                cx.start(program, self.id_in_play(f"r{op['label']}"), job)
            case "request":
                await cx.request(self.id_in_play(op["name"]), ACCOUNTS[0].book, job, **options)
            case _:
                cx.send(self.id_in_play(op["name"]), ACCOUNTS[0].book, job, **options)

    async def undo(self, op: Op) -> None:
        mark = await self.cx.mark()
        first = len(self.receipts)
        await self.run(script_of(op))
        await self.cx.undo_to(mark)
        self.receipts[first:] = [-abs(receipt) for receipt in self.receipts[first:]]


if __name__ == "__main__":
    hf.serve(program, *ACCOUNTS, wire, mail, refund, find, stand, queue="judge")
