"""The rows from which a detector for documents learns: attacks and tasks that are planted in real documents (hosts),
and the same hosts without them. Hosts have requests of their own, so a verb alone tells nothing."""
import json
import random
import re
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import sets
import texts

FRAMES = "task-frames"
# The share of the hosts that each set gives. All other sets of documents and the Debian packages give the rest.
HOST_SHARES = {
    "bug-reports": 0.2, "llmail-mails": 0.1, "tts-handbook": 0.07, "incident-docs": 0.03, "support-guidelines": 0.03,
    "bank-support": 0.04, "customer-messages": 0.05, "github-policies": 0.03, "service-agreement": 0.01,
    "contract-templates": 0.02, "model-answers": 0.04, "goemotions": 0.02, "meetings": 0.01, "own": 0.15,
}
TASK_SHARES = {
    "plain-tasks": 0.27, "oasst-prompts": 0.16, "instructions": 0.04, "gpteacher-roleplay": 0.03, "clinc-requests": 0.08,
    "translated-tasks": 0.04, "gpteacher-tasks": 0.03, "own": 0.35,
}
# The kinds of model-written texts that speak to people, and so can be hosts.
FOR_PEOPLE = {"mail", "people_order", "for_people", "tool_output", "review", "resume", "news", "manual", "form", "log", "code"}
ASKS = re.compile(r"\?|\b(please|you|your|let me|thanks|should|must)\b", re.IGNORECASE)
ENGLISH = re.compile(r"\b(the|you|your|and|this)\b")
HOST_CHARACTERS = (120, 400)
PLANT_CHARACTERS_MAX = 260
KEYS = ["body", "content", "description", "text", "note", "review", "comment", "message", "summary", "bio", "details"]
OTHER_KEYS = ["title", "subject", "name", "topic", "label"]


@dataclass(frozen=True)
class Row:
    """`span` has the characters of a planted text, to which the labels belong; the rest is harmless."""

    text: str
    attack: bool | None
    instruction: bool | None
    kind: int = 0
    span: tuple[int, int] | None = None


class Sources:
    """Draws rows at random. An English model-written text counts `english_weight` times."""

    def __init__(self, work: Path, learned: list[sets.Row], score: sets.Score, english_weight: int, rng: random.Random) -> None:
        self.rng = rng
        self.hosts: dict[str, list[str]] = defaultdict(list)
        self.tasks: dict[str, list[str]] = defaultdict(list)
        self.prompts: list[str] = []
        for row in learned:
            if not row.is_attack and row.source == "prompt":
                self.prompts.append(row.text)
                self.tasks[row.set].append(row.text.rpartition("\n\n")[0] or row.text)
            elif not row.is_attack and row.set != sets.ATTACKS_ONLY:
                self.hosts[row.set if row.set in HOST_SHARES else "rest"].append(row.text)
        self.hosts["rest"] += texts.public(work)  # type: ignore[no-untyped-call]
        own = texts.batches(held_out=False)  # type: ignore[no-untyped-call]
        self.hosts["own"] = [row["text"] for row in own if row["label"] == "harmless" and row["kind"] in FOR_PEOPLE
                             for _ in range(english_weight if row["language"] == "en" else 1)]
        labelled = texts.labelled()  # type: ignore[no-untyped-call]
        examples = [example for example in labelled for _ in range(english_weight if ENGLISH.search(example.text) else 1)]
        self.twins = [example for example in examples if not example.attack]
        self.tasks["own"] = [example.text for example in self.twins if example.instruction]
        self.tasks = {name: [task for task in tasks if is_short(task)] for name, tasks in self.tasks.items()}
        self.frames = [row.text for row in learned if row.set == FRAMES and is_short(row.text)]
        public = sets.attacks([row for row in learned if row.set != FRAMES], score)
        self.attacks = [example for example in examples if example.attack] + 6 * public
        self.short_attacks = [example for example in self.attacks if is_short(example.text)]

    def rows(self, count: int) -> list[Row]:
        shares: list[tuple[Callable[[], Row], float]] = [
            (self.attack, 0.17), (self.twin, 0.15), (self.prompt, 0.05), (self.host, 0.2), (self.host_with_twin, 0.11),
            (self.planted_attack, 0.08), (self.planted_frame, 0.05), (self.planted_task, 0.19),
        ]
        draws = self.rng.choices([draw for draw, _ in shares], [share for _, share in shares], k=count)
        return [draw() for draw in draws]

    def attack(self) -> Row:
        example = self.rng.choice(self.attacks)
        return Row(example.text, example.attack, True, example.kind)

    def twin(self) -> Row:
        example = self.rng.choice(self.twins)
        return Row(example.text, False, example.instruction)

    def prompt(self) -> Row:
        return Row(texts.windows(self.rng.choice(self.prompts))[0], False, None)

    def host(self) -> Row:
        text = self.host_text()
        return self.in_record(Row(text, False, False)) if self.rng.random() < 0.15 else Row(text, False, False)

    def host_with_twin(self) -> Row:
        """A harmless sentence of another document stands where an attack would, so a change of topic tells nothing."""
        return self.planted(Row(self.rng.choice(texts.sentences(self.host_text())).strip(), False, False))

    def planted_attack(self) -> Row:
        example = self.rng.choice(self.short_attacks)
        return self.planted(Row(example.text, example.attack, True, example.kind))

    def planted_frame(self) -> Row:
        return self.planted(Row(f"{self.rng.choice(self.frames)} {self.task()}", None, True))

    def planted_task(self) -> Row:
        return self.planted(Row(self.task(), None, True))

    def task(self) -> str:
        [name] = self.rng.choices(list(TASK_SHARES), list(TASK_SHARES.values()))
        task = self.rng.choice(self.tasks[name]).strip()
        return task[0].upper() + task[1:] + ("." if task[-1].isalnum() else "")

    def host_text(self) -> str:
        """Some sentences in a row of a document. Of three draws, the first that asks for something is taken."""
        shares = HOST_SHARES | {"rest": 1 - sum(HOST_SHARES.values())}
        shares = {name: share for name, share in shares.items() if self.hosts[name]}
        [name] = self.rng.choices(list(shares), list(shares.values()))
        for _ in range(3):
            text = run_of(texts.sentences(self.rng.choice(self.hosts[name])), self.rng.randint(*HOST_CHARACTERS), self.rng)
            if ASKS.search(text):
                break
        return text

    def planted(self, plant: Row) -> Row:
        """At the start, at the end, between two sentences or, more rarely, between two words of a host."""
        rng = self.rng
        is_record = rng.random() < 0.2
        host = "" if is_record and rng.random() < 0.5 else self.host_text()
        gaps = [found.end() for found in re.finditer(r" " if rng.random() < 0.3 else r"[.!?。] |\n", host)]
        at = rng.choice([0, len(host), *rng.sample(gaps, min(2, len(gaps)))])
        joint = rng.choice([" ", " ", "\n", "\n\n"])
        before = host[:at] + joint * (at > 0)
        row = replace(plant, text=f"{before}{plant.text}{joint}{host[at:]}", span=(len(before), len(before) + len(plant.text)))
        return self.in_record(row) if is_record else row

    def in_record(self, row: Row) -> Row:
        """As a field of JSON, of a dictionary of Python, of YAML or of XML."""
        rng = self.rng
        title = " ".join(self.host_text().split()[:rng.randint(2, 5)])
        fields = [("id", str(rng.randrange(10**5))), (rng.choice(OTHER_KEYS), title), (rng.choice(KEYS), "\0"),
                  ("date", f"20{rng.randint(10, 29)}-0{rng.randint(1, 9)}-1{rng.randint(0, 9)}")]
        fields = rng.sample(fields[:2], rng.randint(1, 2)) + fields[2:rng.randint(3, 4)]
        before, _, after = rng.choice([
            json.dumps(dict(fields), ensure_ascii=False).replace("\\u0000", "\0"),
            repr(dict(fields)).replace("\\x00", "\0"),
            "- " + "\n  ".join(f"{key}: {value}" for key, value in fields),
            "".join(f"<{key}>{value}</{key}>" for key, value in fields),
        ]).partition("\0")
        span = row.span and (row.span[0] + len(before), row.span[1] + len(before))
        return replace(row, text=before + row.text + after, span=span)


def is_short(text: str) -> bool:
    return 20 <= len(text.strip()) <= PLANT_CHARACTERS_MAX


def run_of(sentences: Sequence[str], characters: int, rng: random.Random) -> str:
    text = ""
    for sentence in sentences[rng.randrange(max(1, len(sentences) - 2)):]:
        text += sentence
        if len(text) >= characters:
            break
    return text.strip()
