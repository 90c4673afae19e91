"""`Mocks`: the functions that a test has put in the place of steps."""

import asyncio
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from typing import Any

from ._definitions.signature import is_async
from ._errors import Fail


class Mocks:
    def __init__(self) -> None:
        self._functions: dict[str, Callable[..., Any]] = {}
        self._failed_assertion: AssertionError | None = None

    def get(self, step: str) -> Callable[..., Any] | None:
        return self._functions.get(step)

    def add(self, step: str, function: Callable[..., Any]) -> None:
        def call(*inputs: object) -> Any:
            with self._keeping_assertions():
                output = function(*inputs)
            return self._await(output) if asyncio.iscoroutine(output) else output

        async def call_in_task(*inputs: object) -> Any:
            return await call(*inputs)

        self._functions[step] = call_in_task if is_async(function) else call

    def raise_failed_assertion(self) -> None:
        error, self._failed_assertion = self._failed_assertion, None
        if error:
            raise error

    async def _await(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        with self._keeping_assertions():
            return await coroutine

    @contextmanager
    def _keeping_assertions(self) -> Iterator[None]:
        """The step would otherwise be retried for a day. The workflow may catch its failure, so the error is kept."""
        try:
            yield
        except AssertionError as error:
            self._failed_assertion = self._failed_assertion or error
            raise Fail("ASSERTION_FAILED", str(error)) from error
