//! Compares the shared features and the embedded engine with the plain computation: each window as a text of its own,
//! through the whole graph of the model.

use proptest::prelude::*;
use proptest::sample::Index;
use rten_tensor::{NdTensor, prelude::*};

use super::{SCANNER, TEXTS, text};
use crate::features::{Features, PARTS_MAX, plain};
use crate::fusion::{KINDS_FROM, MODEL_FROM};
use crate::model::{self, AUTO, DOCUMENT, LOGIT_UNIT, PROMPT, probability};
use crate::normal::Normal;
use crate::scan::Group;
use crate::windows::{sentences, windows};

fn by_graph(graph: &rten::Model, normal: &str) -> Vec<f32> {
    let node = |name| graph.node_id(name).unwrap();
    let ids = plain::ids(normal);
    let scale = NdTensor::from_data([1, 1], vec![model::scale(ids.len())]);
    let ids = NdTensor::from_data([1, ids.len()], ids);
    let inputs = vec![(node("ids"), ids.into()), (node("scale"), scale.into())];
    let [logits] = graph.run_n(inputs, [node("logits")], None).unwrap();
    NdTensor::<f32, 2>::try_from(logits).unwrap().iter().map(|logit| logit * LOGIT_UNIT).collect()
}

#[test]
fn each_window_and_sentence_has_the_outputs_of_the_graph() {
    let graph = rten::Model::load_static_slice(model::BYTES).unwrap();
    let texts = Vec::from_iter(TEXTS.chunks(20).step_by(3).map(|texts| texts.concat()));
    let mut group = Group::default();
    let mut expected = Vec::new();
    for text in &texts {
        group.add(&SCANNER.rules, text);
        let normal = Normal::of(text);
        let character = |byte: usize| text[..byte].chars().count() as u32;
        for bytes in [windows(text), sentences(text)].concat() {
            let part = normal.part((character(bytes.start), character(bytes.end)));
            expected.push(by_graph(&graph, &normal.text[part]));
        }
    }
    let outputs = |kinds_from| group.outputs(SCANNER.engine.as_ref(), 1, kinds_from).unwrap();
    assert_eq!(expected, outputs(f32::MIN));

    assert!(probability(KINDS_FROM) < MODEL_FROM);
    for (expected, found) in expected.iter().zip(outputs(KINDS_FROM)) {
        for odds in [AUTO, PROMPT, DOCUMENT] {
            assert_eq!(expected[odds], found[odds]);
            assert!(found[odds] < KINDS_FROM || *expected == found, "{found:?}");
        }
    }
}

proptest! {
    #[test]
    fn a_part_has_the_features_of_a_text_of_its_own(
        text in prop_oneof![text(), "[ab1 .я語]{0,30}"],
        cuts in proptest::collection::vec(any::<[Index; 2]>(), 1..=PARTS_MAX),
    ) {
        let text = Normal::of(&text).text;
        let byte = |cut: Index| text.floor_char_boundary(cut.index(text.len() + 1));
        let parts = Vec::from_iter(cuts.iter().map(|it| it.map(byte)).map(|[a, b]| a.min(b)..a.max(b)));
        for (mut ids, part) in Features::of(&text, &parts).ids().into_iter().zip(parts) {
            ids.sort_unstable();
            prop_assert_eq!(ids, plain::ids(&text[part]));
        }
    }
}
