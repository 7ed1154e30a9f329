"""The types and operations for TypeScript, formatted as Prettier does it."""

from __future__ import annotations

import re
from itertools import starmap

from document import (
    NOTICE,
    WIDTH,
    WITH_HELPERS,
    Document,
    Field,
    Model,
    Operation,
    Schema,
    alternatives,
    bracketed,
    camel,
    filled,
    is_free_object,
    is_nullable,
    is_time,
    name_of,
    pascal,
)

IMPORTS = {
    "answers": ["answerEvents", "type AnswerEvent"],
    "client": ["Client", "JobHelpers", "path", "Resource", "type CallOptions"],
    "files": ["save", "UploadHelpers"],
    "lists": ["List", "listing", "type Listing"],
    "streams": ["type Bytes"],
}
# Queries of methods that were released without one. They follow the options, so that released calls keep working.
LATER_QUERIES = {"AuditExportQuery"}


def files(document: Document) -> dict[str, str]:
    models = sorted(document.requests + document.results, key=lambda model: model.name)
    classes = "\n".join([*starmap(group_class, document.groups), client_class(document)])
    used = [model.name for model in models if re.search(rf"\b{model.name}\b", classes)]
    imports = ""
    for source, names in IMPORTS.items():
        needed = [name for name in names if re.search(rf"\b{name.split()[-1]}\b", classes)]
        imports += f"import {{ {', '.join(needed)} }} from './{source}.js';\n" if needed else ""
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
        + f"{'' if each.is_required else '?'}: {type_of_field(each, model)};\n"
        for each in model.fields
    )
    extends = f" extends {', '.join(model.bases)}" if model.bases else ""
    return f"{comment(model.doc)}export interface {model.name}{extends} {{\n{fields}}}\n"


def type_of_field(field: Field, model: Model) -> str:
    kind = type_of(field.schema)
    if not model.is_input:
        # Programs pass `metadata` of a result to a request, which takes only an object.
        return "any" if kind == "unknown" and field.name == "metadata" else kind
    if is_free_object(field.schema):
        # A value whose type is an interface does not fit `Record<string, unknown>`.
        kind = "Record<string, any>"
    if is_time(field.schema):
        kind = f"Date | {kind}"
    if model.name.endswith("Query") and not field.is_required and not is_nullable(field.schema):
        kind += " | null | undefined"
    return kind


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
    if operation.reading == "file":
        arguments.append("file: string")
    if operation.body:
        media, schema = operation.body
        kind = type_of(schema) if media == "application/json" else "Blob"
        sent = "body" if kind != "Blob" else f"body, media: '{media}'"
        if operation.question and operation.reading == "answer":
            kind, sent = operation.question.name, "body: { ...body, stream: true }"
        arguments.append(f"body: {kind}" if operation.needs_body else f"body: {kind} = {{}}")
        call.append(sent)
    has_later_query = False
    if query := operation.query:
        has_later_query = query.name in LATER_QUERIES
        arguments.append(
            f"query: {query.name}" if query.is_total else f"query: {query.name} = {{}}"
        )
        call.append("query")
    if operation.method != "GET" and not operation.is_keyed:
        call.append("unkeyed: true")
    if operation.is_sent_once:
        call.append("sentOnce: true")
    if operation.accept:
        call.append(f"accept: '{operation.accept}'")
    item = type_of(operation.result)
    result, run = {
        "json": (f"Promise<{item}>", "this.client.json("),
        "text": ("Promise<string>", "this.client.text("),
        "bytes": ("Promise<Bytes>", "this.client.bytes("),
        "file": ("Promise<void>", "save(this.client, file, "),
        "answer": ("AsyncGenerator<AnswerEvent>", "answerEvents(this.client, "),
        "lines": ("AsyncGenerator<string>", "this.client.lines("),
        "events": (f"AsyncGenerator<{item}>", "this.client.events("),
        "list": (f"List<{item}>", "new List(this.client, "),
    }[operation.reading]
    if operation.is_listing:
        result, run = f"Listing<{item}>", "listing(this.client, "
    arguments.insert(len(arguments) - (has_later_query), "options?: CallOptions")
    start, doc = f"  {camel(operation.name)}(", comment(operation.doc, "  ")
    if not operation.question or operation.reading == "answer":
        head = bracketed(start, arguments, f"): {result} {{", indent=2)
        body = bracketed(f"    return {run}{{ ", [*call, "options"], " });", indent=2)
        return f"{doc}{head}\n{body}\n  }}\n"
    events = "AsyncGenerator<AnswerEvent>"
    streamed = [each + " & { stream: true }" * each.startswith("body:") for each in arguments]
    lines = [
        doc + bracketed(start, streamed, f"): {events};", indent=2),
        doc + bracketed(start, arguments, f"): {result};", indent=2),
        bracketed(start, arguments, f"): {result} | {events} {{", indent=2),
        bracketed("    const call = { ", [*call, "options"], " };", indent=2),
        f"    return body.stream ? answerEvents(this.client, call) : {run}call);",
    ]
    return "\n".join(lines) + "\n  }\n"


def comment(text: str, margin: str = "") -> str:
    lines = filled(text, WIDTH - len(margin) - 3)
    if len(lines) == 1 and len(margin + lines[0]) + 7 <= WIDTH:
        return f"{margin}/** {lines[0]} */\n"
    inner = "".join(f"{margin} * {line}".rstrip() + "\n" for line in lines)
    return f"{margin}/**\n{inner}{margin} */\n" if lines else ""
