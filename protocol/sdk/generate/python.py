"""The types and operations for Python, formatted as Ruff does it."""

from __future__ import annotations

import json
import keyword
import re
from itertools import starmap

from document import (
    NOTICE,
    WIDTH,
    WITH_HELPERS,
    Document,
    Model,
    Operation,
    Schema,
    alternatives,
    bracketed,
    filled,
    is_free_object,
    is_time,
    name_of,
    pascal,
)

STANDARD = {
    "collections.abc": ["AsyncIterator", "Iterator", "Mapping", "Sequence"],
    "dataclasses": ["dataclass", "field"],
    "datetime": ["datetime"],
    "typing": ["TYPE_CHECKING", "Any", "Literal", "TypedDict", "overload"],
}
OVERLAP = "  # type: ignore[overload-overlap]\n"
ITERATORS = """
    def __iter__(self) -> Iterator[{item}]:
        return iter(self.data)

    async def __aiter__(self) -> AsyncIterator[{item}]:
        for item in self.data:
            yield item
"""


def files(document: Document, client: str, transfers: str) -> dict[str, str]:
    """The generated modules. `client` and `transfers` are the texts of asynchronous modules."""
    models = document.requests + document.results
    types = "\nif TYPE_CHECKING:\n    from typing_extensions import NotRequired\n\n"
    for model in in_order(models):
        is_request = model in document.requests
        types += ("\n\n" if model.is_object else "") + declaration(model, is_request)
    api = "\nif TYPE_CHECKING:\n    from typing_extensions import Unpack\n\n\n"
    api += "\n\n".join([*starmap(group_class, document.groups), client_class(document)])
    own = {
        "._async_client": ["AsyncClient", "AsyncJobHelpers", "AsyncPages", "AsyncResource"],
        "._async_transfers": ["AsyncUploadHelpers", "answer_events", "save"],
        "._core": ["Call", "new_key", "segment"],
        "._files": ["FilePath"],
        "._values": ["given"],
        ".answers": ["AnswerEvent"],
        ".types": sorted((model.name for model in models), key=str.lower),
    }
    api = module("The operations, by group.", [STANDARD, own], api)
    return {
        "python/skep/types.py": module(
            "Arguments and results of the operations.", [STANDARD], types
        ),
        "python/skep/_async_api.py": api,
        "python/skep/_api.py": synchronous(api),
        "python/skep/_client.py": synchronous(client),
        "python/skep/_transfers.py": synchronous(transfers),
    }


def module(doc: str, imports: list[dict[str, list[str]]], text: str) -> str:
    """A module with those of the imports that it needs."""
    head = f'# {NOTICE}\n"""{doc}"""\n\nfrom __future__ import annotations\n'
    for block in imports:
        head += "\n"
        for source, names in block.items():
            used = [name for name in names if re.search(rf"\b{name}\b", text)]
            line = f"from {source} import {', '.join(used)}\n"
            if len(line) > WIDTH + 1:
                line = bracketed(f"from {source} import (", used, ")\n")
            head += line if used else ""
    return head + text


def in_order(models: list[Model]) -> list[Model]:
    """Words first, and each class after its bases: Python reads them from top to bottom."""
    left, ordered = sorted(models, key=lambda model: (model.is_object, model.name)), []
    while left:
        names = {model.name for model in left}
        ready = next(model for model in left if names.isdisjoint(model.bases))
        left.remove(ready)
        ordered.append(ready)
    return ordered


def declaration(model: Model, is_request: bool) -> str:
    """Results are objects, and arguments dictionaries, where `None` differs from no value."""
    if not model.is_object:
        doc = "".join(f"#: {line}\n" for line in filled(model.doc, WIDTH - 3))
        if "enum" in model.schema:
            return doc + bracketed(f"{model.name} = Literal[", words(model.schema), "]\n")
        return (
            f"{doc}{model.name} = {'Any' if 'oneOf' in model.schema else type_of(model.schema)}\n"
        )
    fields = ""
    for each in model.fields:
        kind = type_of(each.schema, "Sequence" if is_request else "list")
        if model.is_input:
            kind = "Mapping[str, Any]" if is_free_object(each.schema) else kind
            kind = f"datetime | {kind}" if is_time(each.schema) else kind
            if not each.is_required and kind != "Any":
                kind = kind.removesuffix(" | None") + " | None"
        if is_request:
            kind = f"NotRequired[{kind}]" if model.is_total and not each.is_required else kind
        elif not each.is_required or kind.endswith(" | None"):
            kind = kind.removesuffix(" | None") + " | None = None"
        name = re.sub(r"\W", "_", each.name) + "_" * keyword.iskeyword(each.name)
        # The client removes the underscore of an argument such as `from_`.
        if name != each.name and not (is_request and name == f"{each.name}_"):
            if is_request:
                raise ValueError(f"{model.name}.{each.name} cannot be a keyword argument")
            kind, has_default, _ = kind.partition(" = ")
            default = "default=None, " if has_default else ""
            kind += f' = field({default}metadata={{"json": "{each.name}"}})'
        fields += f"    {name}: {kind}\n{docstring(each.doc)}"
    doc = docstring(model.doc)
    body = doc + ("\n" if doc and fields else "") + fields
    if is_request:
        return f"class {model.name}(TypedDict{'' if model.is_total else ', total=False'}):\n{body}"
    if model.item:
        body += ITERATORS.format(item=type_of(model.item))
    bases = f"({', '.join(model.bases)})" if model.bases else ""
    return f"@dataclass(frozen=True, kw_only=True)\nclass {model.name}{bases}:\n{body}"


def words(schema: Schema) -> list[str]:
    return [json.dumps(word) for word in schema["enum"]]


def type_of(schema: Schema, sequence: str = "list") -> str:
    options = alternatives(schema)
    if len(options) > 1:
        return " | ".join(type_of(option, sequence) for option in options)
    if "$ref" in schema:
        return name_of(schema)
    if "enum" in schema:
        return f"Literal[{', '.join(words(schema))}]"
    match schema.get("type"):
        case "array":
            return f"{sequence}[{type_of(schema['items'], sequence)}]"
        case "object":
            values = schema.get("additionalProperties")
            return f"dict[str, {type_of(values, sequence) if isinstance(values, dict) else 'Any'}]"
        case kind:
            names = {"string": "str", "integer": "int", "number": "float", "boolean": "bool"}
            return "None" if kind == "null" else names.get(kind or "", "Any")


def group_class(group: str, operations: list[Operation]) -> str:
    base = WITH_HELPERS.get(group, "Resource")
    methods = "\n".join(map(method, operations))
    return f"class Async{pascal(group)}Api(Async{base}):\n{methods}"


def client_class(document: Document) -> str:
    text = "class AsyncSkep(AsyncClient):\n"
    text += docstring("A client for a cluster, with its operations by group.")
    for group, _ in document.groups:
        name = f"Async{pascal(group)}Api"
        text += f"\n    @property\n    def {group}(self) -> {name}:\n        return {name}(self)\n"
    return text


def method(operation: Operation) -> str:
    values = [f"{each.name}: {type_of(each.schema)}" for each in operation.arguments]
    path = re.sub(r"{(\w+)}", r"{segment(\1)}", operation.path)
    call = [f'"{operation.method}"', f'f"{path}"' if values else f'"{path}"']
    if operation.reading == "file":
        values.append("path: FilePath")
    options, fields = [], []
    if operation.query:
        fields = [f"**query: Unpack[{operation.query.name}]"]
        call.append("query=query")
    if operation.body:
        media, schema = operation.body
        if media != "application/json":
            values.append("body: bytes")
            call += ["body=body", f'media="{media}"']
        else:
            if operation.query:
                options.append(f"query: {operation.query.name}")
            fields = [f"**body: Unpack[{name_of(schema)}]"]
            names = ["body", *map(json.dumps, operation.nullable)]
            body = bracketed(" " * 12 + "body=given(", names, ")").lstrip()
            if operation.question and operation.reading == "answer":
                fields = [f"**body: Unpack[{operation.question.name}]"]
                body += ' | {"stream": True}'
            call.append(body)
    if operation.accept:
        call.append(f'accept="{operation.accept}"')
    if "Idempotency-Key" in operation.headers:
        options.append("idempotency_key: str | None = None")
        call.append("key=idempotency_key" + (" or new_key()" if operation.is_keyed else ""))
    if operation.is_sent_once:
        call.append("is_sent_once=True")
    if "If-Match" in operation.headers and operation.method != "GET":
        options.append("if_match: int | None = None")
        call.append("if_match=if_match")
    if "Last-Event-ID" in operation.headers and operation.reading == "events":
        options.append("last_event_id: int | None = None")
        call.append("last_event_id=last_event_id")
    arguments = ["self", *values, *["/"][: len(values)], *["*"][: len(options)], *options, *fields]
    item = type_of(operation.result)
    # `list` may be a method of the same class.
    returned = re.sub(r"\blist\[", "Sequence[", item)
    start, result, run = {
        "json": ("async def", returned, f"await self._client.json({item}, call)"),
        "text": ("async def", "str", "await self._client.text(call)"),
        "bytes": ("async def", "bytes", "await self._client.content(call)"),
        "file": ("async def", "None", "await save(self._client, call, path)"),
        "answer": ("def", "AsyncIterator[AnswerEvent]", "answer_events(self._client, call)"),
        "lines": ("def", "AsyncIterator[str]", "self._client.lines(call)"),
        "events": ("def", f"AsyncIterator[{item}]", f"self._client.events({item}, call)"),
        "list": ("def", f"AsyncPages[{item}]", f"AsyncPages(self._client, {item}, call)"),
    }[operation.reading]
    start = f"    {start} {operation.name}("
    body = docstring(operation.doc, " " * 8) + bracketed("        call = Call(", call, ")\n")
    if not operation.question or operation.reading == "answer":
        return bracketed(start, arguments, f") -> {result}:\n") + f"{body}        return {run}\n"
    events = "AsyncIterator[AnswerEvent]"
    question = f"**body: Unpack[{operation.question.name}]"
    streamed = [*arguments[:-1], "stream: Literal[True]", question]
    overloads = [
        # The second form also takes `stream=True`, but type checkers choose the first that fits.
        bracketed(start, streamed, f") -> {events}: ...\n").replace("\n", OVERLAP, 1),
        bracketed(start, arguments, f") -> {result}: ...\n"),
    ]
    return (
        "".join(f"    @overload\n{each}\n" for each in overloads)
        + bracketed(start, [*arguments[:-1], "**body: Any"], f") -> {result} | {events}:\n")
        + f'{body}        if body.get("stream"):\n'
        + f"            return answer_events(self._client, call)\n        return {run}\n"
    )


def docstring(text: str, margin: str = "    ") -> str:
    lines = filled(text, WIDTH - len(margin) - 3)
    if len(lines) == 1 and len(margin + lines[0]) + 6 <= WIDTH:
        return f'{margin}"""{lines[0]}"""\n'
    inner = "".join(f"{margin}{line}".rstrip() + "\n" for line in lines)
    return f'{margin}"""{inner.lstrip()}{margin}"""\n' if lines else ""


def synchronous(text: str) -> str:
    """The synchronous form of an asynchronous module."""
    for pattern, replacement in [
        (r"import asyncio\n((?:import .*\n)*)", r"\1import time\n"),
        (r"\basyncio\b", "time"),
        (r"\basync (def|for|with)\b", r"\1"),
        (r"\bawait ", ""),
        (r"\bAwaitable, ", ""),
        (r"\bAwaitable\[(\w+)\]", r"\1"),
        (r"\bAsync(?=[A-Z])", ""),
        (r"\b_async_", "_"),
        (r"\ba(close|read|iter_text|iter_bytes)\b", r"\1"),
        (r"__a(enter|exit|iter)__", r"__\1__"),
        (r"`_(\w+).py` is made from this file", r"Made from `_async_\1.py`"),
    ]:
        text = re.sub(pattern, replacement, text)
    return text
