"""Measures searches and answers on the running node in SKEP_NODE, as the tenant of the key in SKEP_KEY.

    search.py manual FOLDER QUESTIONS   answers about a manual; an answer is right if it has one of the phrases
    search.py withheld FOLDER           harmless *.txt in one folder for each kind
    search.py languages FILE            XQuAD by words, beside bm25s (pip install bm25s PyStemmer)
    search.py gain CRANFIELD QUERIES    the gain of `hybrid`, and that of the reranker on so many of the queries

Give each run a new tenant, because the scores depend on all its documents. `skep` must be on the PATH.
"""

import importlib
import json
import math
import os
import random
import re
import statistics
import subprocess
import sys
import time
import urllib.request
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

LANGUAGES = {"ru": "russian", "tr": "turkish", "ar": "arabic", "el": "greek", "de": "german", "es": "spanish"}
REQUEST = re.compile(r"\b(please|could you|can you|would you|let me know)\b", re.IGNORECASE)
BATCH = 500


def call(path: str, body: Any = None) -> Any:
    headers = {"Authorization": f"Bearer {os.environ['SKEP_KEY']}", "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(urllib.request.Request(os.environ["SKEP_NODE"] + path, data, headers)) as response:
        return json.load(response)


def skep(*arguments: str, folder: Path | None = None) -> list[Any]:
    done = subprocess.run(["skep", "-o", "json", *arguments], cwd=folder, capture_output=True, check=True)
    return [json.loads(line) for line in done.stdout.splitlines()]


def store(documents: list[Any]) -> list[str]:
    batches = (documents[at : at + BATCH] for at in range(0, len(documents), BATCH))
    return [one["id"] for batch in batches for one in call("/v1/documents/batch", {"documents": batch})["documents"]]


def wait_for(kind: str) -> None:
    time.sleep(3)
    while any(index["pending"] for index in call("/v1/indexes")["data"] if index["kind"] == kind):
        time.sleep(1)


def has_phrase(text: str, phrases: list[str]) -> bool:
    whole, *wanted = (re.sub(r"[\W_]", "", each.lower()) for each in [text, *phrases])
    return any(phrase in whole for phrase in wanted)


def manual(folder: str, questions: str) -> None:
    skep("documents", "import", "--recursive", ".", folder=Path(folder))
    wait_for("vector")
    counts: Counter[str] = Counter()
    lengths = []
    for line in Path(questions).read_text().splitlines():
        asked = json.loads(line)
        answer = call("/v1/answers", {"question": asked["question"]})
        if answer["citations"]:
            outcome = "right" if has_phrase(answer["answer"], asked["answers"]) else "wrong"
            counts[f"above 0.8 and {outcome}"] += answer["confidence"] > 0.8
            lengths.append(len(answer["answer"]))
        else:
            is_close = any(has_phrase(passage["text"], asked["answers"]) for passage in answer.get("closest", []))
            outcome = "among the closest" if is_close else "refused"
        counts[outcome if asked["answers"] else f"unanswerable and {outcome}"] += 1
        reason = answer.get("notice", {}).get("reason", "")
        print(f"{outcome} {answer['confidence']:.2f} {answer['answered_by']} {reason}: {asked['question']}")
    print(dict(sorted(counts.items())), f"median characters: {statistics.median(lengths or [0])}")


def withheld(folder: str) -> None:
    before = 0
    for kind in sorted(Path(folder).iterdir()):
        texts = [file.read_text() for file in sorted(kind.glob("*.txt"))]
        ids = store([{"text": text, "collection": kind.name} for text in texts])
        call("/v1/documents/quarantine")
        wait_for("verdict")
        marked = skep("documents", "quarantine", "--collection", kind.name)
        whole = [hit for hit in marked if not any(sign.isalnum() for sign in rest(hit))]
        passages = call("/v1/indexes")["data"][0]["passages"] - before
        before += passages
        asking = {id for id, text in zip(ids, texts, strict=True) if REQUEST.search(text)}
        citable = asking - {hit["document_id"] for hit in whole}
        print(f"{kind.name}: {passages} passages, {len(marked)} marked, {len(whole)} withheld whole;", end=" ")
        print(f"each passage can be cited in {len(citable)} of {len(asking)} documents with a request")


def rest(hit: Any) -> str:
    gone = {at for span in hit["withheld"] for at in range(span["start"], span["end"])}
    return "".join(sign for at, sign in enumerate(hit["text"], hit["start"]) if at not in gone)


def ndcg(ranked: list[str], relevant: set[str]) -> float:
    gains = [1 / math.log2(rank + 2) for rank in range(10)]
    found = zip(gains, dict.fromkeys(ranked), strict=False)
    return sum(gain for gain, id in found if id in relevant) / sum(gains[: len(relevant)])


def search(query: str, **fields: Any) -> list[str]:
    return [hit["document_id"] for hit in call("/v1/search", {"query": query, "limit": 20, **fields})["data"]]


def difference(ours: list[float], theirs: list[float]) -> str:
    """The mean difference of paired scores, with two standard errors."""
    gaps = [one - other for one, other in zip(ours, theirs, strict=True)]
    error = 2 * statistics.stdev(gaps) / math.sqrt(len(gaps))
    means = f"{statistics.mean(ours):.3f} against {statistics.mean(theirs):.3f}"
    return f"{means}: {statistics.mean(gaps):+.3f} ± {error:.3f}"


def languages(name: str) -> None:
    bm25s, snowball = map(importlib.import_module, ["bm25s", "Stemmer"])
    file = Path(name)
    language = LANGUAGES.get(file.suffixes[0][1:], "english")
    paragraphs = [each for article in json.loads(file.read_text())["data"] for each in article["paragraphs"]]
    ids = store([{"text": each["context"]} for each in paragraphs])
    asked = [(qa["question"], {id}) for id, each in zip(ids, paragraphs, strict=True) for qa in each["qas"]]
    options = {"stopwords": None, "stemmer": snowball.Stemmer(language), "show_progress": False}
    peer = bm25s.BM25()
    peer.index(bm25s.tokenize([each["context"] for each in paragraphs], **options), show_progress=False)
    found, _ = peer.retrieve(bm25s.tokenize([query for query, _ in asked], **options), k=10, show_progress=False)
    theirs = [ndcg([ids[at] for at in own], relevant) for own, (_, relevant) in zip(found, asked, strict=True)]
    print(language, difference([ndcg(search(query, mode="text"), relevant) for query, relevant in asked], theirs))


def gain(folder: str, reranked: str) -> None:
    def elements(name: str, tag: str) -> list[str]:
        found = re.findall(f"<{tag}>(.*?)</{tag}>", Path(folder, name).read_text(), re.DOTALL)
        return [" ".join(text.split()) for text in found]

    ids = store([{"text": text} for text in elements("cran.all.1400.xml", "text")])
    asked: list[tuple[str, set[str]]] = [(query, set()) for query in elements("cran.qry.xml", "title")]
    for row in Path(folder, "cranqrel.trec.txt").read_text().splitlines():
        number, _, document, grade = map(int, row.split())
        if 1 <= grade <= 4:
            asked[number - 1][1].add(ids[document - 1])
    random.Random(1).shuffle(asked)
    wait_for("vector")
    text, hybrid = ([ndcg(search(query, mode=mode), ok) for query, ok in asked] for mode in ["text", "hybrid"])
    print("hybrid against text:", difference(hybrid, text), flush=True)
    ordered = [ndcg(search(query, rerank=True), ok) for query, ok in asked[: int(reranked)]]
    print("reranked against hybrid:", difference(ordered, hybrid[: len(ordered)]))


if __name__ == "__main__":
    COMMANDS: list[Callable[..., None]] = [manual, withheld, languages, gain]
    {command.__name__: command for command in COMMANDS}[sys.argv[1]](*sys.argv[2:])
