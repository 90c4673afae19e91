"""Kills processes that would work beside the next attempt. Only the /proc of Linux shows the children of a process."""

import os
import signal
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path


def kill_tree(process: int) -> None:
    _kill(_freeze_tree(process))


def kill_children() -> None:
    """Spares the host, which hands the leases back, and what was started in a session of its own to live on."""
    frozen = []
    for child, name in _children_of(os.getpid()):
        with suppress(OSError):
            if name != b"holdfast-host" and os.getsid(child) != child:
                frozen += _freeze_tree(child)
    _kill(frozen)  # at the last moment, because a step that waits for one of them then continues


def _freeze_tree(process: int) -> list[int]:
    """A frozen process starts no further child."""
    with suppress(OSError):  # it has ended, or belongs to another user
        os.kill(process, signal.SIGSTOP)
    return [*(found for child, _ in _children_of(process) for found in _freeze_tree(child)), process]


def _kill(processes: list[int]) -> None:
    for process in processes:
        with suppress(OSError):
            os.kill(process, signal.SIGKILL)


def _children_of(parent: int) -> Iterator[tuple[int, bytes]]:
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError, IndexError):
            head, _, fields = (folder / "stat").read_bytes().rpartition(b") ")
            if int(fields.split()[1]) == parent:
                yield int(folder.name), head.partition(b"(")[2]
