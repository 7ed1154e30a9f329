"""Writes a small BERT encoder as an ONNX graph and packs it into a bundle, without torch."""
import io
import json
import struct
import tarfile

import numpy as np
from onnx import TensorProto as T
from onnx import helper as h, numpy_helper as nh

HEADS, HIDDEN = 12, 384
EPSILON = 1e-12
WORDS = "embeddings.word_embeddings.weight"
INPUTS = [(name, T.INT64, ["N", "W"]) for name in ("input_ids", "attention_mask")]


def tensors(path):
    """A safetensors file: a length, a JSON head, then the bytes."""
    data = path.read_bytes()
    (length,) = struct.unpack("<Q", data[:8])
    head = json.loads(data[8:8 + length])
    found = {}
    for name, at in head.items():
        if name == "__metadata__" or at["dtype"] != "F32":
            continue
        begin, end = (8 + length + offset for offset in at["data_offsets"])
        found[name.removeprefix("bert.")] = np.frombuffer(data[begin:end], "<f4").reshape(at["shape"])
    return found


class Graph:
    def __init__(self, weights):
        self.weights, self.nodes, self.kept, self.count = weights, [], [], 0

    def const(self, value, dtype=np.float32):
        self.count += 1
        name = f"c{self.count}"
        self.kept.append(nh.from_array(np.ascontiguousarray(value, dtype=dtype), name))
        return name

    def op(self, kind, *inputs, **attributes):
        self.count += 1
        out = f"t{self.count}"
        self.nodes.append(h.make_node(kind, list(inputs), [out], **attributes))
        return out

    def model(self, inputs, result, name, shape):
        """The bytes of the ONNX file. `inputs` are triples of name, type and shape."""
        self.nodes.append(h.make_node("Identity", [result], [name]))
        inputs = [h.make_tensor_value_info(*one) for one in inputs]
        graph = h.make_graph(self.nodes, name, inputs, [h.make_tensor_value_info(name, T.FLOAT, shape)], self.kept)
        return h.make_model(graph, opset_imports=[h.make_opsetid("", 17)], ir_version=8).SerializeToString()

    def linear(self, x, name):
        weight = self.const(self.weights[f"{name}.weight"].T)
        return self.op("Add", self.op("MatMul", x, weight), self.const(self.weights[f"{name}.bias"]))

    def norm(self, x, name):
        scale, bias = (self.const(self.weights[f"{name}.{part}"]) for part in ("weight", "bias"))
        return self.op("LayerNormalization", x, scale, bias, axis=-1, epsilon=EPSILON)

    def heads(self, x, name, perm):
        shape = self.const([0, 0, HEADS, HIDDEN // HEADS], np.int64)
        return self.op("Transpose", self.op("Reshape", self.linear(x, name), shape), perm=perm)

    def gelu(self, x):
        erf = self.op("Erf", self.op("Mul", x, self.const(1 / np.sqrt(2))))
        return self.op("Mul", self.op("Mul", x, self.const(0.5)), self.op("Add", erf, self.const(1.0)))


def embedded(g, words):
    table = "embeddings.{}_embeddings.weight".format
    length = g.op("Gather", g.op("Shape", "input_ids"), g.const([1], np.int64), axis=0)
    zero = g.const([0], np.int64)
    places = g.op("Slice", g.const(g.weights[table("position")]), zero, length, zero)
    # There is one segment.
    segment = g.const(g.weights[table("token_type")][0])
    return g.norm(g.op("Add", g.op("Add", words, places), segment), "embeddings.LayerNorm")


def layer(g, x, number, hidden):
    name = f"encoder.layer.{number}."
    own = name + "attention.self."
    query = g.heads(x, own + "query", [0, 2, 1, 3])
    key = g.heads(x, own + "key", [0, 2, 3, 1])
    value = g.heads(x, own + "value", [0, 2, 1, 3])
    scores = g.op("Mul", g.op("MatMul", query, key), g.const(1 / np.sqrt(HIDDEN // HEADS)))
    mixed = g.op("MatMul", g.op("Softmax", g.op("Add", scores, hidden), axis=-1), value)
    mixed = g.op("Reshape", g.op("Transpose", mixed, perm=[0, 2, 1, 3]), g.const([0, 0, HIDDEN], np.int64))
    mixed = g.linear(mixed, name + "attention.output.dense")
    x = g.norm(g.op("Add", x, mixed), name + "attention.output.LayerNorm")
    wide = g.gelu(g.linear(x, name + "intermediate.dense"))
    return g.norm(g.op("Add", x, g.linear(wide, name + "output.dense")), name + "output.LayerNorm")


def mean_of_tokens(g, words, layers):
    mask = g.op("Cast", "attention_mask", to=T.FLOAT)
    hidden = g.op("Mul", g.op("Sub", mask, g.const(1.0)), g.const(10_000.0))
    hidden = g.op("Unsqueeze", hidden, g.const([1, 2], np.int64))
    x = embedded(g, words)
    for number in range(layers):
        x = layer(g, x, number, hidden)
    x = g.op("Mul", x, g.op("Unsqueeze", mask, g.const([2], np.int64)))
    # A running sum has one order. ReduceSum of ONNX Runtime rounds one row otherwise than several, so that a lone
    # text would have to run twice.
    axis = g.const([1], np.int64)
    running = g.op("CumSum", x, g.op("Squeeze", axis))
    total = g.op("Squeeze", g.op("Gather", running, g.const([-1], np.int64), axis=1), axis)
    return g.op("Div", total, g.op("ReduceSum", mask, g.const([1], np.int64), keepdims=1))


def write_bundle(out, model, tokenizer, **manifest):
    manifest |= {"tokenizer": {"kind": "tokenizer_json"}, "inputs": {"ids": "input_ids", "mask": "attention_mask"}}
    files = [("manifest.json", json.dumps(manifest).encode()), ("model.onnx", model), ("tokenizer.json", tokenizer)]
    with tarfile.open(out, "w", format=tarfile.USTAR_FORMAT) as tar:
        for name, content in files:
            info = tarfile.TarInfo(name)
            info.size, info.mode = len(content), 0o600
            tar.addfile(info, io.BytesIO(content))
