"""Reads and writes the frames of docs/internals/guests.md."""

import json
from collections.abc import Iterator
from typing import IO, Any

LENGTH_BYTES = 4

Frame = dict[str, Any]


def read_frames(pipe: IO[bytes]) -> Iterator[Frame]:
    while length := pipe.read(LENGTH_BYTES):
        yield json.loads(pipe.read(int.from_bytes(length, "big")))


def encode(frame: Frame) -> bytes:
    body = json.dumps(frame, separators=(",", ":")).encode()
    return len(body).to_bytes(LENGTH_BYTES, "big") + body


def write_frame(pipe: IO[bytes], frame: Frame) -> None:
    pipe.write(encode(frame))
    pipe.flush()
