"""Makes the links of the manual work outside of the repository.

Without arguments, this is a preprocessor of mdBook, which takes only pages below its folder.
`book.py copy FOLDER` writes the same pages as Markdown, for the package.
"""

import json
import posixpath
import re
import shutil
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
# mdBook gives README.md this name, without changing the links to it.
BOOK_INDEX = "index.md"
FOLDER_INDEX = "README.md"
# Code comes first, so that brackets in it are not taken for a link.
CODE_OR_LINK = re.compile(
    r"(?s:```.*?```)|`[^`\n]*`|\[(?P<text>[^\[\]]*)\]\((?P<path>[^):#\s]+)(?P<anchor>#[^)]*)?\)"
)


def main() -> None:
    if sys.argv[1:2] == ["supports"]:
        return
    if sys.argv[1:2] == ["copy"]:
        copy(Path(sys.argv[2]))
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
        chapter["path"] = new_path(page, BOOK_INDEX)
        chapter["source_path"] = chapter["path"]
        chapter["content"] = with_new_links(page, chapter["content"], BOOK_INDEX)
        prepare(chapter["sub_items"])


def copy(folder: Path) -> None:
    ignore = shutil.ignore_patterns("book.*", "SUMMARY.md", ".*", "__pycache__")
    shutil.copytree(ROOT / MANUAL, folder, ignore=ignore)
    inside = [MANUAL + path.relative_to(folder).as_posix() for path in folder.rglob("*.md")]
    for page in [*inside, *OUTSIDE.values()]:
        content = (ROOT / page).read_text(encoding="utf-8")
        file = folder / new_path(page, FOLDER_INDEX)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(with_new_links(page, content, FOLDER_INDEX), encoding="utf-8")


def new_path(path: str, index: str) -> str:
    inside = path.removeprefix(MANUAL) if path.startswith(MANUAL) else f"repository/{path}"
    return inside.replace(FOLDER_INDEX, index)


def with_new_links(page: str, content: str, index: str) -> str:
    def replace(found: re.Match[str]) -> str:
        if found["path"] is None:
            return found[0]
        text = found["text"]
        target = posixpath.normpath(posixpath.join(posixpath.dirname(page), found["path"]))
        if not target.startswith(MANUAL) and target not in OUTSIDE.values():
            return f"{text} (`{target}` in the repository)"
        folder = posixpath.dirname(new_path(page, index)) or "."
        link = posixpath.relpath(new_path(target, index), folder)
        return f"[{text}]({link}{found['anchor'] or ''})"

    return CODE_OR_LINK.sub(replace, content)


if __name__ == "__main__":
    main()
