"""Keeps API keys out of errors, which programs write to logs."""

from __future__ import annotations

import re

from .errors import SkepError

#: Keys of any client, and the signature of a URL. A masked key has `…` after its prefix.
_SECRET = re.compile(r"\b(sk_(?:live|admin|user)_|[Ss]ignature=)[\w%.-]+", re.ASCII)
#: A shorter text is no real key, and would match parts of words.
_KEY_CHARACTERS_MIN = 12


def checked_key(key: str | None) -> str | None:
    """The key without the white space and the byte order mark that a file leaves around it."""
    key = (key or "").lstrip("\ufeff").strip()
    if not (key.isascii() and key.isprintable()):
        raise SkepError("the key has a line break or another character that no key has")
    return key or None


def redacted(text: str, key: str | None) -> str:
    """The text without the client's key, and without anything else that looks like a key."""
    text = _SECRET.sub(r"\1…", text)
    return text.replace(key, "…") if key and len(key) >= _KEY_CHARACTERS_MIN else text


def redact_chain(error: BaseException, key: str | None) -> None:
    """Removes keys from an error and from its causes, which keep their types."""
    left = [error]
    seen: set[int] = set()
    while left:
        each = left.pop()
        if id(each) in seen:
            continue
        seen.add(id(each))
        each.args = tuple(_redacted_argument(argument, key) for argument in each.args)
        left += [inner for inner in (each.__cause__, each.__context__) if inner is not None]


def _redacted_argument(argument: object, key: str | None) -> object:
    shown = argument if isinstance(argument, str) else repr(argument)
    clean = redacted(shown, key)
    return argument if clean == shown else clean
