"""Scores what `file-benches text` reads against public sets with a true answer.

    score.py PROGRAM olmocr FOLDER    the sample of olmOCR-bench: dataset.jsonl and pdfs/
    score.py PROGRAM icdar FOLDER     ICDAR 2013: NAME.pdf with NAME-str.xml
    score.py PROGRAM scans FOLDER     NAME.tif with its true text in NAME.txt
    score.py PROGRAM clauses FOLDER   DOCX files, compared with the text that LibreOffice saves
    score.py PROGRAM words FOLDER     PDF files, compared with the words of pdftotext
"""

import json
import re
import resource
import subprocess
import sys
import tempfile
import unicodedata
from collections import Counter
from collections.abc import Iterator
from difflib import SequenceMatcher
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

Grid = dict[tuple[int, int], str]
PLAIN_SIGNS = str.maketrans("\u2018\u2019\u201c\u201d\u2013\u2014\u2011\u2212", "''\"\"----")
STEPS = {"up": (-1, 0), "down": (1, 0), "left": (0, -1), "right": (0, 1)}
LABEL = re.compile(r"(\d+(\.\d+)*\.?|\(?[A-Za-z]{1,4}[.)]|\(\d+\))\s+(.{12})")


def read(files: list[Path], *options: str) -> dict[Path, Any]:
    command = [sys.argv[1], "text", *options, *map(str, files)]
    lines = subprocess.run(command, capture_output=True, check=True).stdout.splitlines()
    return dict(zip(files, map(json.loads, lines), strict=True))


def flat(text: str) -> str:
    return " ".join(unicodedata.normalize("NFKC", text).translate(PLAIN_SIGNS).split())


def tables(markdown: str) -> Iterator[Grid]:
    for table in re.findall(r"(?:^\|.*\n?)+", markdown, re.MULTILINE):
        header, _, *rows = table.splitlines()
        cells = (re.split(r"(?<!\\)\|", row)[1:-1] for row in [header, *rows])
        yield {(y, x): flat(cell.replace("\\", "")) for y, row in enumerate(cells) for x, cell in enumerate(row)}


def passes(test: Any, markdown: str) -> bool:
    if test["type"] == "absent":
        text = flat(markdown)
        first, last = test.get("first_n", 0), test.get("last_n", 0)
        text = text[:first] + text[len(text) - last :] if first or last else text
        fold = str if test.get("case_sensitive", True) else str.lower
        return fold(flat(test["text"])) not in fold(text)

    def is_same(name: str, cell: str | None) -> bool:
        wanted = flat(test[name])
        share = 1 - test.get("max_diffs", 0) / len(wanted)
        return bool(cell is not None and SequenceMatcher(None, wanted, cell).ratio() >= share)

    def fits(grid: Grid, y: int, x: int) -> bool:
        near = {name: (y + dy, x + dx) for name, (dy, dx) in STEPS.items()}
        near |= {"cell": (y, x), "top_heading": (0, x), "left_heading": (y, 0)}
        return all(is_same(name, grid.get(place)) for name, place in near.items() if name in test)

    return any(fits(grid, y, x) for grid in tables(markdown) for y, x in grid)


def olmocr(folder: Path) -> None:
    lines = (folder / "dataset.jsonl").read_text().splitlines()
    tests = [test for test in map(json.loads, filter(str.strip, lines)) if test["type"] in ("absent", "table")]
    found = read(sorted({folder / "pdfs" / test["pdf"] for test in tests}), "--ocr", "eng")
    for kind in ("absent", "table"):
        own = [test for test in tests if test["type"] == kind]
        passed = sum(passes(test, found[folder / "pdfs" / test["pdf"]]["markdown"]) for test in own)
        print(f"{kind}: {passed} of {len(own)}")


def key(text: str) -> str:
    return re.sub(r"[\s-]", "", flat(text))


def true_tables(file: Path) -> Iterator[Grid]:
    for region in ElementTree.parse(file).iter("region"):
        cells = {(int(c.attrib["start-row"]), int(c.attrib["start-col"])): c.findtext("content", "") for c in region}
        yield {place: key(text) for place, text in cells.items() if key(text)}


def placed(truth: Grid, found: Grid) -> int:
    """Counts the true cells that are whole, and in the row and the column that most of their neighbours are in."""
    places: dict[str, list[tuple[int, int]]] = {}
    for place, text in found.items():
        places.setdefault(key(text), []).append(place)
    pairs = [(true, place) for true, text in truth.items() for place in places.get(text, [])]

    def matched(axis: int, votes: list[tuple[tuple[int, int], tuple[int, int]]]) -> dict[int, int]:
        best: dict[int, int] = {}
        for (true, own), _ in Counter((true[axis], own[axis]) for true, own in votes).most_common():
            if true not in best and own not in best.values():
                best[true] = own
        return best

    rows = matched(0, pairs)
    columns = matched(1, [(true, own) for true, own in pairs if rows.get(true[0]) == own[0]])
    return sum((rows.get(y), columns.get(x)) == own for (y, x), own in pairs)


def icdar(folder: Path) -> None:
    right = total = 0
    for file, found in read(sorted(folder.glob("*.pdf"))).items():
        truths = list(true_tables(file.with_name(f"{file.stem}-str.xml")))
        own = sum(max((placed(truth, grid) for grid in tables(found["markdown"])), default=0) for truth in truths)
        print(f"{file.name}: {own} of {sum(map(len, truths))}")
        right, total = right + own, total + sum(map(len, truths))
    print(f"cells in the right row and column: {right} of {total}, {right / total:.1%}")


def words(text: str) -> Counter[str]:
    return Counter(re.findall(r"\w+", flat(re.sub(r"-\s*\n\s*", "", text)).lower()))


def scans(folder: Path) -> None:
    right = total = 0
    for file in sorted(file for file in folder.glob("*.tif") if file.with_suffix(".txt").exists()):
        before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        found = words(read([file], "--ocr", "eng")[file]["text"])
        seconds = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
        truth = words(file.with_suffix(".txt").read_text(errors="replace"))
        print(f"{file.name}: {(found & truth).total()} of {truth.total()} words, {seconds:.1f} CPU-seconds")
        right, total = right + (found & truth).total(), total + truth.total()
    print(f"words: {right} of {total}, {right / total:.1%}")


def kept_words(folder: Path) -> None:
    kept = total = kept_distinct = distinct = 0
    for file, found in read(sorted(folder.glob("*.pdf"))).items():
        printed = subprocess.run(["pdftotext", str(file), "-"], capture_output=True, check=False).stdout
        theirs = words(printed.decode(errors="replace"))
        both = theirs & words(found["text"])
        print(f"{file.name}: {both.total()} of {theirs.total()} words")
        kept, total = kept + both.total(), total + theirs.total()
        kept_distinct, distinct = kept_distinct + len(both), distinct + len(theirs)
    print(f"words: {kept} of {total}, {kept / total:.2%}; each once for a file: {kept_distinct / distinct:.2%}")


def numbers(text: str) -> dict[str, list[str]]:
    """The labels before each beginning of a clause."""
    found: dict[str, list[str]] = {}
    # LibreOffice writes the marks of notes without brackets.
    for line in re.split(r"\n|(?<=[^\d.)\t])\t", re.sub(r"\[(\d+)\]", r"\1", text)):
        if label := LABEL.match(flat(line)):
            found.setdefault(label[3], []).append(label[1])
    return found


def clauses(folder: Path) -> None:
    files = sorted(folder.glob("*.docx"))
    equal = count = 0
    with tempfile.TemporaryDirectory() as saved:
        convert = ["soffice", "--headless", "--convert-to", "txt:Text (encoded):UTF8", "--outdir", saved]
        subprocess.run([*convert, *map(str, files)], capture_output=True, check=True)
        for file, found in read(files).items():
            theirs = numbers(Path(saved, f"{file.stem}.txt").read_text(encoding="utf-8-sig"))
            ours = numbers(found["text"])
            wrong = [(start, own, ours.get(start)) for start, own in theirs.items() if ours.get(start) != own]
            equal, count = equal + (not wrong), count + sum(map(len, theirs.values()))
            if wrong:
                print(f"{file.name}: {len(wrong)} of {len(theirs)} differ, such as {wrong[:3]}")
    print(f"contracts with equal numbers: {equal} of {len(files)}, with {count} numbers")


if __name__ == "__main__":
    SCORES = {"olmocr": olmocr, "icdar": icdar, "scans": scans, "clauses": clauses, "words": kept_words}
    SCORES[sys.argv[2]](Path(sys.argv[3]))
