"""The types and operations for TypeScript, formatted as Prettier does it."""

from __future__ import annotations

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
    camel,
    filled,
    name_of,
    pascal,
)


def files(document: Document) -> dict[str, str]:
    models = sorted(document.requests + document.results, key=lambda model: model.name)
    classes = "\n".join([*starmap(group_class, document.groups), client_class(document)])
    used = [model.name for model in models if re.search(rf"\b{model.name}\b", classes)]
    names = "Client, JobHelpers, Pages, path, Resource, type CallOptions"
    imports = f"import {{ {names} }} from './client.js';\n"
    imports += bracketed("import type { ", used, " } from './types.js';\n", indent=2)
    return {
        "typescript/src/types.ts": "\n".join([f"// {NOTICE}\n", *map(declaration, models)]),
        "typescript/src/api.ts": "\n".join([f"// {NOTICE}\n", imports, classes]),
    }


def declaration(model: Model) -> str:
    if model.variants or not model.is_object:
        words = " | ".join(each.name for each in model.variants) or type_of(model.schema)
        line = f"export type {model.name} = {words};\n"
        if len(line) > WIDTH + 1:
            line = f"export type {model.name} =\n  | " + words.replace(" | ", "\n  | ") + ";\n"
        return "\n".join([comment(model.doc) + line, *map(declaration, model.variants)])
    fields = "".join(
        comment(each.doc, "  ")
        + f"  {each.name if each.name.isidentifier() else repr(each.name)}"
        + f"{'' if each.is_required else '?'}: {type_of(each.schema)};\n"
        for each in model.fields
    )
    extends = f" extends {', '.join(model.bases)}" if model.bases else ""
    return f"{comment(model.doc)}export interface {model.name}{extends} {{\n{fields}}}\n"


def type_of(schema: Schema) -> str:
    options = alternatives(schema)
    if len(options) > 1:
        return " | ".join(map(type_of, options))
    if "$ref" in schema:
        return name_of(schema)
    if words := schema.get("enum"):
        return " | ".join(f"'{word}'" for word in words)
    match schema.get("type"):
        case "array":
            item = type_of(schema["items"])
            return f"({item})[]" if "|" in item else f"{item}[]"
        case "object":
            values = schema.get("additionalProperties")
            return f"Record<string, {type_of(values) if isinstance(values, dict) else 'unknown'}>"
        case "integer":
            return "number"
        case kind:
            return kind or "unknown"


def group_class(group: str, operations: list[Operation]) -> str:
    base = WITH_HELPERS.get(group, "Resource")
    methods = "\n".join(map(method, operations))
    return f"export class {pascal(group)}Api extends {base} {{\n{methods}}}\n"


def client_class(document: Document) -> str:
    members = [
        f"  readonly {camel(name)} = new {pascal(name)}Api(this);\n" for name, _ in document.groups
    ]
    doc = comment("A client for a cluster, with its operations by group.")
    return f"{doc}export class Skep extends Client {{\n{''.join(members)}}}\n"


def method(operation: Operation) -> str:
    arguments = [f"{camel(each.name)}: {type_of(each.schema)}" for each in operation.arguments]
    path = f"'{operation.path}'"
    if arguments:
        path = re.sub(r"{(\w+)}", lambda name: f"${{{camel(name[1])}}}", operation.path)
        path = f"path`{path}`"
    call = [f"method: '{operation.method}'", f"path: {path}"]
    if operation.body:
        media, schema = operation.body
        kind = type_of(schema) if media == "application/json" else "Blob"
        arguments.append(f"body: {kind}" if operation.needs_body else f"body: {kind} = {{}}")
        call.append("body")
    if query := operation.query:
        arguments.append(
            f"query: {query.name}" if query.is_total else f"query: {query.name} = {{}}"
        )
        call.append("query")
    if operation.method != "GET" and not operation.is_keyed:
        call.append("unkeyed: true")
    item = type_of(operation.result)
    result, run = {
        "json": (f"Promise<{item}>", "this.client.json("),
        "text": ("Promise<string>", "this.client.text("),
        "lines": ("AsyncGenerator<string>", "this.client.lines("),
        "events": (f"AsyncGenerator<{item}>", "this.client.events("),
        "list": (f"Pages<{item}>", "new Pages(this.client, "),
    }[operation.reading]
    arguments.append("options?: CallOptions")
    head = bracketed(f"  {camel(operation.name)}(", arguments, f"): {result} {{", indent=2)
    body = bracketed(f"    return {run}{{ ", [*call, "options"], " });", indent=2)
    return f"{comment(operation.doc, '  ')}{head}\n{body}\n  }}\n"


def comment(text: str, margin: str = "") -> str:
    lines = filled(text, WIDTH - len(margin) - 3)
    if len(lines) == 1 and len(margin + lines[0]) + 7 <= WIDTH:
        return f"{margin}/** {lines[0]} */\n"
    inner = "".join(f"{margin} * {line}".rstrip() + "\n" for line in lines)
    return f"{margin}/**\n{inner}{margin} */\n" if lines else ""
