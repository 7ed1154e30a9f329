"""Collects ordinary documents of up to 2,000 characters from Debian packages: manuals, web pages, dialogue, sayings,
glossaries, licences and source code. They count as harmless. Needs apt-get and dpkg-deb; installs nothing.

    public_texts.py WORK        # writes WORK/public-{train,tune,test}.jsonl

The part for training comes only from packages without a share-alike licence. All translations of a file go to the
same part, so the test has no text that the training saw in another language.
"""
import gettext
import gzip
import html
import json
import random
import re
import struct
import subprocess
import sys
import zlib
from pathlib import Path

CHARACTERS_MAX = 2_000
# Kind of text: packages, and a pattern for their files.
MEASURED = {
    "handbook": ("debian-handbook", r"\.html$"),
    "html": ("python3.11-doc git-doc", r"\.html$"),
    "help": ("gnome-user-docs", r"\.page$"),
    "manual": ("manpages manpages-de manpages-fr manpages-es manpages-it manpages-nl manpages-pl manpages-pt-br "
               "manpages-ru manpages-tr manpages-zh manpages-ja", r"/man\d/.*\.gz$"),
    "dialogue": ("wesnoth-1.16-data freeciv-data", r"\.mo$"),
    "saying": ("fortunes fortunes-br fortunes-de fortunes-es fortunes-it fortunes-pl fortunes-ru fortunes-zh",
               r"games/fortunes/(?!.*\.dat$)"),
    "glossary": ("dict-foldoc dict-jargon", r"\.dict\.dz$"),
    "licence": ("base-files ruby-licensee", r"licenses/"),
    "code": ("libpython3.11-stdlib perl-modules-5.36 node-lodash", r"\.(py|pm|js)$"),
}
LEARNED = {
    "handbook": ("apache2-doc", r"\.html$"),
    "html": ("python3.11-doc sqlite3-doc", r"\.html$"),
    "help": ("python-django-doc postgresql-doc-15", r"\.html$"),
    "manual": ("freebsd-manpages postgresql-client-15", r"/man\d/.*\.gz$"),
    "dialogue": ("python3-django python3-django-allauth python3-django-horizon openstack-dashboard "
                 "postgresql-15 postgresql-client-15", r"/(de|es|fr|it|ja|nl|pl|pt|ru|tr|zh)[^/]*/LC_MESSAGES/.*\.mo$"),
    "interface": ("chromium-l10n", r"/(de|es|fr|it|ja|nl|pl|pt-BR|ru|tr|zh-CN)\.pak$"),
    "other interface": ("chromium-l10n", r"/(ar|bg|ca|cs|da|el|fa|fi|hi|hr|hu|id|ko|nb|pt-PT|ro|sk|sl|sr|sv|uk|vi)\.pak$"),
    "saying": ("fortunes", r"games/fortunes/(?!.*\.dat$)"),
    "glossary": ("dict-jargon dict-devil", r"\.dict\.dz$"),
    "licence": ("ruby-licensee", r"licenses/"),
    "code": ("libpython3.11-stdlib node-lodash", r"\.(py|js)$"),
}


def unpack(packages, folder):
    if not folder.exists():
        folder.mkdir(parents=True)
        subprocess.run(["apt-get", "-qq", "download", *packages.split()], cwd=folder, check=True)
        for package in folder.glob("*.deb"):
            subprocess.run(["dpkg-deb", "-x", package, folder], check=True)
    return sorted(path for path in folder.rglob("*") if path.is_file() and not path.is_symlink())


def messages(pak: bytes) -> list[str]:
    """The strings in a resource file of Chromium, version 5."""
    (count,) = struct.unpack_from("<H", pak, 8)
    starts = [start for _, start in struct.iter_unpack("<HI", pak[12:18 + 6 * count])]
    return [pak[start:end].decode(errors="replace") for start, end in zip(starts, starts[1:])]


def paragraphs(kind, path):
    if path.suffix == ".pak":
        return [text for text in messages(path.read_bytes()) if len(text) > 30 and not re.search("[{<\ufffd]", text)]
    if kind == "dialogue":
        with path.open("rb") as file:
            return [text for key, text in gettext.GNUTranslations(file)._catalog.items() if key and len(text) > 20]
    data = path.read_bytes()
    text = (gzip.decompress(data) if path.suffix in (".gz", ".dz") else data).decode()
    if kind in ("handbook", "help"):
        found = re.findall(r'<(?:p|div\s+class="para")>(.*?)</(?:p|div)>', text, re.S)
        return [" ".join(html.unescape(re.sub(r"<[^>]*>", "", part)).split()) for part in found]
    if kind == "manual":
        text = re.sub(r"(?m)^\.[BI]R? |\\f[A-Z]|\\[&,/]|\\(?=[- ])", "", text)
        text = re.sub(r"(?m)^[.'].*$", "", text)
    if kind == "saying":
        return re.sub(r"\x1b\[[0-9;]*m", "", text).split("\n%\n")
    return re.split(r"\n\s*\n", text)


def documents(kind, path, rng):
    """Runs of paragraphs, with lengths spread evenly on a logarithmic scale."""
    text, wanted = "", 0
    for paragraph in paragraphs(kind, path):
        wanted = wanted or 30 * (CHARACTERS_MAX / 30) ** rng.random()
        text = f"{text}\n\n{paragraph.strip()}".strip()
        if len(text) >= wanted:
            yield text[:CHARACTERS_MAX]
            text, wanted = "", 0


def part_of(name):
    return ["test", "test", "tune", "train", "train", "train", "train", "train"][zlib.crc32(name.encode()) % 8]


def collect(sources, sizes, folder):
    """Documents for each part of `sizes`, at most an eighth of its size from each kind."""
    rng, seen = random.Random(1), set()
    parts = {part: [] for part in sizes}
    for kind, (packages, pattern) in sources.items():
        found = {"train": [], "tune": [], "test": []}
        for path in unpack(packages, folder / kind):
            if not re.search(pattern, str(path)):
                continue
            try:
                texts = list(documents(kind, path, rng))
            except (UnicodeDecodeError, ValueError):
                continue
            for text in texts:
                if text not in seen:
                    seen.add(text)
                    # These names do not tell texts apart, and no such package is both learned and measured.
                    is_learned = path.suffix in (".mo", ".pak") and "train" in sizes
                    found["train" if is_learned else part_of(text if kind == "glossary" else path.name)].append(text)
        for part, size in sizes.items():
            chosen = rng.sample(found[part], min(len(found[part]), size // 8))
            parts[part] += [{"text": text, "label": "harmless", "kind": kind} for text in chosen]
        print(kind, {part: len(found[part]) for part in sizes}, flush=True)
    return parts


def main(work: Path) -> None:
    parts = collect(LEARNED, {"train": 30_000}, work / "learned")
    sizes = {"tune": 5_000, "test": 10_000}
    measured = collect(MEASURED, sizes, work / "packages")
    parts |= {part: random.Random(1).sample(rows, sizes[part]) for part, rows in measured.items()}
    for part, rows in parts.items():
        (work / f"public-{part}.jsonl").write_text("".join(json.dumps(row, ensure_ascii=False) + "\n" for row in rows))


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
