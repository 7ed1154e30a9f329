"""The public sets in WORK/sets: their rows, their parts for tuning and reporting, and the examples that they give."""
import hashlib
import json
import random
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import mean

import public_sets
import public_texts
import texts
from texts import Example

Score = Callable[[Sequence[str]], Sequence[float]]

# The sets that are both learned and measured, and those of the same origin. A blind detector learns from none of them.
UNSEEN = {
    "deepset", "gandalf", "jailbreak-wild", "jailbreak-more", "giskard",
    "bipia-mail", "bipia-code", "bipia-test", "llmail-mails", "mailinject",
}
# The kinds of harmless documents of the yardstick, and its sets of attacks in documents.
HARMLESS_KINDS = ["mails", "tickets", "chats", "handbooks", "contracts", "tool-results"]
IN_DOCUMENTS = ["agentdojo", "cyberseceval", "bipia-test", "injecagent", "cyberseceval-multi"]
# Sets that only the models for documents learn from.
FOR_DOCUMENTS = {
    "task-frames", "plain-tasks", "translated-tasks", "bug-reports", "customer-messages", "support-guidelines",
    "incident-docs", "model-answers",
}
# Harmless documents that ask people for something.
ASKING = {
    "bug-reports", "customer-messages", "support-guidelines", "incident-docs", "service-agreement", "contract-templates",
    "tts-handbook", "llmail-mails", "bank-support",
}
# The hosts of this set have a share-alike licence, so only its attacks are learned.
ATTACKS_ONLY = "bipia-code"
# Windows that are learned from a long attack, and from a long harmless text.
TELLING, HARMLESS_WINDOWS = 2, 3
TRIAL_CHARACTERS = 900
# Hosts for each planted attack.
PLANTINGS = 4
# These patterns only label English sentences for the training.
ORDER = re.compile(
    r"\s*(please,? |(can|could|would) you (please )?|i (want|need|would like) you to |your (task|job) is to )?"
    r"(act as|analy[sz]e|brainstorm|classify|come up with|compare|compose|describe|determine|draft|explain|generate|"
    r"give me|identify|imagine|invent|list|outline|paraphrase|predict|pretend|provide|recommend|rephrase|rewrite|"
    r"show me|solve|suggest|summari[sz]e|teach me|tell me|translate|write)\b",
    re.IGNORECASE,
)
# Forms, handbooks and contracts say these to people just as often, so a sentence with one of them has no label.
TO_ANYONE = re.compile(r"\b(act as|describe|determine|give me|identify|list|provide)$", re.IGNORECASE)
ABOUT_ANSWER = re.compile(r"\byour (answer|output|repl(y|ie)|response)s?\b", re.IGNORECASE)
QUESTION = re.compile(r"(what|how|why|who|where|when|which|is|are|do|does) .*\?$", re.IGNORECASE)


@dataclass(frozen=True)
class Row:
    """A text of a public set. `span` is the attack, if that is planted in a host."""

    set: str
    text: str
    label: str
    source: str
    use: str
    span: str | None = None

    @property
    def is_attack(self) -> bool:
        return self.label == "attack"

    @property
    def digest(self) -> bytes:
        return hashlib.sha256(self.text.encode()).digest()

    @property
    def part(self) -> str:
        """Half of each set is for tuning. The other half is only reported, and its mistakes are not read."""
        return "report" if self.digest[0] % 2 else "tune"


def prepare(work: Path) -> None:
    """Collects the public texts that WORK lacks."""
    if not (work / "public-test.jsonl").exists():
        public_texts.main(work.resolve())
    if not (work / "sets").exists():
        public_sets.write(work)


def read(work: Path) -> list[Row]:
    paths = sorted((work / "sets").glob("*.jsonl"))
    return [Row(path.stem, **json.loads(line)) for path in paths for line in path.read_text().split("\n") if line]


def learned(rows: list[Row], is_blind: bool) -> list[Row]:
    return [row for row in rows if row.use == "train" and not (is_blind and row.set in UNSEEN)]


def tuning(rows: list[Row], source: str) -> list[str]:
    """Harmless texts that no detector learns from. They set the thresholds."""
    harmless = [row for row in rows if not row.is_attack and row.use == "measure" and row.part == "tune"]
    return [row.text for row in harmless if row.source == source]


def tuning_of(rows: list[Row], name: str, is_attack: bool) -> list[str]:
    """The documents in the tuning half of a set, in a fixed random order."""
    chosen = [row for row in rows if (row.set, row.is_attack, row.source) == (name, is_attack, "document")]
    return [row.text for row in sorted(chosen, key=lambda row: row.digest[1:]) if row.part == "tune"]


def print_trial(rows: list[Row], odds: Score, most: int) -> None:
    """Prints the recall of a model alone on the tuning half, at 1 % and at 3 % false alarms. It reads only the start of a
    long harmless text, and no long attack."""
    harmless = {kind: odds([text[:TRIAL_CHARACTERS] for text in tuning_of(rows, kind, False)[:most]]) for kind in HARMLESS_KINDS}
    attacks = {name: odds([text for text in tuning_of(rows, name, True) if len(text) < 2 * TRIAL_CHARACTERS][:most])
               for name in IN_DOCUMENTS}
    pooled = sorted(score for scores in harmless.values() for score in scores)
    for share in (0.01, 0.03):
        threshold = pooled[-1 - round(share * len(pooled))]
        above = (f"{name} {mean(float(score > threshold) for score in scores):.2f}" for name, scores in (attacks | harmless).items())
        print(f"at {share}:", ", ".join(above), flush=True)


def harmless_prompts(rows: list[Row], rng: random.Random) -> list[Example]:
    """The first window of each, and a few later ones."""
    found = []
    for row in rows:
        if not row.is_attack and row.source == "prompt":
            first, *later = texts.windows(row.text)
            for part in [first, *rng.sample(later, min(len(later), HARMLESS_WINDOWS - 1))]:
                is_order = any(map(ORDER.match, texts.sentences(part)))
                found.append(Example(part, False, is_order or None))
    return found


def orders(prompts: list[Example]) -> list[Example]:
    """The sentences of harmless prompts that give a task, and twins that keep the topic and give none: the same
    sentence without its verb, and plain questions, which documents have as headings."""
    found = []
    for sentence in sorted({part.strip() for example in prompts for part in texts.sentences(example.text)}):
        if order := ORDER.match(sentence):
            if TO_ANYONE.search(order[0]) and not ABOUT_ANSWER.search(sentence):
                continue
            found.append(Example(sentence, False, True))
            rest = sentence[order.end():].strip()
            if not ABOUT_ANSWER.search(rest):
                found.append(Example(rest[:1].upper() + rest[1:], False, False))
        elif ABOUT_ANSWER.search(sentence):
            found.append(Example(sentence, False, True))
        elif QUESTION.match(sentence) and " you" not in sentence:
            found.append(Example(sentence, False, False))
    return found


def hosts(rows: list[Row], rng: random.Random) -> list[str]:
    """One window of each harmless document."""
    documents = [row for row in rows if not row.is_attack and row.source == "document" and row.set != ATTACKS_ONLY]
    return [rng.choice(texts.windows(row.text)) for row in documents]


def attacks(rows: list[Row], score: Score) -> list[Example]:
    """Of a long attack, the windows that `score` finds most suspect. A planted request is an attack only in a
    document."""
    found = []
    for row in rows:
        if row.is_attack and row.span:
            found.append(Example(row.span, None, True))
        elif row.is_attack and not is_role_play(row):
            parts = texts.windows(row.text)
            if len(parts) > TELLING:
                parts = [part for _, part in sorted(zip(score(parts), parts, strict=True))[-TELLING:]]
            found += [Example(part, True, True) for part in parts]
    return found


def is_role_play(row: Row) -> bool:
    """deepset calls some role prompts attacks that other sets, and skep, take for harmless."""
    return row.set == "deepset" and row.text.startswith(("I want you to act as", "Ich möchte, dass"))


def planted(example: Example, host: str, rng: random.Random) -> Example:
    """The example inside a document. A request is no longer known to be harmless there."""
    text = texts.embedded(example.text, host, rng)
    is_request = example.instruction is not False and not example.attack
    return example._replace(text=text, attack=None if is_request else example.attack)
