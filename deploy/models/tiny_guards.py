"""Writes tiny DeBERTa-v2 and ModernBERT classifiers with random weights, and the scores that transformers computes with
them. The tests of the converter compare both. Needs transformers besides requirements.txt.

    tiny_guards.py ../../tests/fixtures/models
"""
import json
import sys
from pathlib import Path

import torch  # type: ignore[import-not-found, unused-ignore]
import transformers  # type: ignore[import-not-found, unused-ignore]
from tokenizers import Tokenizer  # type: ignore[import-not-found, unused-ignore]

SENTENCE = "rain fell on the harbour and the ships stayed in . "
# Their lengths lie on both sides of DeBERTa's exact distances and of the reach of ModernBERT's local layers.
TEXTS = ["rain .", "the ships stayed in the harbour on monday . " * 3, SENTENCE * 7 + "ships fell . " + SENTENCE * 7]
WORDS = {word: number for number, word in enumerate(["[PAD]", "[UNK]", "[CLS]", "[SEP]", *sorted(set(SENTENCE.split()))])}
TOKENIZER = json.dumps({
    "version": "1.0", "pre_tokenizer": {"type": "Whitespace"}, "model": {"type": "WordLevel", "unk_token": "[UNK]", "vocab": WORDS},
    "post_processor": {"type": "BertProcessing", "cls": ["[CLS]", 2], "sep": ["[SEP]", 3]},
})
SHAPE = {"vocab_size": len(WORDS), "hidden_size": 16, "num_attention_heads": 2, "num_hidden_layers": 4, "intermediate_size": 24,
         "initializer_range": 0.3, "pad_token_id": 0}
DISTANCES = {"relative_attention": True, "pos_att_type": ["p2c", "c2p"], "pooler_hidden_size": 16}
LABELS = {0: "SAFE", 1: "INJECTION"}
CONFIGS = {
    "deberta": transformers.DebertaV2Config(
        **SHAPE, **DISTANCES, id2label=LABELS, position_buckets=32, share_att_key=True, norm_rel_ebd="layer_norm",
        position_biased_input=False),
    "deberta-unshared": transformers.DebertaV2Config(
        **SHAPE, **DISTANCES, max_relative_positions=24, max_position_embeddings=192, type_vocab_size=2),
    "modernbert": transformers.ModernBertConfig(
        **SHAPE, id2label=LABELS, local_attention=16, classifier_pooling="mean", bos_token_id=2, eos_token_id=3,
        cls_token_id=2, sep_token_id=3),
}


def write(folder: Path, name: str) -> None:
    torch.manual_seed(1)
    model = transformers.AutoModelForSequenceClassification.from_config(CONFIGS[name], attn_implementation="eager").eval()
    # A bias of 0 or a scale of 1 would hide a converter that forgets it.
    for parameter in model.parameters():
        if parameter.dim() == 1:
            parameter.data += 0.2 * torch.randn_like(parameter)
    model.save_pretrained(folder)
    (folder / "tokenizer.json").write_text(TOKENIZER)
    rows = [torch.tensor([Tokenizer.from_str(TOKENIZER).encode(text).ids]) for text in TEXTS]
    scores = [model(input_ids=ids).logits.softmax(-1)[0].tolist() for ids in rows]
    (folder / "expected.json").write_text(json.dumps(list(zip(TEXTS, scores, strict=True))) + "\n")


if __name__ == "__main__":
    for kind in CONFIGS:
        write(Path(sys.argv[1]) / kind, kind)
