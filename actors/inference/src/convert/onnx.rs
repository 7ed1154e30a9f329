//! Writes ONNX graphs. The messages have only those fields of `onnx.proto` that are needed, under their numbers.

use prost::Message;

const IR_VERSION: i64 = 8;
const OPSET: i64 = 17;

/// The type of the elements of a tensor, with its number in ONNX.
#[derive(Clone, Copy, Debug)]
pub(super) enum Element {
    Float = 1,
    Int8 = 3,
    Int64 = 7,
}

/// An attribute of an operator.
#[derive(Clone, Copy, Debug)]
pub(super) enum Setting<'a> {
    Float(f32),
    Int(i64),
    Ints(&'a [i64]),
}

/// The name of a value in a graph.
pub(super) type Value = String;

/// A graph that is being written.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Graph {
    #[prost(message, repeated, tag = "1")]
    nodes: Vec<Node>,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(message, repeated, tag = "5")]
    constants: Vec<Tensor>,
    #[prost(message, repeated, tag = "11")]
    inputs: Vec<Port>,
    #[prost(message, repeated, tag = "12")]
    outputs: Vec<Port>,
}

impl Graph {
    /// Adds an input of integers with a row for each text and a column for each token.
    pub(super) fn input(&mut self, name: &str) {
        let sizes = ["texts", "tokens"].map(|name| Size { name: name.to_owned() }).into();
        self.inputs.push(Port::new(name, Element::Int64, Some(Shape { sizes })));
    }

    pub(super) fn floats(&mut self, shape: &[usize], values: &[f32]) -> Value {
        let bytes: Vec<_> = values.iter().map(|value| value.to_le_bytes()).collect();
        self.constant(shape, Element::Float, bytes.into_flattened())
    }

    pub(super) fn float(&mut self, value: f32) -> Value {
        self.floats(&[], &[value])
    }

    pub(super) fn integers(&mut self, shape: &[usize], values: &[i64]) -> Value {
        let bytes = values.iter().flat_map(|value| value.to_le_bytes());
        self.constant(shape, Element::Int64, bytes.collect())
    }

    pub(super) fn list(&mut self, values: &[i64]) -> Value {
        self.integers(&[values.len()], values)
    }

    pub(super) fn constant(&mut self, shape: &[usize], element: Element, bytes: Vec<u8>) -> Value {
        let name = format!("c{}", self.constants.len());
        let shape = shape.iter().map(|&size| size as i64).collect();
        self.constants.push(Tensor { shape, element: element as i32, name: name.clone(), bytes });
        name
    }

    pub(super) fn op(&mut self, kind: &str, inputs: &[&str]) -> Value {
        self.op_with(kind, inputs, &[])
    }

    pub(super) fn op_with(
        &mut self,
        kind: &str,
        inputs: &[&str],
        settings: &[(&str, Setting<'_>)],
    ) -> Value {
        let [output] = self.node(kind, inputs, settings);
        output
    }

    /// Adds an operator with any number of outputs.
    pub(super) fn node<const OUTPUTS: usize>(
        &mut self,
        kind: &str,
        inputs: &[&str],
        settings: &[(&str, Setting<'_>)],
    ) -> [Value; OUTPUTS] {
        let outputs = std::array::from_fn(|at| format!("v{}_{at}", self.nodes.len()));
        self.nodes.push(Node {
            inputs: inputs.iter().map(|&input| input.to_owned()).collect(),
            outputs: outputs.to_vec(),
            kind: kind.to_owned(),
            attributes: settings.iter().map(|&(name, value)| Attribute::new(name, value)).collect(),
        });
        outputs
    }

    /// The bytes of the file, with `result` as its only output.
    pub(super) fn finish(mut self, result: &str, name: &str) -> Vec<u8> {
        self.nodes.push(Node {
            inputs: vec![result.to_owned()],
            outputs: vec![name.to_owned()],
            kind: "Identity".to_owned(),
            attributes: Vec::new(),
        });
        self.outputs.push(Port::new(name, Element::Float, None));
        name.clone_into(&mut self.name);
        let operators = Some(Operators { domain: Some(String::new()), version: OPSET });
        Model { ir_version: IR_VERSION, graph: Some(self), operators }.encode_to_vec()
    }
}

#[derive(Clone, PartialEq, Message)]
struct Model {
    #[prost(int64, tag = "1")]
    ir_version: i64,
    #[prost(message, optional, tag = "7")]
    graph: Option<Graph>,
    #[prost(message, optional, tag = "8")]
    operators: Option<Operators>,
}

#[derive(Clone, PartialEq, Message)]
struct Operators {
    #[prost(string, optional, tag = "1")]
    domain: Option<String>,
    #[prost(int64, tag = "2")]
    version: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Node {
    #[prost(string, repeated, tag = "1")]
    inputs: Vec<String>,
    #[prost(string, repeated, tag = "2")]
    outputs: Vec<String>,
    #[prost(string, tag = "4")]
    kind: String,
    #[prost(message, repeated, tag = "5")]
    attributes: Vec<Attribute>,
}

#[derive(Clone, PartialEq, Message)]
struct Attribute {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(float, optional, tag = "2")]
    float: Option<f32>,
    #[prost(int64, optional, tag = "3")]
    int: Option<i64>,
    #[prost(int64, repeated, packed = "false", tag = "8")]
    ints: Vec<i64>,
    /// Names the field that is set.
    #[prost(int32, tag = "20")]
    kind: i32,
}

impl Attribute {
    fn new(name: &str, value: Setting<'_>) -> Self {
        let named = Self { name: name.to_owned(), ..Self::default() };
        match value {
            Setting::Float(float) => Self { float: Some(float), kind: 1, ..named },
            Setting::Int(int) => Self { int: Some(int), kind: 2, ..named },
            Setting::Ints(ints) => Self { ints: ints.to_vec(), kind: 7, ..named },
        }
    }
}

#[derive(Clone, PartialEq, Message)]
struct Tensor {
    #[prost(int64, repeated, packed = "false", tag = "1")]
    shape: Vec<i64>,
    #[prost(int32, tag = "2")]
    element: i32,
    #[prost(string, tag = "8")]
    name: String,
    #[prost(bytes = "vec", tag = "9")]
    bytes: Vec<u8>,
}

/// An input or an output of a graph.
#[derive(Clone, PartialEq, Message)]
struct Port {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, optional, tag = "2")]
    kind: Option<Kind>,
}

impl Port {
    fn new(name: &str, element: Element, shape: Option<Shape>) -> Self {
        let tensor = Some(TensorKind { element: element as i32, shape });
        Self { name: name.to_owned(), kind: Some(Kind { tensor }) }
    }
}

#[derive(Clone, PartialEq, Message)]
struct Kind {
    #[prost(message, optional, tag = "1")]
    tensor: Option<TensorKind>,
}

#[derive(Clone, PartialEq, Message)]
struct TensorKind {
    #[prost(int32, tag = "1")]
    element: i32,
    #[prost(message, optional, tag = "2")]
    shape: Option<Shape>,
}

#[derive(Clone, PartialEq, Message)]
struct Shape {
    #[prost(message, repeated, tag = "1")]
    sizes: Vec<Size>,
}

#[derive(Clone, PartialEq, Message)]
struct Size {
    #[prost(string, tag = "2")]
    name: String,
}
