"""Prints docs/reference/python.md, the reference of the Python package, from its signatures and docstrings.

It parses the sources and does not import them, so types appear as they are written, with every version of Python.
python/tests/test_reference.py compares the page with this output, and rewrites it with UPDATE=1.
"""

import ast
import re
import sys
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

PACKAGE = Path(__file__).resolve().parents[2] / "python/holdfast"
PROSE_COLUMNS = 120
SIGNATURE_COLUMNS = 88

OPENING = """\
# Python

<!-- Written by scripts/python/reference.py from the docstrings: UPDATE=1 make test-python ONLY=test_reference -->

This page lists every public name of the packages `holdfast` and `holdfast.testing`. Your editor and
`help(holdfast.Cx.step)` show the same descriptions. For an introduction, read the [tutorial](../start/tutorial.md).

The examples assume `import holdfast as hf`. They use the steps and types of `python/examples/shop.py`, a workflow
`checkout` that fetches and charges an order, a workflow `cart` with the request `ADD` and the stream `ADDED`, an entity
`Account` with the handlers `deposit` and `withdraw`, a workflow `export` for a list of strings, and a `client`.

In signatures, `In`, `Out` and `T` stand for your own [types](../workflows/values.md). A
[`Duration`](#duration) is a `timedelta` or a number of seconds, and a `datetime` needs a time zone."""


@dataclass(frozen=True)
class Topic:
    title: str
    introduction: str
    names: str


TOPICS = [
    Topic(
        "Define workflows and steps",
        "The guide is [Workflows and steps](../workflows/code.md).",
        "workflow step Workflow Step Signal View Request Stream Inputs TroubleNotice",
    ),
    Topic(
        "Define entities",
        "The guide is [Entities](../workflows/entities.md).",
        "entity handler Handler EntityOptions",
    ),
    Topic(
        "In a workflow",
        "A workflow function gets a `Cx` as its first argument. Await each method that returns an `Op`.",
        "Cx Op OpenWait Received Mark is_replaying",
    ),
    Topic(
        "In a step",
        "[Effects and undo](../workflows/effects.md) explains idempotency keys, undos and probes.",
        "Attempt Undo Probe Found",
    ),
    Topic(
        "Databases",
        "The guide is [Databases](../workflows/databases.md).",
        "once prune_steps steps_table STEPS_TABLE_SQL",
    ),
    Topic(
        "Workers",
        "The guide is [Run workers](../workflows/workers.md).",
        "serve Worker WorkerOptions Limit",
    ),
    Topic(
        "Clients",
        "The guide is [Start runs and get results](../workflows/start-runs.md). To manage nodes, API keys, limits and "
        "current versions, use the [command line](cli.md) or the [HTTP API](http.md).",
        "Client Run Entity SentRequest Batch Schedule Codec Id "
        "AsyncClient AsyncRun AsyncEntity AsyncSentRequest AsyncBatch AsyncSchedule",
    ),
    Topic(
        "Options",
        "The classes after `Duration` are typed dictionaries that describe keyword arguments. You do not create them: "
        "write `cx.step(charge, order, timeout=30)`. Every option can be left out.",
        "Retry Debounce Duration StepOptions ItemOptions BranchOptions WaitOptions ChildOptions DetachOptions "
        "StartOptions CollectOptions RunFilter ScheduleChanges",
    ),
    Topic(
        "Exceptions",
        "Your code raises `Fail`, `TryAgain`, `Throttled` and `NotYet`. Holdfast raises the others.",
        "Fail TryAgain Throttled NotYet StepFailed ChildFailed WaitFailed WaitTimedOut Cancelled Stopped RunFailed "
        "RequestFailed RequestRefused RequestWithdrawn RequestNotReceived RequestUnanswered RequestPending "
        "ClientError ErrorKind RequestIdReused TooManyRequests PositionGone BadValue HostError",
    ),
    Topic(
        "Results of clients",
        "Except for the first four, each result is a dictionary with the JSON of the [HTTP API](http.md). It also has "
        'the fields as typed attributes: `summary.started` is a `datetime`, and `summary["started"]` is a string.',
        "Status Explanation StreamBatch StreamToken StreamInfo RequestStatus Refusal OpenRequests "
        "RunSummary RunError RunDescription EntityDescription Failure OpenStep ItemCounts OwedUndo RunWarning "
        "DeadLetter Leftover UnmatchedCall Loss DelayedRequest "
        "GivenAnswer AuditRecord FailedAttempt JournalRow Intent Outcome ItemOutcomes Question RestartPreview "
        "RepeatedEffect StartOverlap ScheduleDescription PastTime BackfillPreview ExistingRun",
    ),
    Topic(
        "Testing",
        "Import these names from `holdfast.testing`. With pytest, a test gets a new `Cluster` from the fixture "
        "`holdfast`. The guide is [Test workflows](../workflows/test.md).",
        "Cluster crash_everywhere replay",
    ),
]

Function = ast.FunctionDef | ast.AsyncFunctionDef


# ---- Reading the sources


@dataclass
class Docstring:
    """The parts of a docstring in Google's style."""

    paragraphs: list[str] = field(default_factory=list)
    sections: dict[str, str] = field(default_factory=dict)

    @classmethod
    def parse(cls, docstring: str | None) -> "Docstring":
        text, *parts = re.split(r"^(Args|Attributes|Returns|Raises|Example):\n", docstring or "", flags=re.M)
        sections = {title: textwrap.dedent(body).strip() for title, body in zip(parts[::2], parts[1::2], strict=True)}
        return cls([paragraph for paragraph in text.strip().split("\n\n") if paragraph], sections)

    def entries(self, section: str) -> dict[str, str]:
        """Returns the descriptions in a section by their names. Indented lines continue a description."""
        return dict(re.findall(r"^(\S+): (.*(?:\n .*)*)", self.sections.get(section, ""), re.M))


def assigned_name(node: ast.stmt) -> str | None:
    match node:
        case ast.Assign(targets=[ast.Name(id=name)]) | ast.AnnAssign(target=ast.Name(id=name)):
            return name
    return None


def assignments(body: list[ast.stmt]) -> Iterator[tuple[str, ast.expr, str]]:
    """Yields the name and the value of each assignment, and the string below it."""
    for node, following in zip(body, [*body[1:], None], strict=True):
        if isinstance(node, ast.Assign) and (name := assigned_name(node)):
            match following:
                case ast.Expr(value=ast.Constant(value=str(docstring))):
                    yield name, node.value, docstring
                case _:
                    yield name, node.value, ""


# `_values` has one public name, and many private ones that would hide others.
FOLDERS = [".", "_client", "_database", "_definitions", "_host", "_step", "_worker", "_workflow"]
SOURCES = [*(path for name in FOLDERS for path in sorted((PACKAGE / name).glob("*.py"))), PACKAGE / "_values/errors.py"]
MODULES = [ast.parse(path.read_text(encoding="utf-8")).body for path in SOURCES]
CLASSES = {node.name: node for body in MODULES for node in body if isinstance(node, ast.ClassDef)}
FUNCTIONS = {node.name: node for body in MODULES for node in body if isinstance(node, Function)}
ASSIGNED = [assignment for body in MODULES for assignment in assignments(body)]
VALUES = {name: value for name, value, _ in ASSIGNED}
VALUE_DOCSTRINGS = {name: docstring for name, _, docstring in ASSIGNED}
PUBLIC = {public for name, value, _ in ASSIGNED if name == "__all__" for public in ast.literal_eval(value)}


def name_of_base(base: ast.expr) -> str:
    return ast.unparse(base).partition("[")[0]


def lineage(cls: ast.ClassDef, *, with_public_bases: bool = False) -> list[ast.ClassDef]:
    """Returns the private bases of a class, whose members count as its own, and then the class itself."""
    bases = [CLASSES[name] for name in map(name_of_base, cls.bases) if name in CLASSES]
    followed = [base for base in bases if with_public_bases or base.name not in PUBLIC]
    return [*(older for base in followed for older in lineage(base, with_public_bases=with_public_bases)), cls]


def is_typed_dictionary(cls: ast.ClassDef) -> bool:
    return any(keyword.arg == "total" for keyword in cls.keywords)


def has_decorator(node: Function | ast.ClassDef, name: str) -> bool:
    return any(ast.unparse(decorator).partition("(")[0] == name for decorator in node.decorator_list)


def functions_of(cls: ast.ClassDef) -> dict[str, Function]:
    """Own functions come first, and hide those of bases. Of overloads, this keeps the implementation, which is last."""
    functions: dict[str, Function] = {}
    for owner in reversed(lineage(cls)):
        functions |= {node.name: node for node in own_functions(owner) if node.name not in functions}
    return functions


def own_functions(cls: ast.ClassDef) -> list[Function]:
    return [node for node in cls.body if isinstance(node, Function)]


def overloads_of(cls: ast.ClassDef, name: str) -> list[Function]:
    return [node for node in own_functions(cls) if node.name == name and has_decorator(node, "overload")]


def methods_of(cls: ast.ClassDef) -> dict[str, Function]:
    return {name: method for name, method in functions_of(cls).items() if not name.startswith("_")}


def fields_of(cls: ast.ClassDef) -> dict[str, ast.AnnAssign]:
    owners = lineage(cls, with_public_bases=is_typed_dictionary(cls))
    nodes = [node for owner in owners for node in owner.body if isinstance(node, ast.AnnAssign)]
    return {name: node for node in nodes if (name := assigned_name(node)) and not name.startswith("_")}


def attribute_types(cls: ast.ClassDef) -> dict[str, ast.expr]:
    """Finds types in the parameters of `__init__`, in its annotations of `self.name`, and in the fields."""
    types: dict[str, ast.expr] = {}
    for constructor in (node for owner in lineage(cls) for node in own_functions(owner) if node.name == "__init__"):
        for node in ast.walk(constructor):
            match node:
                case ast.arg(arg=name, annotation=ast.expr() as annotation):
                    types.setdefault(name, annotation)
                case ast.AnnAssign(target=ast.Attribute(attr=name), annotation=annotation):
                    types[name] = annotation
                case ast.Assign(targets=[ast.Attribute(attr=name)], value=ast.Call(func=ast.Name(id="int") as builtin)):
                    types[name] = builtin
    return types | {name: node.annotation for name, node in fields_of(cls).items()}


def decorator_class(name: str) -> ast.ClassDef | None:
    """Decorators such as `step` are objects of private classes."""
    value = VALUES.get(name)
    return CLASSES.get(ast.unparse(value.func)) if isinstance(value, ast.Call) else None


# ---- Signatures


def expression(node: ast.expr) -> str:
    """Returns a type or a default value as source code, with private aliases replaced by what they stand for."""

    def expand(found: re.Match[str]) -> str:
        value = VALUES.get(found[0])
        is_private_alias = isinstance(value, ast.Subscript | ast.BinOp) and found[0] not in PUBLIC
        return expression(value) if value and is_private_alias else found[0]

    code = ast.unparse(node).replace("'", '"').replace(",]", "]").replace("_NO_INPUT", "...")
    code = re.sub(r"\b[A-Z]\w+", expand, code)
    return re.sub(r"\b(Step|Workflow|Signal|Request|Handler|Readable)\[Any(, Any)*\]", r"\1", code)


def parameter(argument: ast.arg, default: ast.expr | None = None, stars: str = "") -> str:
    code = stars + argument.arg
    if argument.annotation:
        # `Readable` is the private base of `Signal`, `View` and `Stream`. The name of the parameter says which.
        code += ": " + expression(argument.annotation).replace("Readable", argument.arg.capitalize())
    return f"{code} = {expression(default)}" if default else code


def parameters(function: Function) -> list[str]:
    arguments = function.args
    positional = [*arguments.posonlyargs, *arguments.args]
    defaults = [None] * (len(positional) - len(arguments.defaults)) + arguments.defaults
    listed = list(map(parameter, positional, defaults))
    if arguments.posonlyargs:
        listed.insert(len(arguments.posonlyargs), "/")
    if arguments.vararg:
        listed.append(parameter(arguments.vararg, stars="*"))
    elif arguments.kwonlyargs:
        listed.append("*")
    listed += map(parameter, arguments.kwonlyargs, arguments.kw_defaults)
    if arguments.kwarg:
        listed.append(parameter(arguments.kwarg, stars="**"))
    return [code for code in listed if code not in ("self", "cls")]


def call(start: str, arguments: list[str], end: str = "") -> str:
    line = f"{start}({', '.join(arguments)}){end}"
    if len(line) <= SIGNATURE_COLUMNS:
        return line
    return "\n".join([f"{start}(", *(f"    {argument}," for argument in arguments), f"){end}"])


def function_signature(function: Function, owner: ast.ClassDef | None = None) -> str:
    assert function.returns, f"{function.name} has no return type"
    returns = expression(function.returns)
    if owner and returns == "Out" and function not in owner.body:
        # The shared methods of `Run` and `Batch` return the type argument of their base.
        returns = next(expression(base.slice) for base in owner.bases if isinstance(base, ast.Subscript))
    if has_decorator(function, "property"):
        return f"{function.name}: {returns}"
    decorators = "".join(f"@{name}\n" for name in ("staticmethod", "classmethod") if has_decorator(function, name))
    keyword = "async def" if isinstance(function, ast.AsyncFunctionDef) else "def"
    return decorators + call(f"{keyword} {function.name}", parameters(function), f" -> {returns}")


def method_signature(method: Function, owner: ast.ClassDef) -> str:
    """Shows the overloads only where the implementation has lost the type of the result."""
    signature = function_signature(method, owner)
    overloads = overloads_of(owner, method.name) if signature.endswith("[Any]") else []
    return "\n".join(function_signature(overload, owner) for overload in overloads) or signature


def constructor_parameters(cls: ast.ClassDef) -> list[str] | None:
    """Returns None for a class whose objects only Holdfast creates, because they need private ones."""
    if has_decorator(cls, "dataclass"):
        star = ["*"] if "kw_only=True" in ast.unparse(cls.decorator_list[0]) else []
        return star + [parameter(ast.arg(name, node.annotation), node.value) for name, node in fields_of(cls).items()]
    if constructor := functions_of(cls).get("__init__"):
        listed = parameters(constructor)
        private_classes = CLASSES.keys() - PUBLIC
        return None if private_classes.intersection(re.findall(r"\w+", " ".join(listed))) else listed
    return None


def class_signature(cls: ast.ClassDef) -> str | None:
    generic = [base for base in cls.bases if name_of_base(base) in ("Generic", "Readable")]
    type_parameters = "[" + ast.unparse(generic[-1]).partition("[")[2].replace(",]", "]") if generic else ""
    start = f"class {cls.name}{type_parameters}"
    arguments = constructor_parameters(cls)
    if arguments is None:
        return start if generic else None
    return call(start, arguments)


# ---- Markdown


def title_of(name: str) -> str:
    """Anchors ignore case, so `step` needs another title than `Step`."""
    return f"`@{name}` decorator" if decorator_class(name) else f"`{name}`"


def anchor(title: str) -> str:
    return "#" + re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")


def link(name: str) -> str:
    label = f"@{name}" if decorator_class(name) else name
    return f"[`{label}`]({anchor(title_of(name))})"


def with_links(text: str, current: str) -> str:
    """Links the classes, methods and decorators that a text names, except for the one that it describes."""

    def replace(found: re.Match[str]) -> str:
        name = found[1].removeprefix("@")
        owner, _, member = name.partition(".")
        if owner not in PUBLIC or name == current:
            return found[0]
        if member and member not in methods_of(CLASSES[owner]):
            return f"[{found[0]}]({anchor(owner)})"
        return link(name)

    return re.sub(r"`(@\w+|[A-Z]\w+(?:\.\w+)?)`", replace, text)


def prose(text: str, current: str = "", indent: str = "") -> str:
    """Wraps a paragraph, but never within code or a link."""
    linked = with_links(" ".join(text.split()), current)
    glued = re.sub(r"`[^`]*`|\[[^]`]*\]\(", lambda found: found[0].replace(" ", "\0"), linked)
    lines = textwrap.wrap(
        glued, PROSE_COLUMNS, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
    )
    return "\n".join(lines).replace("\0", " ")


def code_block(code: str) -> str:
    return f"```python\n{code}\n```"


def bullet_list(title: str, entries: dict[str, str], current: str) -> Iterator[str]:
    if entries:
        yield f"**{title}**"
        bullets = (f"- {label}: {text}" if text else f"- {label}" for label, text in entries.items())
        yield "\n".join(prose(bullet, current, indent="  ") for bullet in bullets)


def attribute_list(cls: ast.ClassDef) -> Iterator[str]:
    described: dict[str, str] = {}
    for owner in lineage(cls):
        described |= Docstring.parse(ast.get_docstring(owner)).entries("Attributes")
    types = attribute_types(cls)
    names = [*fields_of(cls), *described]
    attributes = {f"`{name}` (`{expression(types[name])}`)": described.get(name, "") for name in names}
    yield from bullet_list("Options" if is_typed_dictionary(cls) else "Attributes", attributes, cls.name)
    members = {f"`{name}` (`{expression(value)}`)": text for name, value, text in assignments(cls.body) if text}
    yield from bullet_list("Members", members, cls.name)


def description(name: str, node: Function | ast.ClassDef) -> Iterator[str]:
    docstring = Docstring.parse(ast.get_docstring(node))

    def section(key: str, title: str) -> Iterator[str]:
        return bullet_list(title, {f"`{label}`": text for label, text in docstring.entries(key).items()}, name)

    yield from (prose(paragraph, name) for paragraph in docstring.paragraphs)
    yield from section("Args", "Arguments")
    if isinstance(node, ast.ClassDef):
        yield from attribute_list(node)
    if returns := docstring.sections.get("Returns"):
        yield from ("**Returns**", prose(returns, name))
    yield from section("Raises", "Raises")
    yield from example(node)


def example(node: Function | ast.ClassDef) -> Iterator[str]:
    if code := Docstring.parse(ast.get_docstring(node)).sections.get("Example"):
        yield from ("**Example**", code)


def class_entry(cls: ast.ClassDef) -> Iterator[str]:
    if signature := class_signature(cls):
        yield code_block(signature)
    bases = [name for name in map(name_of_base, cls.bases) if name in PUBLIC or name not in CLASSES]
    if (bases := [f"`{name}`" for name in bases if name != "Generic"]) and not is_typed_dictionary(cls):
        yield prose(f"Inherits from {' and '.join(bases)}.")
    yield from description(cls.name, cls)
    methods = methods_of(cls)
    if len(methods) > 2:
        yield prose("**Methods:** " + ", ".join(f"[{name}]({anchor(cls.name + name)})" for name in methods))
    for name, method in methods.items():
        yield f"#### `{cls.name}.{name}`"
        yield code_block(method_signature(method, cls))
        yield from description(f"{cls.name}.{name}", method)


def async_class_entry(cls: ast.ClassDef) -> Iterator[str]:
    """Says only how the class differs from the one whose calls block."""
    blocking = cls.name.removeprefix("Async")
    methods = methods_of(cls)
    immediate = [f"`{name}`" for name, method in methods.items() if isinstance(method, ast.FunctionDef)]
    text = f"The async version of `{blocking}`. It has the same methods, and you await them."
    iterated = [f"`{name}`" for name, method in methods.items() if "AsyncIterator" in function_signature(method)]
    if len(immediate) == 1:
        text += f" The exception is {immediate[0]}, which only returns a handle."
    elif immediate:
        text += f" The exceptions are {', '.join(immediate[:-1])} and {immediate[-1]}, which only return a handle."
    if iterated:
        text += f" Use {' and '.join(iterated)} with `async for`."
    if "aclose" in methods:
        text += " It takes the same arguments. Close it with `async with` or with `await client.aclose()`."
    yield prose(text)
    if "aclose" in methods:
        yield from example(cls)


def entry(name: str) -> Iterator[str]:
    yield f"### {title_of(name)}"
    if name in CLASSES:
        yield from (async_class_entry if name.startswith("Async") else class_entry)(CLASSES[name])
    elif name in FUNCTIONS:
        yield code_block(function_signature(FUNCTIONS[name]))
        yield from description(name, FUNCTIONS[name])
    elif decorator := decorator_class(name):
        with_options = overloads_of(decorator, "__call__")[-1]
        yield code_block(f"@{name}\n{call(f'@{name}', parameters(with_options))}")
        yield from description(name, decorator)
    else:
        yield code_block(f"{name} = {expression(VALUES[name])}")
        yield prose(VALUE_DOCSTRINGS[name], name)


def page() -> Iterator[str]:
    yield OPENING
    rows = [f"| [{t.title}]({anchor(t.title)}) | {', '.join(map(link, t.names.split()))} |" for t in TOPICS]
    yield "\n".join(["| Topic | Names |", "|---|---|", *rows])
    for topic in TOPICS:
        yield f"## {topic.title}"
        yield prose(topic.introduction)
        for name in topic.names.split():
            yield from entry(name)


def main() -> None:
    listed = {name for topic in TOPICS for name in topic.names.split()}
    if different := listed ^ PUBLIC:
        sys.exit(f"TOPICS in {__file__} and `__all__` differ in {', '.join(sorted(different))}")
    sys.stdout.buffer.write(("\n\n".join(page()) + "\n").encode())


if __name__ == "__main__":
    main()
