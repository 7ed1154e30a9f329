"""Writes the arguments of a call as the API reads them."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from datetime import date, datetime, timezone


def given(fields: Mapping[str, object], *nullable: str) -> dict[str, object]:
    """The fields that are not `None`. In the `nullable` ones, `None` removes a stored value.

    A name such as `from_` loses its underscore.
    """
    return {
        name.rstrip("_"): value
        for name, value in fields.items()
        if value is not None or name in nullable
    }


def parameters(query: Mapping[str, object]) -> dict[str, str]:
    """The parameters of a URL."""
    return {name: _text(value) for name, value in given(query).items()}


def json_bytes(body: object) -> bytes:
    """A body as JSON."""
    return json.dumps(body, default=_plain, ensure_ascii=False, separators=(",", ":")).encode()


def _text(value: object) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, date):
        return _rfc3339(value)
    if isinstance(value, str):
        # `str` would give the name of a member of an enum, not its value.
        return str.__str__(value)
    if isinstance(value, Sequence):
        return ",".join(map(_text, value))
    return str(value)


def _plain(value: object) -> object:
    if isinstance(value, date):
        return _rfc3339(value)
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, Sequence) and not isinstance(value, (bytes, bytearray, memoryview)):
        return list(value)
    raise TypeError(f"a value of the type {type(value).__name__} cannot be sent as JSON")


def _rfc3339(value: date) -> str:
    """A time without a zone is local time, as everywhere in Python."""
    if isinstance(value, datetime):
        return value.astimezone(timezone.utc).isoformat().replace("+00:00", "Z")
    return value.isoformat()
