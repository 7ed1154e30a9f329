"""The events of a streamed answer."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

from .types import CitedAnswer


@dataclass(frozen=True, kw_only=True)
class AnswerDelta:
    """The next part of the text, which is not yet checked."""

    type: Literal["delta"] = "delta"
    text: str


@dataclass(frozen=True, kw_only=True)
class AnswerDone:
    """The last event. Its checked answer replaces the parts."""

    type: Literal["done"] = "done"
    answer: CitedAnswer


AnswerEvent = AnswerDelta | AnswerDone
