"""The features of the fast detector. actors/inference/src/features.rs explains them and computes the same ids;
golden.json holds the two together."""
import json
import re
import unicodedata
from collections import Counter
from functools import cache

import numpy as np

import pretrained

PIECES = 120_000
BITS, GRAM_MAX, REACH, NEAREST = 22, 5, 5, 3
PARTS, BEGINNING, ENDING = 3, 4, 2
GRAM, CONCEPT, PAIR, PLACE, ORDER, PIECE, WORD, BEGINNINGS, ENDINGS, SHAPE = (np.uint32(kind << 24) for kind in range(1, 11))
TOKEN = re.compile("[0-9a-z\x80-\u2e7f]+|[^ ]")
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


def runs(kind, values):
    found = [mix(kind, values)]
    for length in range(1, GRAM_MAX):
        found.append(mix(found[-1][:-1], values[length:]))
    return found


def neighbours(kind, values):
    return mix(mix(kind, values[:-1]), values[1:])


def of_pieces(numbers, concepts):
    near = concepts[numbers].astype(np.uint32)
    nearest, parts = near[:, ::NEAREST], np.arange(len(near), dtype=np.uint32) * PARTS // max(len(near), 1)
    found = [mix(CONCEPT, near), mix(mix(PLACE, nearest), parts[:, None]), neighbours(ORDER, nearest), neighbours(PIECE, numbers)]
    for distance in range(1, REACH + 1):
        a, b = nearest[distance:], nearest[:-distance]
        found.append(mix(mix(PAIR, np.minimum(a, b)), np.maximum(a, b)))
    return found


def digest(characters):
    state = 0
    for character in characters:
        state = (state ^ ord(character)) * 0x9E3779B1 & 0xFFFF_FFFF
        state ^= state >> 15
    return state


@cache
def token(text):
    """Hashes of the whole, its beginning and its ending, and its shape."""
    first = text[0]
    shape = "0" if "0" <= first <= "9" else "a" if "a" <= first <= "z" or "\x80" <= first < "\u2e80" or first >= "\u3040" else first
    return digest(text), digest(text[:BEGINNING]), digest(text[::-1][:ENDING]), ord(shape)


def of_tokens(text):
    words, beginnings, endings, shapes = np.uint32([token(one) for one in [" ", *TOKEN.findall(text), " "]]).T
    third = np.r_[False, False, (shapes[2:] == shapes[1:-1]) & (shapes[2:] == shapes[:-2])]
    return [mix(WORD, words), neighbours(BEGINNINGS, beginnings), neighbours(ENDINGS, endings), *runs(SHAPE, shapes[~third])]


def ids(text, pieces, concepts):
    """The distinct features of a window. `concepts` has a row for each piece: NEAREST of one family, then of the next."""
    plain = f" {normal(text).strip()} "
    found = runs(GRAM, np.frombuffer(plain.encode("utf-32-le"), np.uint32))
    found += of_pieces(np.uint32(pieces.ids(text)), concepts) + of_tokens(plain)
    found = np.sort(np.maximum(np.concatenate(found, axis=None) >> (32 - BITS), 1)).astype(np.int32)
    return found[np.diff(found, prepend=0) > 0]
