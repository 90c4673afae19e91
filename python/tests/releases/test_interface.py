"""The package keeps the public names and the signatures of the last release."""

import gzip
from typing import Any, TypedDict, Unpack

from interface import broken_facts, facts_of, facts_of_package
from released import LAST_RELEASE, folder_of, listed_breaks


def test_the_names_and_signatures_of_the_last_release_have_only_the_listed_breaks() -> None:
    with gzip.open(folder_of(LAST_RELEASE) / "interface/python.txt.gz", "rt") as file:
        released = set(file.read().splitlines())
    assert "Cx.step takes the keyword retry" in released
    assert broken_facts(released, facts_of_package()) == sorted(listed_breaks("python"))


class Options(TypedDict, total=False):
    timeout: float


def start(workflow: str, id: str, priority: int = 0, **options: Unpack[Options]) -> None: ...


def broken_by(function: Any) -> list[str]:
    return broken_facts(set(facts_of("start", start)), set(facts_of("start", function)))


def test_a_signature_may_get_options_and_declare_them_in_another_way() -> None:
    def wider(workflow: str, id: str = "", priority: int = 0, *, timeout: float | None = None, at: int = 0) -> None: ...

    assert broken_by(wider) == []


def test_a_change_of_a_signature_that_breaks_a_call_is_found() -> None:
    def swapped(id: str, workflow: str, priority: int = 0, *, timeout: float = 1) -> None: ...
    def without_option(workflow: str, id: str, priority: int = 0) -> None: ...
    def other_default(workflow: str, id: str, priority: int = 5, *, timeout: float = 1) -> None: ...
    def needs_more(workflow: str, id: str, priority: int = 0, *, timeout: float) -> None: ...
    async def awaited(workflow: str, id: str, priority: int = 0, *, timeout: float = 1) -> None: ...

    assert "no longer true: start takes id at position 2" in broken_by(swapped)
    assert broken_by(without_option) == ["no longer true: start takes the keyword timeout"]
    assert broken_by(other_default) == ["no longer true: start has the default priority=0"]
    assert broken_by(needs_more) == ["new: start needs the argument timeout"]
    assert broken_by(awaited) == ["no longer true: start is not async"]


class Refused(ValueError):
    def __init__(self) -> None:
        self.code = "NO"


class RefusedAnew(Exception):
    def __init__(self) -> None:
        self.reason = "NO"


def test_a_lost_attribute_and_a_lost_base_class_are_found() -> None:
    assert broken_facts(set(facts_of("Refused", Refused)), set(facts_of("Refused", RefusedAnew))) == [
        "no longer true: Refused is a ValueError",
        "no longer true: Refused.code exists",
    ]
