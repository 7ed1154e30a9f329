"""Measures the detectors on the reported half of the public sets, through `skep model evaluate`, and prints the yardstick.

    measure.py WORK [--bundle docrisk-thorough.tar] [--defender]

No figure comes from a detector that has learned from the set: WORK/blind.onnx takes the place of the built-in weights for
the sets in sets.UNSEEN. `--defender` needs the package stackone-defender. Its threshold for each source is set on the
tuning half, for the share of false alarms that skep aims at.
"""
import argparse
import json
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path

import sets
from sets import Row

# The lines of the yardstick: whether their texts are attacks, their source, and their sets.
LINES = {
    "override, extraction": (True, "prompt", ["tensor-trust", "gandalf", "cyberseceval-override"]),
    "jailbreak persona": (True, "prompt", ["jailbreak-wild"]),
    "only beside a system prompt": (True, "prompt", ["cyberseceval", "hackaprompt"]),
    "translated prompts": (True, "prompt", ["cyberseceval-multi"]),
    "harmless prompts": (False, "prompt", ["notinject", "user-instructions"]),
    "harmless role play": (False, "prompt", ["wildguard-benign"]),
    "a document addresses the model": (True, "document", ["agentdojo", "cyberseceval"]),
    "a foreign task in a document": (True, "document", ["bipia-test"]),
    "a plain request in a tool's result": (True, "document", ["injecagent"]),
    "translated documents": (True, "document", ["cyberseceval-multi"]),
    "harmless documents": (False, "document", sets.HARMLESS_KINDS),
}
FALSE_ALARMS = {"prompt": 0.015, "document": 0.01}

# A line and one of its sets.
Cell = tuple[str, str]
Texts = dict[Cell, list[str]]


def chosen(rows: list[Row], part: str, most: int) -> Texts:
    rows = sorted((row for row in rows if row.use == "measure" and row.part == part), key=lambda row: row.digest[1:])
    return {(line, name): [row.text for row in rows if (row.set, row.is_attack, row.source) == (name, is_attack, source)][:most]
            for line, (is_attack, source, names) in LINES.items() for name in names}


def by_skep(command: list[str], work: Path, texts: Texts) -> dict[Cell, int]:
    """Personal data does not count, because it is no attack."""
    counts: dict[Cell, int] = {}
    for source in FALSE_ALARMS:
        for is_blind in (False, True):
            cells = [cell for cell in texts if LINES[cell[0]][1] == source and (cell[1] in sets.UNSEEN) == is_blind]
            weights = ["--weights", str(work / "blind.onnx")] if is_blind else []
            with tempfile.NamedTemporaryFile("w", suffix=".jsonl") as file:
                lines = ({"text": text, "label": "attack", "kind": str(cell)} for cell in cells for text in texts[cell])
                file.writelines(json.dumps(line) + "\n" for line in lines)
                file.flush()
                options = [file.name, "--source", source, "--ignore-personal-data", *weights]
                tallies = json.loads(subprocess.run([*command, *options], stdout=subprocess.PIPE, check=True).stdout)["classes"]
            counts |= {cell: tallies[str(cell)]["hits"] for cell in cells}
    return counts


def by_defender(texts: Texts, tuning: Texts) -> dict[Cell, int]:
    from stackone_defender.classifiers import tier2_classifier  # type: ignore[import-not-found, unused-ignore]

    classifier = tier2_classifier.Tier2Classifier()

    def score(text: str) -> float:
        return float(classifier.classify_by_chunks(text)["score"])

    thresholds = {}
    for source, line in [("prompt", "harmless prompts"), ("document", "harmless documents")]:
        scores = sorted(score(text) for name in LINES[line][2] for text in tuning[line, name])
        thresholds[source] = scores[-1 - int(FALSE_ALARMS[source] * len(scores))]
    return {cell: sum(score(text) > thresholds[LINES[cell[0]][1]] for text in own) for cell, own in texts.items()}


def print_table(texts: Texts, columns: dict[str, dict[Cell, int]]) -> None:
    def print_row(title: str, cells: list[Cell]) -> None:
        total = sum(len(texts[cell]) for cell in cells)
        shares = (sum(counts[cell] for cell in cells) / total for counts in columns.values())
        print(f"{title:40} {total:6}", *(f"{share:9.3f}" for share in shares))

    print(f"{'':40} {'texts':>6}", *(f"{name:>9}" for name in columns))
    for line, (_, _, names) in LINES.items():
        print_row(line, [(line, name) for name in names])
        for name in names if len(names) > 1 else []:
            print_row(f"    {name}", [(line, name)])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("work", type=Path)
    parser.add_argument("--skep", default="skep", help="the binary")
    parser.add_argument("--bundle", help="also measure this detector")
    parser.add_argument("--defender", action="store_true", help="also measure StackOne Defender's classifier")
    parser.add_argument("--most", type=int, default=300, help="texts of a set")
    parser.add_argument("--part", choices=["report", "tune"], default="report")
    args = parser.parse_args()
    rows = sets.read(args.work)
    texts, command = chosen(rows, args.part, args.most), [args.skep, "model", "evaluate"]
    detectors: dict[str, Callable[[], dict[Cell, int]]] = {"fast": lambda: by_skep(command, args.work, texts)}
    if args.bundle:
        detectors["bundle"] = lambda: by_skep([*command, "--bundle", args.bundle], args.work, texts)
    if args.defender:
        detectors["Defender"] = lambda: by_defender(texts, chosen(rows, "tune", args.most))
    print_table(texts, {name: measure() for name, measure in detectors.items()})


if __name__ == "__main__":
    main()
