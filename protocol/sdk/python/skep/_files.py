"""Reads and writes files in parts, so that a large one needs little memory.

Each class has an `Async` form that leaves the disk to a thread.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
import stat
import uuid
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

FilePath = str | os.PathLike[str]

_PART_BYTES = 1 << 20


class Source:
    """The content of an upload. It can be read again for each try."""

    def __init__(self, file: FilePath | bytes) -> None:
        self._file = file if isinstance(file, bytes) else Path(file)
        self.name = None if isinstance(self._file, bytes) else self._file.name
        self.size = len(self._file) if isinstance(self._file, bytes) else _size_of(self._file)

    def sha256(self) -> str:
        digest = hashlib.sha256()
        for part in self.parts():
            digest.update(part)
        return digest.hexdigest()

    def parts(self) -> Iterator[bytes]:
        """Yields exactly `size` bytes, because the request has announced them."""
        if isinstance(self._file, bytes):
            for start in range(0, self.size, _PART_BYTES):
                yield self._file[start : start + _PART_BYTES]
            return
        left = self.size
        with self._file.open("rb") as content:
            while left and (part := content.read(min(left, _PART_BYTES))):
                left -= len(part)
                yield part
            if left or content.read(1):
                raise OSError(f"{self._file} has changed its size during the upload")


class AsyncSource:
    """A `Source` for an event loop."""

    def __init__(self, file: FilePath | bytes) -> None:
        self._source = Source(file)
        self.name = self._source.name
        self.size = self._source.size

    async def sha256(self) -> str:
        return await asyncio.to_thread(self._source.sha256)

    async def parts(self) -> AsyncIterator[bytes]:
        parts = self._source.parts()
        while part := await asyncio.to_thread(next, parts, b""):
            yield part


class Sink:
    """Writes the parts of a download."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file

    def write(self, part: bytes) -> None:
        self._file.write(part)


class AsyncSink:
    """A `Sink` for an event loop."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file

    async def write(self, part: bytes) -> None:
        await asyncio.to_thread(self._file.write, part)


@contextmanager
def replacing(path: FilePath) -> Iterator[BinaryIO]:
    """A new file that takes the place of `path` only if the block ends without an error."""
    target = Path(path).resolve()
    mode = stat.S_IMODE(_status_of(target).st_mode) if target.exists() else 0o666
    partial = target.with_name(f".skep-{uuid.uuid4().hex}")
    try:
        with open(partial, "xb", opener=lambda name, flags: os.open(name, flags, mode)) as file:
            yield file
        partial.replace(target)
    finally:
        partial.unlink(missing_ok=True)


def _size_of(path: Path) -> int:
    return _status_of(path).st_size


def _status_of(path: Path) -> os.stat_result:
    """Refuses a folder, a pipe and a device, which can be neither read twice nor replaced."""
    status = path.stat()
    if not stat.S_ISREG(status.st_mode):
        raise OSError(f"{path} is not a regular file")
    return status
