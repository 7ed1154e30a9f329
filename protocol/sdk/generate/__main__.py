"""Writes the types and operations of both SDKs from the API document.

    python3 protocol/sdk/generate DOCUMENT            writes the files
    python3 protocol/sdk/generate --check DOCUMENT    fails if a file would change

DOCUMENT is a file with the JSON of `/openapi.json`. The rest of the SDKs is written by hand, except for
the synchronous client for Python, which is the asynchronous one without `await`. A type that would
disappear is an error; if it was never released, delete it from `types.ts` first.
"""

from __future__ import annotations

import json
import re
import sys
from pathlib import Path

import python
import typescript
from document import Document

SDKS = Path(__file__).resolve().parent.parent
TYPES = "typescript/src/types.ts"


def main() -> None:
    *options, source = sys.argv[1:]
    document = Document(json.loads(Path(source).read_text()))
    client = (SDKS / "python/skep/_async_client.py").read_text()
    transfers = (SDKS / "python/skep/_async_transfers.py").read_text()
    files = typescript.files(document) | python.files(document, client, transfers)
    if lost := type_names((SDKS / TYPES).read_text()) - type_names(files[TYPES]):
        sys.exit(f"programs may name {sorted(lost)}: keep the names, or add them to KEPT")
    for name, text in files.items():
        path = SDKS / name
        if path.exists() and path.read_text() == text:
            continue
        if options == ["--check"]:
            sys.exit(f"{path} does not match the API document")
        path.write_text(text)


def type_names(text: str) -> set[str]:
    return set(re.findall(r"^export \w+ (\w+)", text, re.MULTILINE))


if __name__ == "__main__":
    main()
