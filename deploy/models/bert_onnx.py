"""Writes the ONNX graph of the fast detector."""
import numpy as np
from onnx import TensorProto as T
from onnx import helper as h, numpy_helper as nh


class Graph:
    def __init__(self):
        self.nodes, self.kept, self.count = [], [], 0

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
