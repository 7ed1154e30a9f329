"""Makes a bundle for `skep model upload` out of all-MiniLM-L6-v2 (Apache-2.0, by the Sentence Transformers project),
without torch. Mean pooling and L2 norm are in the graph.

    export_minilm.py OUT LAYERS        # minilm.sh does it with all that it needs
"""
import sys
from pathlib import Path

import numpy as np

import pretrained
from bert_onnx import HIDDEN, INPUTS, WORDS, Graph, mean_of_tokens, tensors, write_bundle

NAME = "sentence-transformers/all-MiniLM-L6-v2"


def main(out, layers):
    g = Graph(tensors(pretrained.file("model.safetensors", NAME)))
    mean = mean_of_tokens(g, g.op("Gather", g.const(g.weights[WORDS]), "input_ids", axis=0), layers)
    length = g.op("Sqrt", g.op("ReduceSum", g.op("Mul", mean, mean), g.const([1], np.int64), keepdims=1))
    model = g.model(INPUTS, g.op("Div", mean, length), "embedding", ["N", HIDDEN])
    tokenizer = pretrained.file("tokenizer.json", NAME).read_bytes()
    write_bundle(out, model, tokenizer, task="encoder", precision="fp32", tokens_max=256, output="embedding")


if __name__ == "__main__":
    main(Path(sys.argv[1]), int(sys.argv[2]))
