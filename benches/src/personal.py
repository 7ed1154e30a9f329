"""Compares the personal data that skep and Presidio find in the same labelled texts.

    SKEP_NODE=http://127.0.0.1:7700 SKEP_KEY=... python benches/src/personal.py personal.jsonl.xz [--names]

The file has one JSON object a line: {"text": ..., "spans": [[type, start, end], ...]}, with Presidio's names of
the types and offsets in characters. Presidio needs `presidio-analyzer` and spaCy's model `en_core_web_lg`.
"""

import argparse
import hashlib
import importlib
import json
import lzma
import os
import urllib.request
from dataclasses import dataclass
from pathlib import Path

# Presidio's names of the types, and skep's. Presidio has no type for secrets.
TYPES = {
    "PERSON": "PERSON",
    "EMAIL_ADDRESS": "EMAIL_ADDRESS",
    "PHONE_NUMBER": "PHONE_NUMBER",
    "CREDIT_CARD": "CREDIT_CARD",
    "US_SSN": "SSN",
    "IBAN_CODE": "IBAN",
    "IP_ADDRESS": "IP_ADDRESS",
}
TEXTS_PER_CALL = 20
TIMEOUT_S = 120


@dataclass(frozen=True)
class Span:
    """An entity, with skep's name of its type."""

    kind: str
    start: int
    end: int

    def matches(self, other: "Span") -> bool:
        """Whether both have one type and share at least half of the longer one."""
        shared = min(self.end, other.end) - max(self.start, other.start)
        longer = max(self.end - self.start, other.end - other.start)
        return self.kind == other.kind and 2 * shared >= longer


@dataclass(frozen=True)
class Sample:
    """A text and its labels."""

    text: str
    spans: list[Span]


def main() -> None:
    parser = argparse.ArgumentParser(description="Compares skep and Presidio on labelled personal data.")
    parser.add_argument("file", type=Path, help="JSON Lines, plain or .xz")
    parser.add_argument("--names", action="store_true", help="also PERSON; the node needs the model `names`")
    parser.add_argument("--part", choices=["reported", "tuning", "all"], default="reported")
    parser.add_argument("--threshold", type=float, default=0.0, help="the lowest score that counts for Presidio")
    arguments = parser.parse_args()
    types = {theirs: ours for theirs, ours in TYPES.items() if arguments.names or ours != "PERSON"}
    samples = read(arguments.file, arguments.part)
    texts = [sample.text for sample in samples]
    by_skep = ask_skep(texts, list(types.values()))
    by_presidio = ask_presidio(texts, list(types), arguments.threshold)
    print(f"{len(samples)} texts\n")
    print("| type | labelled | skep: recall | skep: precision | Presidio: recall | Presidio: precision |")
    print("|---|---|---|---|---|---|")
    for kind in types.values():
        labelled = sum(span.kind == kind for sample in samples for span in sample.spans)
        print(f"| `{kind}` | {labelled} | {score(kind, samples, by_skep)} | {score(kind, samples, by_presidio)} |")


def read(file: Path, part: str) -> list[Sample]:
    """The samples of a part. A text is for tuning if the first byte of its SHA-256 is even."""
    content = lzma.decompress(file.read_bytes()) if file.suffix == ".xz" else file.read_bytes()
    samples = []
    for line in content.splitlines():
        row = json.loads(line)
        is_tuning = hashlib.sha256(row["text"].encode()).digest()[0] % 2 == 0
        if part in ("all", "tuning" if is_tuning else "reported"):
            spans = [Span(TYPES[kind], start, end) for kind, start, end in row["spans"] if kind in TYPES]
            samples.append(Sample(row["text"], spans))
    return samples


def ask_skep(texts: list[str], kinds: list[str]) -> list[list[Span]]:
    url = os.environ.get("SKEP_NODE", "http://127.0.0.1:7700").rstrip("/") + "/v1/anonymize"
    headers = {"Authorization": f"Bearer {os.environ['SKEP_KEY']}", "Content-Type": "application/json"}
    found = []
    for first in range(0, len(texts), TEXTS_PER_CALL):
        body = json.dumps({"texts": texts[first : first + TEXTS_PER_CALL], "entities": kinds}).encode()
        with urllib.request.urlopen(urllib.request.Request(url, body, headers), timeout=TIMEOUT_S) as response:
            for result in json.load(response)["results"]:
                found.append([Span(entity["type"], entity["start"], entity["end"]) for entity in result["entities"]])
    return found


def ask_presidio(texts: list[str], kinds: list[str], threshold: float) -> list[list[Span]]:
    # The module is loaded by name, so that the types of this file can be checked without it.
    analyzer = importlib.import_module("presidio_analyzer").AnalyzerEngine()
    # Presidio's check of mail domains would otherwise download the list of public suffixes.
    tldextract = importlib.import_module("tldextract")
    vars(tldextract)["extract"] = tldextract.TLDExtract(suffix_list_urls=())
    found = []
    for text in texts:
        results = analyzer.analyze(text, language="en", entities=kinds, score_threshold=threshold)
        found.append([Span(TYPES[result.entity_type], result.start, result.end) for result in results])
    return found


def score(kind: str, samples: list[Sample], found: list[list[Span]]) -> str:
    """The cells for the recall and the precision of one type."""
    recalled: list[bool] = []
    right: list[bool] = []
    for sample, spans in zip(samples, found, strict=True):
        recalled += [any(map(label.matches, spans)) for label in sample.spans if label.kind == kind]
        right += [any(map(span.matches, sample.spans)) for span in spans if span.kind == kind]
    return f"{share(recalled)} | {share(right)}"


def share(outcomes: list[bool]) -> str:
    return f"{sum(outcomes) / len(outcomes):.2f}" if outcomes else "-"


if __name__ == "__main__":
    main()
