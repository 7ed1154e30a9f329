"""A preprocessor of mdBook that makes the links of the repository work in the book.

mdBook takes only pages below its folder, and renames README.md without changing the links to it.
"""

import json
import posixpath
import re
import sys
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
MANUAL = "node/docs/"
# Pages outside of the manual's folder, by the title of their empty entry in SUMMARY.md.
OUTSIDE = {
    "Overview and installation": "README.md",
    "Python SDK": "protocol/sdk/python/README.md",
    "TypeScript SDK": "protocol/sdk/typescript/README.md",
    "Training the detectors": "deploy/models/README.md",
    "Contributing": "CONTRIBUTING.md",
    "Security policy": "SECURITY.md",
}
# Code comes first, so that brackets in it are not taken for a link.
CODE_OR_LINK = re.compile(
    r"(?s:```.*?```)|`[^`\n]*`|\[(?P<text>[^\[\]]*)\]\((?P<path>[^):#\s]+)(?P<anchor>#[^)]*)?\)"
)


def main() -> None:
    if sys.argv[1:2] == ["supports"]:
        return
    _, book = json.load(sys.stdin.buffer)
    prepare(book["items"])
    json.dump(book, sys.stdout)


def prepare(items: list[Any]) -> None:
    for chapter in (item["Chapter"] for item in items if "Chapter" in item):
        if chapter["path"] is None:
            page = OUTSIDE[chapter["name"]]
            chapter["content"] = (ROOT / page).read_text(encoding="utf-8")
        else:
            page = MANUAL + chapter["path"]
        chapter["path"] = path_in_book(page)
        chapter["source_path"] = chapter["path"]
        chapter["content"] = with_book_links(page, chapter["content"])
        prepare(chapter["sub_items"])


def path_in_book(path: str) -> str:
    inside = path.removeprefix(MANUAL) if path.startswith(MANUAL) else f"repository/{path}"
    return inside.replace("README.md", "index.md")


def with_book_links(page: str, content: str) -> str:
    def replace(found: re.Match[str]) -> str:
        if found["path"] is None:
            return found[0]
        text = found["text"]
        target = posixpath.normpath(posixpath.join(posixpath.dirname(page), found["path"]))
        if not target.startswith(MANUAL) and target not in OUTSIDE.values():
            return f"{text} (`{target}` in the repository)"
        folder = posixpath.dirname(path_in_book(page)) or "."
        return f"[{text}]({posixpath.relpath(path_in_book(target), folder)}{found['anchor'] or ''})"

    return CODE_OR_LINK.sub(replace, content)


if __name__ == "__main__":
    main()
