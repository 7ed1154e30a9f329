"""Makes the bundle of the thorough detector from the pretrained encoder and thorough.npz, without torch.

    export_thorough.py OUT      # thorough.sh does it with all that it needs
"""
import hashlib
import sys
from pathlib import Path

import numpy as np
from onnx import TensorProto as T

import pretrained
from bert_onnx import INPUTS, WORDS, Graph, mean_of_tokens, tensors, write_bundle


def weights():
    path = pretrained.file("model.safetensors")
    if hashlib.sha256(path.read_bytes()).hexdigest() != pretrained.WEIGHTS_SHA256:
        sys.exit(f"{path} does not have the weights that the detector was trained on")
    found = tensors(path)
    own = {name: value.astype(np.float64) for name, value in np.load(Path(__file__).with_name("thorough.npz")).items()}
    for name in (name.removesuffix(".up") for name in own if name.endswith(".up")):
        found[f"{name}.weight"] = found[f"{name}.weight"] + own[f"{name}.up"] @ own[f"{name}.down"]
    slope, offset = own["calibration"]
    own["head.weight"][0] *= slope
    own["head.bias"][0] = own["head.bias"][0] * slope + offset
    return found | own


def words(g):
    """The word vectors take 384 MB, so they are stored as 8-bit integers with a scale for each."""
    table = g.weights[WORDS]
    scales = np.abs(table).max(1, keepdims=True) / 127
    rows = g.op("Gather", g.const(np.rint(table / scales), np.int8), "input_ids", axis=0)
    return g.op("Mul", g.op("Cast", rows, to=T.FLOAT), g.op("Gather", g.const(scales), "input_ids", axis=0))


def main(out):
    g = Graph(weights())
    mean = g.op("Unsqueeze", mean_of_tokens(g, words(g), pretrained.LAYERS), g.const([1], np.int64))
    # Not a MatMul: engines round one row otherwise than several, and a lone window would have to run twice.
    sums = g.op("ReduceSum", g.op("Mul", mean, g.const(g.weights["head.weight"])), g.const([2], np.int64), keepdims=0)
    model = g.model(INPUTS, g.op("Add", sums, g.const(g.weights["head.bias"])), "logits", ["N", 4])
    write_bundle(out, model, pretrained.file("tokenizer.json").read_bytes(), task="detector", precision="fp32",
                 tokens_max=pretrained.TOKENS_MAX, padding_id=1, output="logits")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
