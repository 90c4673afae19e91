"""`Client`: starts runs, reads and changes them, and answers their questions.

This file is made from `async_client.py`, so change that one.
Then run `UPDATE=1 make test-python ONLY=made_from`.
"""

from __future__ import annotations

import re
from collections.abc import Generator, Sequence
from datetime import date, datetime
from typing import Any, Generic, Literal, Self, Unpack, cast, overload

from .._definitions.entities import EntityType, Handler, State, entity_type_of
from .._definitions.steps import Step
from .._definitions.workflows import Workflow
from .._errors import ClientError, ErrorKind, HostError
from .._host import wire
from .._ids import Id, id_text
from .._inputs import In, Out, T
from .._names import Readable, Request, Signal, name_in, named
from .._options import (
    CollectOptions,
    RunFilter,
    ScheduleChanges,
    StartOptions,
    check_batch_filter,
    choice_for_host,
    filter_for_host,
    options_for_host,
    refuse_unknown,
    restart_for_host,
)
from .._overlap import Debounce, collect_for_host, overlap_for_host
from .._resource import Explanation, Status
from .._results import (
    BackfillPreview,
    DeadLetter,
    FailedAttempt,
    JournalRow,
    Question,
    RestartPreview,
    RunDescription,
    RunSummary,
    ScheduleDescription,
)
from .._time import REPLY_TIMEOUT, Duration, first_time, ms, seconds, zone_of
from .._values import OWN_CLASS, decode
from .connection import Codec, Connection, Path
from .requests import RequestMethods, SentRequest
from .streams import StreamMethods

IfEnded = Literal["return_result", "reject", "new_generation", "retry_failed"]

_EXPLAINED_WITHIN_S = 1
_GAVE_UP = re.compile(r"paused: [^:]+ gave up after ")
_AFTER_GIVING_UP = 'resume the run to try again, or write hf.Retry(…, then="fail") to get StepFailed in the workflow'
_NO_INPUT = "; the call has an ID but no input, so write both, as in start(workflow, 'order-7', input)"


class Client:
    """A client of a cluster, whose calls block. All threads can share one, and it survives a fork.

    A call that a node does not answer is retried on other nodes, and takes effect only once. A call that fails raises
    `ClientError`. Use the client as a context manager to close it.

    Args:
        *endpoints: The addresses of nodes, or a folder such as `"file:./shop-data"`, on which the client starts a node
            unless one runs there. The default is `HOLDFAST_ENDPOINTS`, then the profile of the command line, and then
            `127.0.0.1:7100`, where `holdfast dev` listens. In a step under test, a client without endpoints reaches
            the cluster of the test.
        api_key: The API key. The default is `HOLDFAST_KEY`, or the content of the file in `HOLDFAST_KEY_FILE`.
        ca_certificate: The PEM file with the CA certificate of the cluster. The default is `HOLDFAST_CA`.
        client_certificate: The PEM file with a certificate and a key that identify this program. The default is
            `HOLDFAST_CERTIFICATE`.
        codec: Encodes all payloads, for example to encrypt them.
        timeout: How long a call tries to reach a node. The default is up to 20 seconds. It does not apply to
            waiting for a result, a reply, a stream or a view, or to a batch.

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
        workflow: Workflow[In, Out] | str,
        id: Id,
        input: In = None,  # type: ignore[assignment]
        *,
        at: datetime | None = None,
        if_ended: IfEnded = "return_result",
        overlap: Literal["wait", "skip", "latest", "cancel"] | Debounce = "wait",
        signal: tuple[Signal[T], T] | None = None,
        signal_id: Id | None = None,
        request: Id | None = None,
        traceparent: str | None = None,
        **options: Unpack[StartOptions],
    ) -> Run[Out]:
        """Starts a run, and returns once the cluster has stored it. Repeating the call starts no second run.

        With a rule for `overlap`, another run may take the start. The ID then names the event, and the call returns
        that run, which has the ID of its first start. A repeat returns the same run.

        Args:
            workflow: The workflow, or its name. With a name, the output is plain JSON.
            id: The ID of the run. Derive it from your own data, such as the number of an order.
            input: The input of the workflow.
            at: The time at which the run begins. By default it begins now.
            if_ended: What happens if a run with this ID has ended. "return_result" starts nothing, "reject" raises
                `ClientError`, and "new_generation" starts the run again. "retry_failed" starts it again only if it has
                failed or timed out.
            overlap: What happens if the workflow has an open run with the same `serial_key`. "wait" starts a run that
                waits for its turn. "skip" starts nothing. "latest" replaces the input and the options of the run that
                has not begun, and a `Debounce` also waits for a quiet time. "cancel" cancels the open run, and begins
                after its undos. Only runs with the same rule are replaced or cancelled. A rule other than "wait" needs
                a `serial_key`, and cannot be combined with `at`, `if_ended` or `signal`.
            signal: A signal and its value, which the run gets whether it is new or not.
            signal_id: An ID for that signal. The run gets signals with the same ID only once.
            request: An idempotency key. You need it to repeat a start with "new_generation" or "retry_failed" safely.
            traceparent: The header `traceparent` of the request that has caused the start. The run joins its trace.
            **options: See `StartOptions`.

        Raises:
            ClientError: The kind is `ID_CONFLICT` if the ID belongs to a run with another workflow or input, and
                `NOT_FOUND` if no worker has ever registered the workflow.
            BadValue: The input does not match its type, or cannot be stored as JSON without a change.
            ValueError: `overlap` is none of these rules.
        """
        workflow = named(Workflow, workflow)
        start = self._start_fields(workflow, id, input, if_ended, options)
        start |= self._further_start_fields(at, overlap, signal, signal_id, request, traceparent)
        return Run(self._connection, self._connection.ask({"start": start}), workflow)

    def execute(
        self,
        workflow: Workflow[In, Out] | str,
        id: Id,
        input: In = None,  # type: ignore[assignment]
        *,
        at: datetime | None = None,
        if_ended: IfEnded = "return_result",
        overlap: Literal["wait", "skip", "latest", "cancel"] | Debounce = "wait",
        signal: tuple[Signal[T], T] | None = None,
        signal_id: Id | None = None,
        request: Id | None = None,
        traceparent: str | None = None,
        **options: Unpack[StartOptions],
    ) -> Out:
        """Starts a run, waits for its end however long it takes, and returns its output.

        It does the same as `start` and then `Run.result`, but usually needs one call to the cluster instead of two.
        A client with a `timeout` makes both calls, because its timeout applies only to the start. The run continues if
        the caller stops waiting.

        Args:
            workflow: The workflow, or its name. With a name, the output is plain JSON.
            id: The ID of the run. Repeating the call with it starts no second run, and returns the same output.
            input: The input of the workflow.
            at: The time at which the run begins. By default it begins now.
            if_ended: What happens if a run with this ID has ended, as for `Client.start`.
            overlap: What happens if an open run has the same `serial_key`, as for `Client.start`. The output is that of
                the run that has taken the start.
            signal: A signal and its value, which the run gets whether it is new or not.
            signal_id: An ID for that signal. The run gets signals with the same ID only once.
            request: An idempotency key. You need it to repeat a start with "new_generation" or "retry_failed" safely.
            traceparent: The header `traceparent` of the request that has caused the start. The run joins its trace.
            **options: See `StartOptions`. Its `timeout` limits the run. To limit only the wait, use `Run.result`.

        Raises:
            RunFailed: The run has failed, was cancelled or terminated, or has timed out.
            ClientError: The cluster refuses the start, as for `Client.start`, or no node has answered.
            BadValue: The input does not match its type, or cannot be stored as JSON without a change.
            ValueError: `overlap` is none of the rules.

        Example:
            ```python
            assert client.execute(checkout, "checkout-9", "9") == Receipt("receipt-9")
            ```
        """
        workflow = named(Workflow, workflow)
        start = self._start_fields(workflow, id, input, if_ended, options)
        start |= self._further_start_fields(at, overlap, signal, signal_id, request, traceparent)
        connection = self._connection
        # One call reports neither when the start is stored, nor that the run is held, for which a test has to fail.
        if connection.timeout_s is not None or connection.is_test:
            return Run(connection, connection.ask({"start": start}), workflow).result()
        text = connection.ask({"execute": start}, may_take_long=True)
        return Run(connection, start["id"], workflow)._read_output(text)

    def collect(
        self,
        workflow: Workflow[list[T], Out] | Workflow[Sequence[T], Out] | str,
        id: Id,
        item: T,
        *,
        serial_key: Id,
        max_items: int,
        max_wait: Duration,
        traceparent: str | None = None,
        **options: Unpack[CollectOptions],
    ) -> Run[Out]:
        """Adds an item to the list of the run that waits, or starts a run with a new list.

        Each item is in exactly one run. Repeating the call adds nothing, and returns the same run.

        Args:
            workflow: A workflow whose input is a list, or its name.
            id: The ID of the item. With several partitions, it has to begin with the serial key and `~`.
            item: One element of the list, of up to 256 KiB.
            serial_key: Each key has lists of its own, whose runs run one after another.
            max_items: The run begins once it has this many items, from 1 to 10,000, or 2 MiB.
            max_wait: It waits for further items at most this long after its first one.
            traceparent: The header `traceparent` of the request that has caused the call. A new run joins its trace.
            **options: See `CollectOptions`.

        Returns:
            The run that has taken the item. It has the ID of its first item, and only that ID finds it later.

        Raises:
            ClientError: The kind is `ID_CONFLICT` if the ID was used with another workflow or item, and `NOT_FOUND` if
                no worker has ever registered the workflow.
            BadValue: The item does not match the type of the elements, or cannot be stored as JSON without a change.
            TypeError: The input of the workflow is not a list.
            ValueError: `max_items` is outside of its range.

        Example:
            ```python
            client.collect(export, "crm~order-9", "9", serial_key="crm", max_items=100, max_wait=5)
            ```
        """
        workflow = named(Workflow, workflow)
        _refuse_entity(workflow)
        refuse_unknown("the item", options, CollectOptions)
        start: wire.NewRun = options_for_host(options)
        start |= {
            "workflow": workflow.name,
            "id": id_text(id),
            "input": self._connection.send(f"the item for workflow {workflow.name}", item, workflow._item),
            "serial_key": id_text(serial_key, "a serial_key"),
            "overlap": collect_for_host(max_items, max_wait),
            "if_ended": "return_result",
            "traceparent": traceparent,
        }
        return Run(self._connection, self._connection.ask({"start": start}), workflow)

    @overload
    def run(self, id: Id, workflow: Workflow[Any, Out], *, request: Id | None = None) -> Run[Out]: ...
    @overload
    def run(self, id: Id, *, request: Id | None = None) -> Run[Any]: ...
    def run(self, id: Id, workflow: Workflow[Any, Any] | None = None, *, request: Id | None = None) -> Run[Any]:
        """Returns a handle for a run that exists. This calls no node.

        Args:
            id: The ID of the run.
            workflow: Gives the output its type. Without it, the output is plain JSON.
            request: An idempotency key. A change that is repeated with the same one has no further effect.

        Example:
            ```python
            client.run("order-7", request="event-1138").signal(APPROVAL, True)
            ```
        """
        return Run(self._connection, id, workflow and named(Workflow, workflow), request)

    @overload
    def entity(
        self, workflow: type[State], id: Id, *, traceparent: str | None = None, **options: Unpack[StartOptions]
    ) -> Entity[State]: ...
    @overload
    def entity(
        self,
        workflow: Workflow[In, Out] | str,
        id: Id,
        input: In = ...,
        *,
        if_ended: IfEnded = "new_generation",
        traceparent: str | None = None,
        **options: Unpack[StartOptions],
    ) -> Run[Out]: ...
    def entity(
        self,
        workflow: type[Any] | Workflow[Any, Any] | str,
        id: Id,
        input: Any = None,
        *,
        if_ended: IfEnded = "new_generation",
        traceparent: str | None = None,
        **options: Unpack[StartOptions],
    ) -> Run[Any]:
        """Returns a handle for an entity or a run that each request starts unless it is open. This calls no node.

        Only `request` and `send_request` start it. The other methods of a `Run` need a run that exists.

        Args:
            workflow: A class with the decorator `@entity`, for which the handle is an `Entity`, or a workflow that
                calls `Cx.receive`, or its name.
            id: The ID of the run, such as "cart-7". Entities of different classes need different IDs.
            input: Only for a workflow: its input, of up to 256 KiB. It is ignored while the run is open.
            if_ended: Only for a workflow: what happens if the run has ended, as for `Client.start`. By default it
                starts again. If it does not, the request raises `RequestNotReceived`, or `ClientError` with "reject".
            traceparent: The header `traceparent` of the caller. Handlers and a new run join its trace.
            **options: See `StartOptions`.

        Raises:
            BadValue: The input does not match its type, or cannot be stored as JSON without a change.

        Example:
            ```python
            account = client.entity(Account, "account-ada", attributes={"user": "ada"})
            print(account.request(Account.deposit, 10), account.state())
            ```
        """
        entity = entity_type_of(workflow)
        if entity and (input is not None or if_ended != "new_generation"):
            raise TypeError(f"each request starts entity {entity.name} if needed, so it takes no input and no if_ended")
        if entity:
            workflow = Workflow(entity.name)
        elif isinstance(workflow, type):
            raise TypeError(f"the class {workflow.__name__} needs the decorator @entity")
        workflow = named(Workflow, workflow)
        start = self._start_fields(workflow, id, input, if_ended, options)
        start["traceparent"] = traceparent
        if entity:
            return Entity(self._connection, id, entity, start)
        return Run(self._connection, id, workflow, start=start)

    def runs(self, limit: int = 1000, **filters: Unpack[RunFilter]) -> list[RunSummary]:
        """Lists the newest runs that match all filters.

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

    def batch(self, id: Id, limit: int = 10_000, **filters: Unpack[RunFilter]) -> Batch:
        """Returns a handle for one change of all runs that match the filters. This calls no node.

        Args:
            id: A name for this change. If it is repeated with the same one, it changes no run twice.
            limit: The largest number of runs to change.
            **filters: See `RunFilter`. Without any, it selects all runs. One that is None is left out with a warning.

        Raises:
            ValueError: There are filters, but none has a value.

        Example:
            ```python
            batch = client.batch("sold-out", workflow="purchase")
            if len(batch.preview("cancel")) < 100:
                batch.cancel("the product is sold out")
            ```
        """
        check_batch_filter(filters)
        return Batch(self._connection, id_text(id), filter_for_host(limit, filters))

    def waits(self, run: Id | None = None) -> list[Question]:
        """Lists the open questions with their tokens.

        Args:
            run: The ID of a run, to list only its questions.

        Example:
            ```python
            for question in client.waits("order-7"):
                client.approve(question.token, by="ada")
            ```
        """
        return list(map(Question, self._connection.ask({"waits": {"run": id_text(run)}})))

    def resolve(self, token: str, value: object, *, by: str | None = None, signal: Signal[Any] | None = None) -> None:
        """Answers a wait with a value. Repeating the same answer has no further effect.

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
        """Answers no to a question, or makes a fallible wait fail.

        Args:
            token: The token of the wait.
            reason: The reason for the rejection.
            code: With a code, the wait raises `WaitFailed`. The wait needs the option `fallible` for this.
            by: Who has answered. The run records it.
        """
        answer: wire.WaitAnswer = (
            {"reject": {"reason": reason}} if code is None else {"fail": {"code": code, "message": reason}}
        )
        self._answer(token, answer, by)

    def heartbeat(self, token: str) -> None:
        """Sends a heartbeat to a wait with the option `heartbeat`, to show that its answer is still being worked on.

        Args:
            token: The token of the wait.
        """
        self._answer(token, {"heartbeat": {}}, None)

    def create_schedule(
        self,
        workflow: Workflow[In, Any] | str,
        name: str,
        input: In = None,  # type: ignore[assignment]
        *,
        cron: str | None = None,
        every: Duration | None = None,
        starting: datetime | date | str | None = None,
        zone: str = "",
        overlap: Literal["skip", "queue", "allow", "cancel"] = "skip",
        catch_up: Duration | None = None,
        jitter: Duration | None = None,
        input_is_template: bool = False,
        **options: Unpack[StartOptions],
    ) -> Schedule:
        """Creates a schedule, which starts runs at certain times.

        If the schedule exists, its definition is replaced, and settings that you leave out get their defaults.

        Args:
            workflow: The workflow of the runs, or its name.
            name: The name of the schedule. The ID of each run is this name and its time.
            input: The input of each run.
            cron: The times as a cron expression. A schedule needs this or `every`.
            every: The times as an interval.
            starting: The first time of an interval, such as "2027-01-08T09:00:00". Without an offset, it is in `zone`.
            zone: The time zone of `cron` or `starting`, such as "Europe/Berlin". The default is the `ZoneInfo` of
                `starting`, or else UTC.
            overlap: What happens to a time that comes while an earlier run is open. "skip" starts no run, "queue"
                starts it after that one, "allow" starts it at once, and "cancel" cancels the earlier one first.
            catch_up: How late a run may start, for example after an outage. The default is 10 minutes.
            jitter: Each run starts up to this much later than its time.
            input_is_template: Whether `{{time}}`, `{{date}}` and `{{month}}` in the input are replaced by the time of
                each run.
            **options: See `StartOptions`.

        Example:
            ```python
            client.create_schedule(checkout, "weekly", "7", cron="0 9 * * MON", zone="Europe/Berlin")
            ```
        """
        workflow = named(Workflow, workflow)
        refuse_unknown("the schedule", options, StartOptions)
        # The placeholders of a template are strings where its runs have other types.
        converter = OWN_CLASS if input_is_template else workflow._input
        settings: wire.ScheduleSettings = options_for_host(
            {**options, "every": every, "catch_up": catch_up, "jitter": jitter}
        )
        settings |= {
            "workflow": workflow.name,
            "input": self._connection.send(f"the input of schedule {name}", input, converter),
            "input_is_template": input_is_template,
            "cron": cron,
            "starting": first_time(starting),
            "zone": zone or zone_of(starting),
            "overlap": overlap,
        }
        created = self._connection.ask({"schedule": {"name": name, "call": {"set": settings}}})
        return self.schedule(created, workflow)

    def schedule(self, name: str, workflow: Workflow[Any, Any] | None = None, *, request: Id | None = None) -> Schedule:
        """Returns a handle for a schedule that exists. This calls no node.

        Args:
            name: The name of the schedule.
            workflow: Its workflow, so that a new input is checked against its type.
            request: An idempotency key. A change that is repeated with the same one has no further effect.
        """
        return Schedule(self._connection, name, workflow and named(Workflow, workflow), request)

    def schedules(self) -> list[ScheduleDescription]:
        """Lists all schedules."""
        return list(map(ScheduleDescription, self._connection.ask({"schedules": {}})))

    def close(self) -> None:
        """Stops the child process that sends the requests. It also stops with the client or the program."""
        self._connection.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _start_fields(
        self, workflow: Workflow[Any, Any], id: Id, input: object, if_ended: IfEnded, options: StartOptions
    ) -> wire.NewRun:
        _refuse_entity(workflow)
        refuse_unknown("the start", options, StartOptions)
        if not isinstance(id, Id):
            advice = f"the ID of the run comes before its input, as in start({workflow.name}, 'order-7', input)"
            raise TypeError(f"an ID is a string, an integer or a UUID, and not of type {type(id).__name__}; {advice}")
        what = f"the input of workflow {workflow.name}"
        text = self._connection.send(what, input, workflow._input, _NO_INPUT if input is None else "")
        fields: wire.NewRun = options_for_host(options)
        return fields | {"workflow": workflow.name, "id": id_text(id), "input": text, "if_ended": if_ended}

    def _further_start_fields(
        self,
        at: datetime | None,
        overlap: Literal["wait", "skip", "latest", "cancel"] | Debounce,
        signal: tuple[Signal[T], T] | None,
        signal_id: Id | None,
        request: Id | None,
        traceparent: str | None,
    ) -> Any:
        """The fields that only `start` and `execute` have."""
        rule = overlap_for_host(overlap)
        fields = {
            "at_ms": ms(at),
            "signal": signal and _signal_fields(self._connection, *signal),
            "signal_id": id_text(signal_id),
            "request": id_text(request),
            "traceparent": traceparent,
        }
        return {**fields, "overlap": rule} if rule else fields

    def _answer(self, token: str, answer: wire.WaitAnswer, by: str | None) -> None:
        self._connection.ask({"answer": {"token": token, "answer": answer, "by": by}})


def _refuse_entity(workflow: object) -> None:
    if entity_type_of(workflow):
        raise TypeError("an entity begins with its first request, so call client.entity(…).request(…)")


def _signal_fields(connection: Connection, signal: Signal[Any] | str, value: object) -> wire.Signal:
    name, converter = (signal, OWN_CLASS) if isinstance(signal, str) else (signal.name, signal._sender)
    return {"name": name, "value": connection.send(f"the signal {name}", value, converter)}


class _Changes(Generic[Out]):
    """What can be done to one run and to a batch."""

    _connection: Connection

    def _change(self, call: wire.RunCall) -> Out:
        raise NotImplementedError

    def signal(self, signal: Signal[T] | str, value: T) -> Out:
        """Sends a signal. It is kept until the workflow waits for it.

        Args:
            signal: A `Signal`, or its name.
            value: Its value.

        Raises:
            BadValue: The value does not match its type, or cannot be stored as JSON without a change.
        """
        return self._change({"signal": _signal_fields(self._connection, signal, value)})

    def cancel(self, reason: str = "") -> Out:
        """Cancels the run. Its running steps are stopped, its undos run, and it ends as cancelled.

        Args:
            reason: The reason, which is stored with the run.
        """
        return self._change({"cancel": {"reason": reason}})

    def pause(self, reason: str = "") -> Out:
        """Pauses the run until `resume`. Steps that are running finish, and nothing new starts.

        Args:
            reason: The reason, which is stored with the run.
        """
        return self._change({"pause": {"reason": reason}})

    def resume(self, reason: str = "") -> Out:
        """Resumes the run if it is paused or quarantined.

        Args:
            reason: The reason, which is stored with the run.
        """
        return self._change({"resume": {"reason": reason}})

    def retry(self, step: Step[Any, Any] | str | None = None) -> Out:
        """Begins the next attempts of failing steps now, instead of after their delays.

        Args:
            step: A step or its name, to retry only this one.
        """
        return self._change({"retry": {"step": name_in(step)}})

    def restart(self, step: Step[Any, Any] | str | None = None, *, from_failure: bool = False) -> Out:
        """Restarts a run that has ended. By default it starts from the beginning, and repeats all effects.

        Completed work that the restart drops happens again with new idempotency keys, unless it has a `key_name`.

        Args:
            step: Restarts from this step, or the one with this name, and keeps the results before it.
            from_failure: Repeats only what has failed, and keeps the other results. A step that may have happened
                keeps its idempotency key if it has the same input.
        """
        return self._change({"restart": restart_for_host(name_in(step), from_failure=from_failure)})


class Batch(_Changes[dict[str, str | None]]):
    """Many runs, which `Client.batch` selects.

    Each method applies to every selected run. A change returns a dictionary with the run IDs as keys. The value is None
    if the run was changed, and otherwise the reason why it was not.
    """

    def __init__(self, connection: Connection, id: str, filter: wire.Filter) -> None:
        self._connection = connection
        self._id = id
        self._filter = filter

    def delete(self, reason: str = "") -> dict[str, str | None]:
        """Deletes the runs that have ended, with their children. Runs that are still open are not deleted.

        Args:
            reason: The reason, which is stored in the audit log.
        """
        return self._change({"delete": {"reason": reason or _NO_REASON}})

    def preview(
        self, change: Literal["signal", "cancel", "pause", "resume", "retry", "restart", "delete"]
    ) -> list[str]:
        """Returns the IDs of the runs that a change would apply to, and changes nothing.

        Args:
            change: The name of the method that makes the change.
        """
        fields: wire.RunCall = {
            "signal": {"name": "preview", "value": "null"},
            "retry": {},
            "restart": {"from_failure": False},
        }
        call = cast(wire.RunCall, {change: fields.get(change, {"reason": ""})})
        return list(self._ask(call, is_preview=True))

    def preview_restart(
        self, step: Step[Any, Any] | str | None = None, *, from_failure: bool = False
    ) -> dict[str, RestartPreview | str]:
        """Returns for each run what `restart` would repeat, or why it cannot be restarted. It changes nothing.

        Args:
            step: Restarts from this step, or the one with this name, and keeps the results before it.
            from_failure: Repeats only what has failed, and keeps the other results.
        """
        previews = self._ask({"preview_restart": restart_for_host(name_in(step), from_failure=from_failure)})
        return {id: one if isinstance(one, str) else RestartPreview(one) for id, one in previews.items()}

    def _change(self, call: wire.RunCall) -> dict[str, str | None]:
        return dict(self._ask(call))

    def _ask(self, call: wire.RunCall, *, is_preview: bool = False) -> Any:
        batch: wire.ClientCallBatch = {"id": self._id, "filter": self._filter, "call": call, "is_preview": is_preview}
        return self._connection.ask({"batch": batch}, may_take_long=True)


class Run(_Changes[Status], StreamMethods, RequestMethods, Generic[Out]):
    """One run, which `Client.start`, `Client.collect`, `Client.run` or `Client.entity` returns.

    A method that changes the run returns its new `Status`, or raises `ClientError` if the status does not allow the
    change. Awaiting the run itself gives its output.

    Attributes:
        id: The ID of the run.
    """

    def __init__(
        self,
        connection: Connection,
        id: Id,
        workflow: Workflow[Any, Out] | None,
        request: Id | None = None,
        start: wire.NewRun | None = None,
    ) -> None:
        self.id: str = id_text(id)
        self._start = start
        self._connection = connection
        self._workflow = workflow
        self._request = id_text(request)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.id!r})"

    def result(self, timeout: Duration | None = None, *, unless_held: bool = False) -> Out:
        """Waits for the end of the run, and returns its output.

        Args:
            timeout: How long to wait. By default there is no limit. The run itself is not affected.
            unless_held: Raises instead of waiting if the run is paused or quarantined. Test clusters always do that.

        Raises:
            RunFailed: The run has failed, was cancelled or terminated, or has timed out.
            TimeoutError: The timeout has passed. The message says what the run is doing.
            ClientError: With `unless_held`, the kind is `HELD` if the run is paused or quarantined.
        """
        try:
            if unless_held or (timeout is None and self._connection.is_test):
                timeout_s = None if timeout is None else seconds(timeout)
                text = self._connection.ask_within(self._call({"result_unless_held": {}}), timeout_s)
            else:
                call = self._call({"result": {"timeout_ms": ms(timeout)}})
                text = self._connection.ask(call, may_take_long=True)
        except TimeoutError:
            if not timeout:
                raise  # the caller only polls
            raise TimeoutError(f"gave up waiting for run {self.id}: {self._explain_delay()}") from None
        except ClientError as error:
            if error.kind is ErrorKind.HELD and _GAVE_UP.match(error.message):
                raise ClientError(error.kind, error.code, f"{error.message}; {_AFTER_GIVING_UP}") from None
            raise
        return self._read_output(text)

    def _explain_delay(self) -> str:
        call = self._call({"explain_with_evidence": {}})
        try:
            return Explanation._read(self._connection.ask_within(call, _EXPLAINED_WITHIN_S))
        except (ClientError, HostError, TimeoutError):  # not every API key may ask
            return "`holdfast run explain` says what it is doing"

    def __await__(self) -> Generator[Any, None, Out]:
        text = yield from self._connection.awaiting(self._call({"result": {}}))
        return self._read_output(text)

    @overload
    def view(self, view: Readable[T]) -> T | None: ...
    @overload
    def view(self, view: str) -> Any: ...
    def view(self, view: Readable[Any] | str) -> Any:
        """Returns the last value that the run has published for a view, or None.

        Args:
            view: The name and the type of the value. With only a name, the value is plain JSON.
        """
        view = named(Readable, view)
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
            generation: The number of the generation before the last restart. The default is the current generation.
        """
        return RunDescription(self._ask({"describe": {"generation": generation}}))

    def journal(self, generation: int | None = None) -> list[JournalRow]:
        """Returns all that the run has recorded since its last fold.

        Args:
            generation: The number of the generation before the last restart. The default is the current generation.
        """
        return list(map(JournalRow, self._ask({"journal": {"generation": generation}})))

    def failed_attempts(self, generation: int | None = None) -> list[FailedAttempt]:
        """Returns the first three and the last ten failed attempts of each step, with their errors and tracebacks.

        Args:
            generation: The number of the generation before the last restart. The default is the current generation.
        """
        return list(map(FailedAttempt, self._ask({"failed_attempts": {"generation": generation}})))

    def preview_restart(
        self, step: Step[Any, Any] | str | None = None, *, from_failure: bool = False
    ) -> RestartPreview:
        """Returns the effects that `restart` would repeat, and changes nothing.

        Args:
            step: Restarts from this step, or the one with this name, and keeps the results before it.
            from_failure: Repeats only what has failed, and keeps the other results.
        """
        return RestartPreview(
            self._ask({"preview_restart": restart_for_host(name_in(step), from_failure=from_failure)})
        )

    def resume(self, reason: str = "", *, same_as: int | None = None, as_new: bool = False) -> Status:
        """Resumes the run if it is paused or quarantined.

        The retry of a dead letter pauses if a call has the name of a `Leftover`, but another input. `describe` then has
        both inputs, in `unmatched` and `leftovers`, and the run needs either `same_as` or `as_new`.

        Args:
            reason: The reason, which is stored with the run.
            same_as: The call repeats the leftover with this number, and gets its idempotency key or its result.
            as_new: The call is another effect, and gets a new key.

        Raises:
            ClientError: The run is not paused for such a call, or the call cannot repeat this leftover.
            ValueError: Both choices are given.

        Example:
            ```python
            run = client.run("order-7")
            description = run.describe()
            if description.unmatched:
                run.resume("only the timestamp differs", same_as=1)
            ```
        """
        if choice := choice_for_host(same_as, as_new=as_new):
            return self._change({"resume_with": {"choice": choice, "reason": reason}})
        return super().resume(reason)

    def terminate(self, reason: str = "") -> Status:
        """Ends the run at once, without its undos.

        Args:
            reason: The reason, which is stored with the run.
        """
        return self._change({"terminate": {"reason": reason or _NO_REASON}})

    def delete(self, reason: str = "") -> Status:
        """Deletes a run that has ended, with its input, its output and its journal.

        Args:
            reason: The reason, which is stored in the audit log.
        """
        return self._change({"delete": {"reason": reason or _NO_REASON}})

    def complete_step(self, step: Step[Any, Any] | str, output: object, *, by: str = "", reason: str = "") -> Status:
        """Records the output of a step that waits for a person's decision, so that the run continues.

        Args:
            step: The step, its name, or its entry in the journal, such as "#3".
            output: Its output. With a `Step`, it is checked against its type.
            by: The name of the person who has decided.
            reason: The reason, which is stored with the run.
        """
        name, converter = (step, OWN_CLASS) if isinstance(step, str) else (step.name, step._output)
        text = self._connection.send(f"the output of step {name}", output, converter)
        return self._change({"complete_step": {"step": name, "output": text, "by": by, "reason": reason}})

    def fail_step(
        self, step: Step[Any, Any] | str, code: str, message: str = "", *, by: str = "", reason: str = ""
    ) -> Status:
        """Marks a step that waits for a person's decision as failed, so that the workflow gets `StepFailed`.

        Args:
            step: The step, its name, or its entry in the journal, such as "#3".
            code: The code of the failure.
            message: Its message.
            by: The name of the person who has decided.
            reason: The reason, which is stored with the run.
        """
        failure: wire.GivenFailure = {"code": code, "message": message}
        return self._change({"fail_step": {"step": name_in(step), "failure": failure, "by": by, "reason": reason}})

    def _read_output(self, text: str) -> Out:
        output: Out = decode(text, self._workflow._output if self._workflow else OWN_CLASS)
        return output

    def _change(self, call: wire.RunCall) -> Status:
        return Status(self._ask(call))

    def _ask(self, call: wire.RunCall) -> Any:
        return self._connection.ask(self._call(call))

    def _call(self, call: wire.RunCall) -> wire.ClientCall:
        return {"run": {"id": self.id, "request": self._request, "call": call}}


class Entity(Run[None], Generic[State]):
    """One entity, which `Client.entity` returns for a class.

    `cancel` refuses the request in progress after its undos, and the entity goes on. After `terminate`, the entity
    keeps its state, and rejects requests until `restart`.
    """

    def __init__(self, connection: Connection, id: Id, entity: EntityType, start: wire.NewRun) -> None:
        super().__init__(connection, id, None, start=start)
        self._entity = entity

    @overload  # type: ignore[override]  # it takes only the handlers of this entity
    def request(
        self,
        request: Handler[State, In | None, T] | Request[In | None, T],
        *,
        id: Id | None = None,
        timeout: Duration | None = REPLY_TIMEOUT,
    ) -> T: ...
    @overload
    def request(
        self,
        request: Handler[State, In, T] | Request[In, T],
        input: In,
        *,
        id: Id | None = None,
        timeout: Duration | None = REPLY_TIMEOUT,
    ) -> T: ...
    def request(
        self,
        request: Handler[State, Any, T] | Request[Any, T],
        input: Any = None,
        *,
        id: Id | None = None,
        timeout: Duration | None = REPLY_TIMEOUT,
    ) -> T:
        """Sends a request to a handler, waits for its reply, and returns it. The first request starts the entity.

        Args:
            request: The handler, or a `Request` with its name and types.
            input: Its input, of up to 256 KiB.
            id: The ID of the request, by default a random one. A repeat with the same ID is not handled again, and
                gets the first outcome. The option `remember_ids` of the entity says for how long.
            timeout: How long to wait, by default 30 seconds. None means no limit. The request is not affected.

        Raises:
            RequestRefused: The request was refused, and the state is as before.
            RequestPending: The timeout has passed. The request may still be handled. `Run.request` lists the other
                exceptions.
        """
        return super().request(request, input, id=id, timeout=timeout)

    @overload  # type: ignore[override]  # it takes only the handlers of this entity
    def send_request(
        self, request: Handler[State, In | None, T] | Request[In | None, T], *, id: Id | None = None
    ) -> SentRequest[T]: ...
    @overload
    def send_request(
        self, request: Handler[State, In, T] | Request[In, T], input: In, *, id: Id | None = None
    ) -> SentRequest[T]: ...
    def send_request(
        self, request: Handler[State, Any, T] | Request[Any, T], input: Any = None, *, id: Id | None = None
    ) -> SentRequest[T]:
        """Sends a request to a handler, and returns a handle for it once the cluster has stored it.

        Args:
            request: The handler, or a `Request` with its name and types.
            input: Its input, of up to 256 KiB.
            id: The ID of the request, as for `Entity.request`.
        """
        return super().send_request(request, input, id=id)

    def state(self) -> State:
        """Returns the state after the last finished request, or the initial one if there is none. It needs no worker.

        Raises:
            BadValue: The stored state does not fit the class, even after its `migrate`. Fields that a newer version has
                added are ignored, but a renamed field is not shown with its default.
        """
        try:
            stored: wire.StoredState = self._ask({"state": {"entity": self._entity.name}})
            text = stored["state"]
        except ClientError as error:
            if error.kind is not ErrorKind.NOT_FOUND:
                raise
            text = None
        state: State = self._entity.state.load_for_client(text)
        return state

    def dead_letters(self) -> list[DeadLetter]:
        """Lists the refused and undelivered requests that the entity keeps, in the order of their arrival."""
        return list(map(DeadLetter, self._ask({"dead_letters": {}})))

    def retry_dead_letters(self, *ids: Id) -> int:
        """Queues dead letters again, behind all open requests. Returns how many of them were still dead letters.

        A retry inherits the `leftovers` of its letter. If it is refused too, the letter stays, with the new code.

        A client may have read its refusal, and repeated the request under another ID. Retry only one of those.

        Args:
            *ids: The IDs of the requests.

        Raises:
            ClientError: The entity does not know an ID, or was terminated.
        """
        return int(self._ask({"retry_dead_letters": {"ids": list(map(id_text, ids))}}))

    def discard_dead_letters(self, *ids: Id) -> int:
        """Makes the refusals of dead letters final. Returns how many of them were still dead letters.

        Args:
            *ids: The IDs of the requests.

        Raises:
            ClientError: The entity does not know an ID.
        """
        return int(self._ask({"discard_dead_letters": {"ids": list(map(id_text, ids))}}))


# Nodes demand a reason for what cannot be taken back.
_NO_REASON = "a program has requested it"


class Schedule:
    """One schedule, which `Client.create_schedule` or `Client.schedule` returns.

    Attributes:
        name: The name of the schedule.
    """

    def __init__(
        self, connection: Connection, name: str, workflow: Workflow[Any, Any] | None, request: Id | None
    ) -> None:
        self.name = name
        self._connection = connection
        self._workflow = workflow
        self._request = id_text(request)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.name!r})"

    def describe(self) -> ScheduleDescription:
        """Returns the settings of the schedule, its next times, and what has happened at its recent times."""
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
        refuse_unknown("the update of a schedule", changes, ScheduleChanges)
        others = {name: value for name, value in changes.items() if name != "input"}
        settings: wire.ScheduleSettings = options_for_host({**others, "starting": first_time(changes.get("starting"))})
        if "input" in changes:
            has_type = self._workflow and not changes.get("input_is_template")
            converter = self._workflow._input if self._workflow and has_type else OWN_CLASS
            settings["input"] = self._connection.send(f"the input of schedule {self.name}", changes["input"], converter)
        elif "input_is_template" in changes:
            raise TypeError("input_is_template says how an input is read, so it needs the input as well")
        unset = ["from" if name == "starting" else name for name, value in others.items() if value in (None, {})]
        return ScheduleDescription(self._ask({"update": {"settings": settings, "unset": unset}}))

    def pause(self, reason: str = "") -> None:
        """Starts no more runs until `resume`. Runs that are open continue.

        Args:
            reason: The reason, which is stored with the schedule.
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

    def _ask(self, call: wire.ScheduleCall) -> Any:
        schedule: wire.ClientCallSchedule = {"name": self.name, "request": self._request, "call": call}
        return self._connection.ask({"schedule": schedule})
