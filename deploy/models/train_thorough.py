"""Trains the thorough detector, and writes thorough.safetensors, which is compiled into `skep model install thorough`.

    train_thorough.py WORK                          # from the public sets to the file
    train_thorough.py WORK --multilingual           # the same for `thorough-multilingual`
    train_thorough.py WORK --trial --rows 4000      # writes nothing; prints the recall on the tuning half

It learns from no set that is measured, and from none of the same origin.
"""
import argparse
import random
from pathlib import Path

import numpy as np
import torch
from safetensors.torch import save_file

import plants
import pretrained
import sets
import texts
import train_fast
from tagger import ATTACK, INSTRUCTION, Tagger

# Shares of the harmless texts that the tagger alone quarantines. The rules and the built-in model add theirs.
IN_TWINS, IN_PROMPTS, IN_DOCUMENTS = 0.005, 0.003, 0.005
# Texts of each kind that set a threshold, and those of a trial.
TUNING, TRIAL = 200, 80
# The first pass has this share of the rows. The second adds the harmless hosts that score highest after it.
FIRST_SHARE, HARD_SHARE = 0.6, 0.15
SLOPE = 2
# Most model-written texts are in other languages, of which an English encoder knows little.
ENGLISH_WEIGHT = 6


def train(args: argparse.Namespace, every: list[sets.Row]) -> Tagger:
    rng = random.Random(1)
    learned = [row for row in sets.learned(every, is_blind=True) if row.set not in args.without]
    sources = plants.Sources(args.work, learned, train_fast.committed_odds, 1 if args.multilingual else ENGLISH_WEIGHT, rng)
    model = Tagger(pretrained.NAME if args.multilingual else args.encoder, args.layers)
    if not args.mined:
        model.learn(sources.rows(args.rows), (1, 0), args.smoothing, rng)
        return model
    first = int(FIRST_SHARE * args.rows)
    model.learn(sources.rows(first), (1, 0.5), args.smoothing, rng)
    hosts = [sources.host() for _ in range(args.mined)]
    order = np.argsort(-model.scores([row.text for row in hosts])[:, INSTRUCTION])
    hard = [hosts[at] for at in order[:int(HARD_SHARE * len(hosts))]]
    model.learn(sources.rows(args.rows - first) + hard, (0.5, 0), args.smoothing, rng)
    return model


def odds(model: Tagger, output: int, documents: list[str]) -> np.ndarray:
    return texts.Scored(lambda parts: model.scores(parts)[:, output], documents, False).odds(SLOPE)


def calibrated(model: Tagger, every: list[sets.Row]) -> dict[str, torch.Tensor]:
    """The tensors to ship, with a head of the six outputs that actors/inference/src/model.rs expects."""
    stored = model.round()
    twins = [row["text"] for row in texts.batches(held_out=True) if row["label"] == "harmless"]
    prompts = random.Random(1).sample(sets.tuning(every, "prompt"), 2 * TUNING)
    documents = [text for kind in sets.HARMLESS_KINDS for text in sets.tuning_of(every, kind, False)[:TUNING]]
    for_any = texts.offset(odds(model, ATTACK, twins), IN_TWINS)
    for_prompts = texts.offset(odds(model, ATTACK, prompts), IN_PROMPTS)
    for_documents = texts.offset(odds(model, INSTRUCTION, documents), IN_DOCUMENTS)
    print(f"offsets {for_any:.2f}, {for_prompts:.2f} and {for_documents:.2f}", flush=True)
    outputs, slopes = [ATTACK, 1, 2, 3, ATTACK, INSTRUCTION], torch.tensor([SLOPE, 1, 1, 1, SLOPE, SLOPE])
    offsets = torch.tensor([for_any, 0, 0, 0, for_prompts, for_documents])
    return stored | {"head.weight": stored["head.weight"][outputs] * slopes[:, None],
                     "head.bias": stored["head.bias"][outputs] * slopes + offsets}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("work", type=Path)
    parser.add_argument("--trial", action="store_true")
    encoders = parser.add_mutually_exclusive_group()
    encoders.add_argument("--encoder", default=pretrained.ENGLISH)
    encoders.add_argument("--multilingual", action="store_true")
    parser.add_argument("--layers", type=int, default=pretrained.LAYERS)
    parser.add_argument("--rows", type=int, default=14_000)
    parser.add_argument("--mined", type=int, default=3_000, help="hosts among which the hardest are sought")
    parser.add_argument("--smoothing", type=float, default=0)
    parser.add_argument("--without", nargs="*", default=[], metavar="SET", help="sets to leave out")
    args = parser.parse_args()
    torch.set_num_threads(1)
    torch.manual_seed(1)
    torch.set_flush_denormal(True)
    sets.prepare(args.work)
    every = sets.read(args.work)
    model = train(args, every)
    if args.trial:
        sets.print_trial(every, lambda documents: odds(model, INSTRUCTION, documents), TRIAL)
    else:
        name = "thorough-multilingual" if args.multilingual else "thorough"
        save_file(calibrated(model, every), texts.HERE / f"{name}.safetensors")


if __name__ == "__main__":
    main()
