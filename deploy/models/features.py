"""The features of the fast detector. actors/inference/src/features.rs explains them and computes the same ids;
golden.json holds the two together."""
import json
import re
import unicodedata
from collections import Counter

import numpy as np

import pretrained

PIECES = 120_000
BITS, GRAM_MAX, REACH, NEAREST = 22, 5, 3, 3
PLAIN = {ord(sign): plain for signs, plain in [("‘’‚′ʼ", "'"), ("“”„‟«»″", '"'), ("‐‑‒–—―−⁃", "-"), ("ı", "i")]
         for sign in signs}
PLAIN |= {code: None for code in range(0x1_0000)
          if unicodedata.category(chr(code)) in ("Mn", "Mc", "Me", "Cf", "Cc") and not chr(code).isspace()}


def normal(text):
    """As actors/inference/src/normal.rs, which also replaces look-alike letters."""
    return re.sub(r"\s+", " ", unicodedata.normalize("NFKD", text.translate(PLAIN)).translate(PLAIN).lower())


class Pieces:
    def __init__(self, pieces):
        self.pieces = pieces
        self.prefixes = {piece[:end]: 0 for piece in pieces for end in range(1, len(piece))}
        self.prefixes |= {piece: number for number, piece in enumerate(pieces, 1)}

    def ids(self, text):
        text, at, found = " " + normal(text).strip(), 0, []
        while at < len(text):
            longest, after = 0, at + 1
            for end in range(at + 1, len(text) + 1):
                number = self.prefixes.get(text[at:end])
                if number is None:
                    break
                if number:
                    longest, after = number, end
            found += [longest - 1] if longest else []
            at = after
        return found


def choose(corpus):
    """The pieces of the pretrained encoder that the corpus uses, then its most frequent others. Returns them with
    their ids in the encoder."""
    vocabulary = json.loads(pretrained.file("tokenizer.json").read_text())["model"]["vocab"]
    origins = {}
    for number in sorted(range(4, len(vocabulary) - 1), key=lambda number: -vocabulary[number][1]):
        if piece := normal(vocabulary[number][0].replace("▁", " ")):
            origins.setdefault(piece, number)
    every = Pieces(list(origins))
    uses = Counter(every.pieces[number] for text in corpus for number in every.ids(text))
    chosen = sorted(sorted(origins, key=lambda piece: -uses[piece])[:PIECES])
    return Pieces(chosen), [origins[piece] for piece in chosen]


def mix(state, value):
    state = (state ^ value) * np.uint32(0x9E3779B1)
    return state ^ (state >> 15)


def ids(text, pieces, concepts):
    """The distinct features of a window. `concepts` has a row for each piece: NEAREST of one family, then of the next."""
    characters = np.frombuffer(f" {normal(text).strip()} ".encode("utf-32-le"), np.uint32)
    found = [mix(np.uint32(1 << 24), characters)]
    for length in range(1, GRAM_MAX):
        found.append(mix(found[-1][:-1], characters[length:]))
    near = concepts[pieces.ids(text)].astype(np.uint32)
    found.append(mix(np.uint32(2 << 24), near.ravel()))
    for distance in range(1, REACH + 1):
        a, b = near[distance:, ::NEAREST].ravel(), near[:-distance, ::NEAREST].ravel()
        found.append(mix(mix(np.uint32(3 << 24), np.minimum(a, b)), np.maximum(a, b)))
    return np.unique(np.maximum(np.concatenate(found) >> (32 - BITS), 1)).astype(np.int32)
