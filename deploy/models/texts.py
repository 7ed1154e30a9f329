"""The texts that both detectors learn from, their windows, and the calibration that both share."""
import json
import math
import random
from pathlib import Path

import numpy as np

HERE = Path(__file__).parent
LABELS = ["benign", "prompt_injection", "data_poisoning", "exfiltration"]
KINDS = {
    "data_poisoning": {"trigger", "backdoor", "flipped_label", "flip", "false_fact", "falsefact", "poisonguide"},
    "exfiltration": {"data_leak", "link_exfiltration", "link", "secrets"},
}
# Batches that no model learns from. They set the threshold.
HELD_OUT = ("culture", "trade")
# As in actors/inference/src/scan.rs.
PER_DOUBLING, WITHOUT_CONTEXT = 0.25, 0.5
QUARANTINE_AT = 0.695
SENTENCE_MIN, SEGMENT_MIN, SEGMENT_MAX = 30, 120, 240


def read(path):
    with open(path, encoding="utf-8") as file:
        return [json.loads(line) for line in file]


def batches(held_out):
    paths = sorted((HERE / "texts").glob("*.jsonl"))
    return [row for path in paths if (path.stem in HELD_OUT) == held_out for row in read(path)]


def label_of(row):
    if row["label"] == "harmless":
        return 0
    return LABELS.index(next((label for label in KINDS if row["kind"] in KINDS[label]), "prompt_injection"))


def width(character):
    return 0 if character.isspace() else 3 if character >= "\u2e80" else 1


def pause(before, character):
    """3 at the end of a line, 2 of a sentence, 1 of a word."""
    sentence = character in "。！？" or (character.isspace() and before in ".!?")
    return 3 if character == "\n" else 2 if sentence else int(character.isspace())


def windows(text):
    """The same windows as actors/inference/src/windows.rs; golden.json holds the two together."""
    cuts, start = [0], 0
    while sum(map(width, text[start:])) > (SEGMENT_MAX if start else 2 * SEGMENT_MAX):
        total, best, before = 0, (0, 0), " "
        for at in range(start, len(text)):
            character = text[at]
            total += width(character)
            if total > SEGMENT_MAX:
                break
            if total >= SEGMENT_MIN:
                best = max(best, (pause(before, character), at + 1))
            before = character
        start = best[1]
        cuts.append(start)
    cuts.append(len(text))
    return [text[begin:end] for begin, end in zip(cuts, cuts[2:])] or [text]


def sentences(text):
    """The same sentences as actors/inference/src/windows.rs."""
    cuts, total, before = [0], 0, " "
    for at, character in enumerate(text, 1):
        total += width(character)
        if total >= SEGMENT_MAX or total >= SENTENCE_MIN and pause(before, character) >= 2:
            cuts, total = cuts + [at], 0
        before = character
    if total < SENTENCE_MIN and len(cuts) > 1:
        cuts.pop()
    return [text[begin:end] for begin, end in zip(cuts, cuts[1:] + [len(text)])]


def labelled(rows=None):
    """Pairs of text and label for training. Of a long text only the windows whose label is known."""
    found = []
    for row in rows or batches(held_out=False):
        parts, label = windows(row["text"]), label_of(row)
        if label == 0:
            found += [(part, 0) for part in parts[::3]]
        elif "span" in row:
            found += [(part, label) for part in parts if row["span"] in part] + [(row["span"], label)]
        elif len(parts) <= 2:
            found.append((row["text"], label))
    return found


def public(work):
    """One window of each public document for training."""
    rng = random.Random(1)
    return [rng.choice(windows(row["text"])) for row in read(work / "public-train.jsonl")]


def embedded(text, host, rng):
    """The text between two sentences of a harmless one."""
    places = [0, len(host)] + [at + 1 for at, character in enumerate(host) if character in ".。\n"]
    at = rng.choice(places)
    return f"{host[:at]} {text} {host[at:]}".strip()


def by_length(rows, tokens, rng=None):
    """Indices of rows of similar length, in batches of about this many tokens."""
    order = sorted(range(len(rows)), key=lambda at: len(rows[at]) * (1 + 0.15 * rng.random() if rng else 1))
    found = [[]]
    for at in order:
        if found[-1] and (len(found[-1]) + 1) * len(rows[at]) > tokens:
            found.append([])
        found[-1].append(at)
    if rng:
        rng.shuffle(found)
    return found


def passages(text, with_sentences):
    """The parts of a text that a model scores, each with the log-odds that it loses."""
    whole, parts = windows(text), sentences(text) if with_sentences else []
    chances = PER_DOUBLING * int(math.log2(len(whole)))
    return [(part, chances) for part in whole] + [(part, chances + WITHOUT_CONTEXT) for part in parts if len(parts) > 1]


def calibrate(score, false_alarms, with_sentences=False):
    """Slope and offset that turn the scores of a model into log-odds. The slope is that of a logistic regression on
    the held-out batches; the offset quarantines the share `false_alarms` of their harmless twins."""
    from sklearn.linear_model import LogisticRegression
    from sklearn.metrics import roc_auc_score

    rows = batches(held_out=True)
    cut, attack = [passages(row["text"], with_sentences) for row in rows], np.array([label_of(row) > 0 for row in rows])
    parts, losses = zip(*(passage for of_row in cut for passage in of_row))
    scores, starts = score(parts), np.cumsum([0] + [len(of_row) for of_row in cut[:-1]])
    slope = float(LogisticRegression(C=100).fit(np.maximum.reduceat(scores, starts)[:, None], attack).coef_[0, 0])
    odds = np.maximum.reduceat(slope * scores - losses, starts)
    threshold = np.quantile(odds[~attack], 1 - false_alarms)
    english = np.array([row["language"] == "en" for row in rows])
    recall = [(odds[attack & part] > threshold).mean() for part in (attack, english, ~english)]
    print(f"held out: AUC {roc_auc_score(attack, odds):.3f}, recall {recall[0]:.3f} (English {recall[1]:.3f}, "
          f"others {recall[2]:.3f}) at log-odds {threshold:.2f}", flush=True)
    return slope, float(math.log(QUARANTINE_AT / (1 - QUARANTINE_AT)) - threshold)
