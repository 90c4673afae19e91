"""`TurnQueue`: lets the thread that reads the pipe execute turns, as long as they are quick.

Most turns take less time than waking another thread. If one blocks, a new thread continues to read. After one that has
waited, for example for a log handler, the next turns go to the pool of threads, where they do not wait for each other.
"""

import resource
import sys
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context
from time import CLOCK_MONOTONIC, clock_gettime

from .._host.pipe import Pipe
from .._step.threads import threads

SLOW_TURN_S = 0.002
NEW_READER_AFTER_S = 0.05
# A wait sends one turn to the pool for each such time. So on average, waits cost the reader at most this for each turn.
_DELAY_PER_TURN_S = 0.0002
_POOLED_TURNS_MAX = 1000


class TurnQueue:
    def __init__(self, pipe: Pipe) -> None:
        self._pipe = pipe
        self._turns = deque[Callable[[], None]]()
        self._turns_for_pool = 0

    def add(self, turn: Callable[[], None]) -> None:
        self._turns.append(turn)

    def execute(self) -> None:
        """Empties the queue. A thread that has blocked may do so at the same time as the one that has replaced it."""
        while self._turns and (turn := self._next()):
            if self._turns_for_pool > 0:
                self._turns_for_pool -= 1
                threads().submit(turn)
            else:
                self._execute_here(turn)

    def move_to_pool(self) -> None:
        while self._turns and (turn := self._next()):
            threads().submit(turn)

    def replace_blocked_reader(self) -> None:
        """The watchdog calls this at each of its checks."""
        if self._pipe.time_without_reader_s() > NEW_READER_AFTER_S:
            with suppress(RuntimeError):  # the system has no more threads, so the next check tries again
                self._pipe.start_reader()

    def _next(self) -> Callable[[], None] | None:
        try:
            return self._turns.popleft()
        except IndexError:
            return None

    def _execute_here(self, turn: Callable[[], None]) -> None:
        switches = _count_switches()
        began_s = clock_gettime(CLOCK_MONOTONIC)
        Context().run(turn)
        taken_s = clock_gettime(CLOCK_MONOTONIC) - began_s
        if taken_s > SLOW_TURN_S and _has_waited_since(switches):
            self._turns_for_pool = min(round(taken_s / _DELAY_PER_TURN_S), _POOLED_TURNS_MAX)


def _count_switches() -> resource.struct_rusage | None:
    """Only Linux tells how often a thread has left its processor."""
    return resource.getrusage(resource.RUSAGE_THREAD) if sys.platform == "linux" else None


def _has_waited_since(before: resource.struct_rusage | None) -> bool:
    """The pool does not help a turn that computes, or that a busy machine interrupts."""
    now = _count_switches()
    if before is None or now is None:
        return True
    return now.ru_nvcsw > before.ru_nvcsw and now.ru_nivcsw == before.ru_nivcsw
