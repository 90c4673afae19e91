"""`BadValue`: why a value cannot be sent or read."""

from typing import Self

_PATH_CHARACTERS_MAX = 200
_KINDS = {dict: "an object", list: "a list", str: "a string", bool: "a boolean", type(None): "null"}


class BadValue(ValueError):
    """A value cannot be sent or read, because it does not match its type or would change on its way through JSON.

    The message names the field. It never quotes the value, which a codec may have to hide.

    Attributes:
        path: The path to the field, such as `.lines[2].price`. It is empty for the value as a whole.
    """

    def __init__(self, why: str, path: str = "") -> None:
        super().__init__(why)
        self.path = path

    def __str__(self) -> str:
        field = self.path.lstrip(".")[:_PATH_CHARACTERS_MAX]
        return f"{field or 'the value'} {self.args[0]}"

    def _within(self, key: str | int) -> Self:
        """Says that the bad value is this field or item of another one."""
        self.path = step_to(key) + self.path
        return self


def step_to(key: object) -> str:
    return f"[{key}]" if isinstance(key, int) else f".{key}"


def of_other_kind(plain: object, expected: str) -> BadValue:
    kind = next((name for cls, name in _KINDS.items() if isinstance(plain, cls)), "a number")
    return BadValue(f"is {kind}, and not {expected}")


# What a class raises if it refuses a value. Other exceptions are bugs, or are meant for the caller.
REFUSALS = (ValueError, TypeError, LookupError, ArithmeticError)


def refused_by(cls: object, cause: Exception) -> BadValue:
    if list_problems := getattr(cause, "errors", None):  # pydantic
        problem = list_problems()[0]
        return BadValue(f"is refused: {problem['msg']}", "".join(map(step_to, problem["loc"])))
    return BadValue(f"is no valid {getattr(cls, '__name__', cls)} ({type(cause).__name__})")
