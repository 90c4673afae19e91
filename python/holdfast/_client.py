"""`Client`: starts runs, reads and changes them, and answers their questions.

This file is made from `_async_client.py`, so change that one.
Then run `UPDATE=1 make test-python ONLY=made_from`.
"""

from __future__ import annotations

from collections.abc import Generator
from datetime import datetime
from typing import Any, Generic, Literal, Self, Unpack, overload

from ._connection import Codec, Connection, Path
from ._inputs import In, Out, T
from ._names import Readable, Signal
from ._options import RunFilter, ScheduleChanges, StartOptions, filter_for_host, options_for_host
from ._results import (
    BackfillPreview,
    Explanation,
    FailedAttempt,
    JournalRow,
    Question,
    RestartPreview,
    RunDescription,
    RunSummary,
    ScheduleDescription,
    Status,
)
from ._steps import Step
from ._time import Duration, ms, seconds
from ._values import OWN_CLASS, decode
from ._workflows import Workflow

IfEnded = Literal["return_result", "reject", "new_generation", "retry_failed"]


class Client:
    """A client of a cluster, whose calls block. All threads can share one, also over a fork.

    Each call raises `ClientError` if it fails. It is repeated at other nodes first, and takes effect only once.

    Args:
        *endpoints: The addresses of nodes, or a folder such as `"file:./shop-data"`, on which the client starts a node
            unless one runs there. By default it reads `HOLDFAST_ENDPOINTS`, or finds `holdfast dev`. In a step
            under test, a client without endpoints reaches the cluster of the test.
        api_key: The API key. By default it reads `HOLDFAST_KEY`.
        ca_certificate: The PEM file with the CA certificate of the cluster.
        client_certificate: The PEM file with a certificate and a key that identify this program.
        codec: Encodes all payloads, for example to encrypt them.
        timeout: How long a call tries to reach a node. Without it, that is up to 20 seconds. It does not apply to
            waiting for a result, nor to a batch.

    Example:
        ```python
        with hf.Client(timeout=2) as client:
            run = client.start(checkout, "checkout-9", "9")
            assert run.result() == Receipt("receipt-9")
        ```
    """

    def __init__(
        self,
        *endpoints: str,
        api_key: str | None = None,
        ca_certificate: Path | None = None,
        client_certificate: Path | None = None,
        codec: Codec | None = None,
        timeout: Duration | None = None,
    ) -> None:
        self._connection = Connection(
            endpoints,
            api_key=api_key,
            ca_certificate=ca_certificate,
            client_certificate=client_certificate,
            codec=codec,
            timeout=timeout,
        )

    def start(
        self,
        workflow: Workflow[In, Out],
        id: str,
        input: In = None,  # type: ignore[assignment]
        *,
        at: datetime | None = None,
        if_ended: IfEnded = "return_result",
        signal: tuple[Signal[T], T] | None = None,
        signal_id: str | None = None,
        request: str | None = None,
        traceparent: str | None = None,
        **options: Unpack[StartOptions],
    ) -> Run[Out]:
        """Starts a run, and returns once the cluster has it. The same call again starts no second run.

        Args:
            workflow: The workflow.
            id: The ID of the run. Derive it from your own data, such as the number of an order.
            input: The input of the workflow.
            at: The time at which the run begins. By default it begins now.
            if_ended: What happens if a run with this ID has ended. "return_result" starts nothing, "reject" raises,
                "new_generation" starts it again, and "retry_failed" does that unless it has completed.
            signal: A signal and its value, which the run gets whether it is new or not.
            signal_id: The run gets signals with the same ID only once.
            request: An idempotency key. It is needed to repeat a start with "new_generation" safely.
            traceparent: The header of the request that has caused the start, so that the run joins its trace.
            **options: See `StartOptions`.

        Raises:
            ClientError: The kind is `ID_CONFLICT` if the ID belongs to a run with another workflow or input, and
                `NOT_FOUND` if no worker has ever registered the workflow.
            BadValue: The input would not arrive as it is sent.
        """
        start = {
            **options_for_host(options),
            "workflow": workflow.name,
            "id": id,
            "input": self._connection.send(f"the input of workflow {workflow.name}", input, workflow._input),
            "at_ms": ms(at),
            "if_ended": if_ended,
            "signal": signal and _signal_fields(self._connection, *signal),
            "signal_id": signal_id,
            "request": request,
            "traceparent": traceparent,
        }
        return Run(self._connection, self._connection.ask({"start": start}), workflow)

    @overload
    def run(self, id: str, workflow: Workflow[Any, Out], *, request: str | None = None) -> Run[Out]: ...
    @overload
    def run(self, id: str, *, request: str | None = None) -> Run[Any]: ...
    def run(self, id: str, workflow: Workflow[Any, Any] | None = None, *, request: str | None = None) -> Run[Any]:
        """Returns a handle for a run that exists. This makes no call.

        Args:
            id: The ID of the run.
            workflow: Gives the output its type. Without it, the output is plain JSON.
            request: An idempotency key. A change that is repeated with the same one has no further effect.

        Example:
            ```python
            client.run("order-7", request="event-1138").signal(APPROVAL, True)
            ```
        """
        return Run(self._connection, id, workflow, request)

    def runs(self, limit: int = 1000, **filters: Unpack[RunFilter]) -> list[RunSummary]:
        """Lists the newest runs that pass all filters.

        Args:
            limit: The largest number of runs to return.
            **filters: See `RunFilter`.

        Example:
            ```python
            for run in client.runs(workflow="purchase", status=hf.Status.WAITING):
                print(run.id, run.started.date())
            ```
        """
        return list(map(RunSummary, self._connection.ask({"runs": filter_for_host(limit, filters)})))

    def batch(self, id: str, limit: int = 10_000, **filters: Unpack[RunFilter]) -> Batch:
        """Returns a handle for one change of all runs that pass the filters. This makes no call.

        Args:
            id: A name for this change. If it is repeated with the same one, it changes no run twice.
            limit: The largest number of runs to change.
            **filters: See `RunFilter`.

        Example:
            ```python
            batch = client.batch("sold-out", workflow="purchase")
            if len(batch.preview("cancel")) < 100:
                batch.cancel("the product is sold out")
            ```
        """
        return Batch(self._connection, {"id": id, "filter": filter_for_host(limit, filters)})

    def waits(self, run: str | None = None) -> list[Question]:
        """Lists the open questions with their tokens.

        Args:
            run: The ID of a run, to list only its questions.

        Example:
            ```python
            for question in client.waits("order-7"):
                client.approve(question.token, by="ada")
            ```
        """
        return list(map(Question, self._connection.ask({"waits": {"run": run}})))

    def resolve(self, token: str, value: object, *, by: str | None = None, signal: Signal[Any] | None = None) -> None:
        """Answers a wait with a value. The same answer again has no further effect.

        Args:
            token: The token of the wait.
            value: The answer.
            by: Who has answered. The run records it.
            signal: The signal of the wait, so that the value is checked against its type. A union of classes with the
                same fields needs it.

        Raises:
            ClientError: The wait has ended, has another answer, or expects another type.
        """
        text = self._connection.send("the answer", value, signal._sender if signal else OWN_CLASS)
        self._answer(token, {"value": {"value": text}}, by)

    def approve(self, token: str, *, by: str | None = None) -> None:
        """Answers yes to a question.

        Args:
            token: The token of the wait.
            by: Who has answered. The run records it.
        """
        self._answer(token, {"approve": {}}, by)

    def reject(self, token: str, reason: str = "", *, code: str | None = None, by: str | None = None) -> None:
        """Answers no to a question, or lets a fallible wait fail.

        Args:
            token: The token of the wait.
            reason: Why.
            code: With a code, the wait raises `WaitFailed`. It needs the option `fallible`.
            by: Who has answered. The run records it.
        """
        answer = {"reject": {"reason": reason}} if code is None else {"fail": {"code": code, "message": reason}}
        self._answer(token, answer, by)

    def heartbeat(self, token: str) -> None:
        """Shows a wait with the option `heartbeat` that its answer is still to come.

        Args:
            token: The token of the wait.
        """
        self._answer(token, {"heartbeat": {}}, None)

    def create_schedule(
        self,
        workflow: Workflow[In, Any],
        name: str,
        input: In = None,  # type: ignore[assignment]
        *,
        cron: str | None = None,
        every: Duration | None = None,
        starting: str | None = None,
        zone: str = "",
        overlap: Literal["skip", "queue", "allow", "cancel"] = "skip",
        catch_up: Duration | None = None,
        jitter: Duration | None = None,
        input_is_template: bool = False,
        **options: Unpack[StartOptions],
    ) -> Schedule:
        """Starts runs at certain times. If the schedule exists, it gets these settings and the defaults of the others.

        Args:
            workflow: The workflow of the runs.
            name: The name of the schedule. The ID of each run is this name and its time.
            input: The input of each run.
            cron: The times as a cron expression. A schedule needs this or `every`.
            every: The times as an interval.
            starting: The first time of an interval, such as "2027-01-08T09:00:00".
            zone: The time zone of `cron` or `starting`, such as "Europe/Berlin". The default is UTC.
            overlap: What happens to a time that comes while an earlier run is open. "skip" starts no run, "queue"
                starts it after that one, "allow" starts it at once, and "cancel" cancels the earlier one first.
            catch_up: A time that has passed longer ago than this starts no run.
            jitter: Each run starts up to this much later than its time.
            input_is_template: Whether the placeholders in the input get the time of each run.
            **options: See `StartOptions`.

        Example:
            ```python
            client.create_schedule(checkout, "weekly", "7", cron="0 9 * * MON", zone="Europe/Berlin")
            ```
        """
        # The placeholders of a template are strings where its runs have other types.
        converter = OWN_CLASS if input_is_template else workflow._input
        settings = {
            **options_for_host({**options, "every": every, "catch_up": catch_up, "jitter": jitter}),
            "workflow": workflow.name,
            "input": self._connection.send(f"the input of schedule {name}", input, converter),
            "input_is_template": input_is_template,
            "cron": cron,
            "starting": starting,
            "zone": zone,
            "overlap": overlap,
        }
        created = self._connection.ask({"schedule": {"name": name, "call": {"set": settings}}})
        return self.schedule(created, workflow)

    def schedule(
        self, name: str, workflow: Workflow[Any, Any] | None = None, *, request: str | None = None
    ) -> Schedule:
        """Returns a handle for a schedule that exists. This makes no call.

        Args:
            name: The name of the schedule.
            workflow: Its workflow, so that a new input is checked against its type.
            request: An idempotency key. A change that is repeated with the same one has no further effect.
        """
        return Schedule(self._connection, name, workflow, request)

    def schedules(self) -> list[ScheduleDescription]:
        """Lists all schedules."""
        return list(map(ScheduleDescription, self._connection.ask({"schedules": {}})))

    def close(self) -> None:
        """Ends the child process that makes the calls. It also ends with the client or the program."""
        self._connection.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _answer(self, token: str, answer: object, by: str | None) -> None:
        self._connection.ask({"answer": {"token": token, "answer": answer, "by": by}})


def _signal_fields(connection: Connection, signal: Signal[Any] | str, value: object) -> dict[str, str]:
    name, converter = (signal, OWN_CLASS) if isinstance(signal, str) else (signal.name, signal._sender)
    return {"name": name, "value": connection.send(f"the signal {name}", value, converter)}


class _Changes(Generic[Out]):
    """What can be done to one run and to a batch."""

    _connection: Connection

    def _change(self, call: object) -> Out:
        raise NotImplementedError

    def signal(self, signal: Signal[T] | str, value: T) -> Out:
        """Sends a signal. It is kept until the workflow waits for it.

        Args:
            signal: A `Signal`, or its name.
            value: Its value.

        Raises:
            BadValue: The value would not arrive as it is sent.
        """
        return self._change({"signal": _signal_fields(self._connection, signal, value)})

    def cancel(self, reason: str = "") -> Out:
        """Stops the running steps, undoes the others, and ends as cancelled.

        Args:
            reason: Why. The run records it.
        """
        return self._change({"cancel": {"reason": reason}})

    def pause(self, reason: str = "") -> Out:
        """Lets nothing new begin until `resume`.

        Args:
            reason: Why. The run records it.
        """
        return self._change({"pause": {"reason": reason}})

    def resume(self, reason: str = "") -> Out:
        """Continues after a pause or a quarantine.

        Args:
            reason: Why. The run records it.
        """
        return self._change({"resume": {"reason": reason}})

    def retry(self, step: str | None = None) -> Out:
        """Begins the next attempts of failing steps now, instead of after their delays.

        Args:
            step: The name of a step, to retry only this one.
        """
        return self._change({"retry": {"step": step}})

    def restart(self, step: str | None = None, *, from_failure: bool = False) -> Out:
        """Begins again after the end. By default that is at the start, so all steps are executed again.

        Args:
            step: Begins at this step, and keeps the results before it.
            from_failure: Repeats only what has failed, and keeps the other results.
        """
        return self._change({"restart": {"step": step, "from_failure": from_failure}})


class Batch(_Changes[dict[str, str | None]]):
    """Many runs, which `Client.batch` selects.

    A change returns a dictionary with the ID of each run. Its value is None, or the reason why it was not changed.
    """

    def __init__(self, connection: Connection, fields: dict[str, Any]) -> None:
        self._connection = connection
        self._fields = fields

    def delete(self, reason: str = "") -> dict[str, str | None]:
        """Deletes the runs that have ended, with their children. Open runs refuse it, and stay.

        Args:
            reason: Why. The audit log records it.
        """
        return self._change({"delete": {"reason": reason or _NO_REASON}})

    def preview(
        self, change: Literal["signal", "cancel", "pause", "resume", "retry", "restart", "delete"]
    ) -> list[str]:
        """Returns the IDs of the runs that a change would apply to, and changes nothing.

        Args:
            change: The name of the method that makes the change.
        """
        fields: dict[str, dict[str, Any]] = {
            "signal": {"name": "preview", "value": "null"},
            "retry": {},
            "restart": {"from_failure": False},
        }
        return list(self._ask({change: fields.get(change, {"reason": ""})}, is_preview=True))

    def preview_restart(
        self, step: str | None = None, *, from_failure: bool = False
    ) -> dict[str, RestartPreview | str]:
        """Returns for each run what `restart` would repeat, or why it cannot be restarted. It changes nothing.

        Args:
            step: Begins at this step, and keeps the results before it.
            from_failure: Repeats only what has failed, and keeps the other results.
        """
        previews = self._ask({"preview_restart": {"step": step, "from_failure": from_failure}})
        return {id: one if isinstance(one, str) else RestartPreview(one) for id, one in previews.items()}

    def _change(self, call: object) -> dict[str, str | None]:
        return dict(self._ask(call))

    def _ask(self, call: object, *, is_preview: bool = False) -> Any:
        batch = {**self._fields, "call": call, "is_preview": is_preview}
        return self._connection.ask({"batch": batch}, may_take_long=True)


class Run(_Changes[Status], Generic[Out]):
    """One run, which `Client.start` or `Client.run` returns. A change returns its status afterwards.

    Awaiting the run itself gives its output. A change raises `ClientError` if the status does not allow it.

    Attributes:
        id: The ID of the run.
    """

    def __init__(
        self, connection: Connection, id: str, workflow: Workflow[Any, Out] | None, request: str | None = None
    ) -> None:
        self.id = id
        self._connection = connection
        self._workflow = workflow
        self._request = request

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.id!r})"

    def result(self, timeout: Duration | None = None, *, unless_held: bool = False) -> Out:
        """Waits for the end of the run, and returns its output.

        Args:
            timeout: How long to wait. The run goes on after that.
            unless_held: Raises instead of waiting if the run is paused or quarantined. Test clusters always do that.

        Raises:
            RunFailed: The run has failed, was cancelled or terminated, or has timed out.
            TimeoutError: The timeout has passed.
            ClientError: The kind is `HELD` if the run needs a person.
        """
        if unless_held or (timeout is None and self._connection.is_test):
            timeout_s = None if timeout is None else seconds(timeout)
            text = self._connection.ask_within(self._call({"result_unless_held": {}}), timeout_s)
        else:
            call = self._call({"result": {"timeout_ms": ms(timeout)}})
            text = self._connection.ask(call, may_take_long=True)
        return self._read_output(text)

    def __await__(self) -> Generator[Any, None, Out]:
        text = yield from self._connection.awaiting(self._call({"result": {}}))
        return self._read_output(text)

    def view(self, view: Readable[T]) -> T | None:
        """Returns the last value that the run has published for a view, or None.

        Args:
            view: The name and the type of the value.
        """
        text = self._ask({"view": {"name": view.name}})
        return None if text is None else decode(text, view._reader)

    def status(self) -> Status:
        """Returns the status of the run."""
        return Status((self._ask({"describe": {}}))["status"])

    def explain(self) -> Explanation:
        """Returns a sentence that says what the run is doing or why it does not continue, with its evidence.

        Example:
            ```python
            explanation = client.run("order-7").explain()
            print(explanation, *explanation.evidence, sep="\\n")
            ```
        """
        return Explanation._read(self._ask({"explain_with_evidence": {}}))

    def describe(self, generation: int | None = None) -> RunDescription:
        """Returns the state of the run, with its input, its output and its open steps.

        Args:
            generation: The generation before a restart. By default it is the newest one.
        """
        return RunDescription(self._ask({"describe": {"generation": generation}}))

    def journal(self, generation: int | None = None) -> list[JournalRow]:
        """Returns all that the run has recorded since its last fold.

        Args:
            generation: The generation before a restart. By default it is the newest one.
        """
        return list(map(JournalRow, self._ask({"journal": {"generation": generation}})))

    def failed_attempts(self, generation: int | None = None) -> list[FailedAttempt]:
        """Returns the first three and the last ten failed attempts of each step, with their errors and tracebacks.

        Args:
            generation: The generation before a restart. By default it is the newest one.
        """
        return list(map(FailedAttempt, self._ask({"failed_attempts": {"generation": generation}})))

    def preview_restart(self, step: str | None = None, *, from_failure: bool = False) -> RestartPreview:
        """Returns the effects that `restart` would repeat, and changes nothing.

        Args:
            step: Begins at this step, and keeps the results before it.
            from_failure: Repeats only what has failed, and keeps the other results.
        """
        return RestartPreview(self._ask({"preview_restart": {"step": step, "from_failure": from_failure}}))

    def terminate(self, reason: str = "") -> Status:
        """Ends the run at once, without its undos.

        Args:
            reason: Why. The run records it.
        """
        return self._change({"terminate": {"reason": reason or _NO_REASON}})

    def delete(self, reason: str = "") -> Status:
        """Deletes a run that has ended, with its input, its output and its journal.

        Args:
            reason: Why. The audit log records it.
        """
        return self._change({"delete": {"reason": reason or _NO_REASON}})

    def complete_step(self, step: Step[Any, Any] | str, output: object, *, by: str = "", reason: str = "") -> Status:
        """States the output of a step that waits for a person, so that the run continues.

        Args:
            step: The step, its name, or its entry in the journal, such as "#3".
            output: Its output. With a `Step`, it is checked against its type.
            by: Who states it.
            reason: Why.
        """
        name, converter = (step, OWN_CLASS) if isinstance(step, str) else (step.name, step._output)
        text = self._connection.send(f"the output of step {name}", output, converter)
        return self._change({"complete_step": {"step": name, "output": text, "by": by, "reason": reason}})

    def fail_step(self, step: str, code: str, message: str = "", *, by: str = "", reason: str = "") -> Status:
        """Lets a step that waits for a person fail, so that the workflow gets `StepFailed`.

        Args:
            step: The name of the step, or its entry in the journal, such as "#3".
            code: The code of the failure.
            message: Its message.
            by: Who states it.
            reason: Why.
        """
        failure = {"code": code, "message": message}
        return self._change({"fail_step": {"step": step, "failure": failure, "by": by, "reason": reason}})

    def _read_output(self, text: str) -> Out:
        output: Out = decode(text, self._workflow._output if self._workflow else OWN_CLASS)
        return output

    def _change(self, call: object) -> Status:
        return Status(self._ask(call))

    def _ask(self, call: object) -> Any:
        return self._connection.ask(self._call(call))

    def _call(self, call: object) -> dict[str, Any]:
        return {"run": {"id": self.id, "request": self._request, "call": call}}


# Nodes demand a reason for what cannot be taken back.
_NO_REASON = "a program has requested it"


class Schedule:
    """One schedule, which `Client.create_schedule` or `Client.schedule` returns.

    Attributes:
        name: The name of the schedule.
    """

    def __init__(
        self, connection: Connection, name: str, workflow: Workflow[Any, Any] | None, request: str | None
    ) -> None:
        self.name = name
        self._connection = connection
        self._workflow = workflow
        self._request = request

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.name!r})"

    def describe(self) -> ScheduleDescription:
        """Returns the settings of the schedule, its next times, and what has become of its last ones."""
        return ScheduleDescription(self._ask({"describe": {}}))

    def update(self, **changes: Unpack[ScheduleChanges]) -> ScheduleDescription:
        """Changes some settings and keeps the others, and returns the schedule afterwards.

        Args:
            **changes: See `ScheduleChanges`. A setting that is None gets its default.

        Example:
            ```python
            schedule = client.create_schedule(checkout, "daily", "7", cron="0 9 * * *", jitter=60)
            updated = schedule.update(cron="0 10 * * *", jitter=None)
            assert (updated.cron, updated.jitter, updated.input) == ("0 10 * * *", None, "7")
            ```
        """
        others = {name: value for name, value in changes.items() if name != "input"}
        settings = options_for_host(others)
        if "input" in changes:
            has_type = self._workflow and not changes.get("input_is_template")
            converter = self._workflow._input if self._workflow and has_type else OWN_CLASS
            settings["input"] = self._connection.send(f"the input of schedule {self.name}", changes["input"], converter)
        elif "input_is_template" in changes:
            raise TypeError("input_is_template says how an input is read, so it needs the input as well")
        unset = ["from" if name == "starting" else name for name, value in others.items() if value in (None, {})]
        return ScheduleDescription(self._ask({"update": {"settings": settings, "unset": unset}}))

    def pause(self, reason: str = "") -> None:
        """Starts no more runs until `resume`. Runs that are open go on.

        Args:
            reason: Why. The schedule shows it.
        """
        self._ask({"pause": {"reason": reason}})

    def resume(self) -> None:
        """Starts runs again, from the next time on."""
        self._ask({"resume": {}})

    def trigger(self) -> str:
        """Starts a run now, and returns its ID."""
        return str(self._ask({"trigger": {}}))

    def backfill(self, start: datetime, end: datetime) -> list[str]:
        """Starts the runs of past times, and returns their IDs. Runs that exist are not started again.

        Args:
            start: The first time, with a zone.
            end: The last time, with a zone.
        """
        return list(self._ask({"backfill": {"from_ms": ms(start), "to_ms": ms(end)}}))

    def preview_backfill(self, start: datetime, end: datetime) -> BackfillPreview:
        """Returns the runs of a backfill, and those of them that exist. It starts nothing.

        Args:
            start: The first time, with a zone.
            end: The last time, with a zone.
        """
        return BackfillPreview(self._ask({"preview_backfill": {"from_ms": ms(start), "to_ms": ms(end)}}))

    def delete(self) -> None:
        """Deletes the schedule. Its runs stay."""
        self._ask({"delete": {}})

    def _ask(self, call: object) -> Any:
        schedule = {"name": self.name, "request": self._request, "call": call}
        return self._connection.ask({"schedule": schedule})
