"""`once`: the decorator that runs the code of a step or an undo in a transaction with its row."""

from collections.abc import Callable
from functools import cached_property, partial, wraps
from typing import Any, Concatenate, ParamSpec, Protocol, overload

from .._context import current_attempt
from .._definitions.signature import Signature, is_async, name_of
from .._definitions.steps import Step
from .._inputs import T
from .._step.attempt import MARK
from .._step.skipped_once import once_functions
from .._time import Duration, ms
from .._values import Converter, converter_for
from .._values.hints import signature_of
from .claim import Claim, Options
from .in_sqlalchemy import SessionTransaction
from .libraries import Database, transaction_in
from .transaction import NeedsIsolation

P = ParamSpec("P")


class _GivesSession(Protocol):
    def __call__(self, function: Callable[Concatenate[Any, P], T], /) -> Callable[P, T]: ...


@overload
def once(
    database: str, *, from_start: bool = False, idle_timeout: Duration = 30
) -> Callable[[Callable[P, T]], Callable[P, T]]: ...
@overload
def once(database: Callable[[], Any], *, from_start: bool = False, idle_timeout: Duration = 30) -> _GivesSession: ...
def once(database: Callable[[], Any] | str, *, from_start: bool = False, idle_timeout: Duration = 30) -> Any:
    """Makes a step or an undo commit once in PostgreSQL or SQLite, however often it is attempted. Put it below `@step`.

    The function runs in a transaction that also stores its output, in the table of `STEPS_TABLE_SQL`. A later attempt
    returns this output. Any exception rolls the transaction back. Outside of a step, the function only gets a
    transaction.

    Args:
        database: A `sessionmaker` or an `async_sessionmaker` of SQLAlchemy, whose session the function gets as its
            first argument. For Django, the alias of a database, such as "default".
        from_start: Set it for a step and its undo if no open run has attempted the step without `once`. That saves a
            commit in the cluster, and the undo knows what a missing row means.
        idle_timeout: PostgreSQL ends the transaction after this time without a statement, so that a frozen worker
            loses its locks.

    Raises:
        TypeError: The function is async, and the database is one of Django, which has no async transactions.
    """
    if not (isinstance(database, str) or callable(database)):
        raise TypeError(f"once needs a sessionmaker or the alias of a database, and got {type(database).__name__}")
    options = Options(from_start, ms(idle_timeout) or 0)
    return lambda function: _Once(database, function, options).wrapper()


class _Once:
    def __init__(self, database: Database, function: Callable[..., Any], options: Options) -> None:
        if isinstance(function, Step):
            raise TypeError(f"put @once below @step, directly above the function {function.name}")
        if isinstance(database, str) and is_async(function):
            raise TypeError(f"Django has no async transactions, so make {name_of(function)} a `def` function")
        self._database = database
        self._function = function
        self._options = options
        self._signature = signature_of(function)
        self._session_at = 1 if list(self._signature.parameters)[:1] == ["self"] else 0

    def wrapper(self) -> Callable[..., Any]:
        def call(*args: Any, **kwargs: Any) -> Any:
            return self._run(partial(self._call, args, kwargs))

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            return await self._run_async(partial(self._call, args, kwargs))

        parameters = list(self._signature.parameters.values())
        if not isinstance(self._database, str):
            del parameters[self._session_at : self._session_at + 1]
        wrapper: Any = wraps(self._function)(call_async if is_async(self._function) else call)
        wrapper.__signature__ = self._signature.replace(parameters=parameters)
        once_functions.add(wrapper)
        return wrapper  # type: ignore[no-any-return]

    def _call(self, args: tuple[Any, ...], kwargs: dict[str, Any], session: Any) -> Any:
        given = () if session is None else (session,)
        return self._function(*args[: self._session_at], *given, *args[self._session_at :], **kwargs)

    @cached_property
    def _output_type(self) -> Converter:
        signature = Signature(name_of(self._function), self._function, skipped=0, gets_attempt=False)
        return converter_for(signature.output_hint())

    def _run(self, call: Callable[[Any], Any]) -> Any:
        if (attempt := current_attempt.get()) is None:
            with (transaction := transaction_in(self._database)).begin():
                return call(transaction.session)
        claim = Claim(attempt, self._output_type, self._options)
        if claim.needs_mark:
            attempt.save(MARK)
        try:
            self._commit(claim, call, None)
        except NeedsIsolation as asked:
            self._commit(claim, call, asked.level)
        return claim.result()

    def _commit(self, claim: Claim, call: Callable[[Any], Any], isolation_level: str | None) -> None:
        transaction = transaction_in(self._database)
        with transaction.of_step(self._function), transaction.begin():
            transaction.guard(isolation_level)
            if claim.take(transaction):
                claim.finish(transaction, call(transaction.session))
            transaction.commit()

    async def _run_async(self, call: Callable[[Any], Any]) -> Any:
        if (attempt := current_attempt.get()) is None:
            async with (transaction := self._async_transaction()).begin_async():
                return await call(transaction.session)
        claim = Claim(attempt, self._output_type, self._options)
        if claim.needs_mark:
            await attempt.save_async(MARK)
        try:
            await self._commit_async(claim, call, None)
        except NeedsIsolation as asked:
            await self._commit_async(claim, call, asked.level)
        return claim.result()

    async def _commit_async(self, claim: Claim, call: Callable[[Any], Any], isolation_level: str | None) -> None:
        transaction = self._async_transaction()
        session = transaction.session
        with transaction.of_step(self._function):
            async with transaction.begin_async():
                await session.run_sync(lambda _: transaction.guard(isolation_level))
                if await session.run_sync(lambda _: claim.take(transaction)):
                    output = await call(session)
                    await session.run_sync(lambda _: claim.finish(transaction, output))
                await session.run_sync(lambda _: transaction.commit())

    def _async_transaction(self) -> SessionTransaction:
        assert callable(self._database)
        return SessionTransaction(self._database, is_async=True)
