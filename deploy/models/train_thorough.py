"""Trains the thorough detector: low-rank changes (LoRA) of the pretrained encoder, and a linear head on the mean of
its tokens. Writes thorough.safetensors, which is compiled into `skep model install thorough`.

    train_thorough.py WORK              # after public_texts.py WORK
    train_thorough.py WORK FILE...      # goes on from thorough.safetensors with new batches, and some earlier texts

The head has four outputs: the log-odds of an attack, and the logits of its three kinds.
"""
import random
import sys
from pathlib import Path

import numpy as np
import torch
import torch.nn.functional as F
from safetensors.numpy import save_file
from safetensors.torch import load_file
from tokenizers import Tokenizer

import pretrained
import texts

HIDDEN, HEADS, RANK = 384, 12, 16
# The lowest layers stay as they are, which saves their backward pass.
FROZEN = 2
CHANGED = ["attention.self.query", "attention.self.key", "attention.self.value", "attention.output.dense",
           "intermediate.dense", "output.dense"]
EPOCHS, STEP, BATCH_TOKENS = 3, 1.5e-3, 1_000
# Lower than that of the fast detector, so that both quarantine about as many ordinary documents.
FALSE_ALARMS = 0.02
# Further training scores this many public windows, and learns from those that look most like attacks.
SEARCHED, HARD = 10_000, 500
# Share of the short texts that stand inside a public window. Without them, its tone excuses an attack.
EMBEDDED = 0.12


class Thorough:
    def __init__(self, trained=None):
        self.base = load_file(pretrained.file("model.safetensors"))
        self.tokenizer = Tokenizer.from_file(str(pretrained.file("tokenizer.json")))
        self.tokenizer.no_padding()
        self.tokenizer.enable_truncation(pretrained.TOKENS_MAX)
        self.own = {"head.weight": 0.02 * torch.randn(4, HIDDEN), "head.bias": torch.zeros(4)}
        for name in (f"encoder.layer.{n}.{part}" for n in range(FROZEN, pretrained.LAYERS) for part in CHANGED):
            rows, columns = self.base[f"{name}.weight"].shape
            self.own[f"{name}.up"] = torch.zeros(rows, RANK)
            self.own[f"{name}.down"] = torch.randn(RANK, columns) / columns**0.5
        if trained:
            self.own = {name: value.float() for name, value in load_file(trained).items()}

    def linear(self, x, name):
        y = F.linear(x, self.base[f"{name}.weight"], self.base[f"{name}.bias"])
        if f"{name}.up" in self.own:
            y.addmm_(F.linear(x, self.own[f"{name}.down"]), self.own[f"{name}.up"].T)
        return y

    def norm(self, x, name):
        return F.layer_norm(x, [HIDDEN], self.base[f"{name}.LayerNorm.weight"], self.base[f"{name}.LayerNorm.bias"], 1e-12)

    def layer(self, x, mask, number):
        name = f"encoder.layer.{number}."
        heads = (self.linear(x, name + part).view(*mask.shape, HEADS, -1).transpose(1, 2) for part in CHANGED[:3])
        mixed = F.scaled_dot_product_attention(*heads, attn_mask=mask[:, None, None]).transpose(1, 2).reshape(x.shape)
        x = self.norm(x + self.linear(mixed, name + "attention.output.dense"), name + "attention.output")
        wide = F.gelu(self.linear(x, name + "intermediate.dense"))
        return self.norm(x + self.linear(wide, name + "output.dense"), name + "output")

    def pooled(self, rows, layers=pretrained.LAYERS):
        ids = torch.nn.utils.rnn.pad_sequence([torch.tensor(row) for row in rows], True, -1)
        mask, table = ids >= 0, lambda name: self.base[f"embeddings.{name}_embeddings.weight"]
        x = table("word")[ids] + table("position")[:ids.shape[1]] + table("token_type")[0]
        x = F.dropout(self.norm(x, "embeddings"), 0.1, torch.is_grad_enabled()).flatten(0, 1)
        for number in range(layers):
            x = self.layer(x, mask, number)
        return (x.view(*mask.shape, -1) * mask[..., None]).sum(1) / mask.sum(1, keepdim=True)

    def head(self, pooled):
        return F.linear(pooled, self.own["head.weight"], self.own["head.bias"])

    def ids(self, parts):
        return [encoded.ids for encoded in self.tokenizer.encode_batch_fast(parts)]

    @torch.no_grad()
    def vectors(self, rows, layers=pretrained.LAYERS):
        found = torch.zeros(len(rows), HIDDEN)
        for batch in texts.by_length(rows, BATCH_TOKENS):
            found[batch] = self.pooled([rows[at] for at in batch], layers)
        return found

    @torch.no_grad()
    def odds(self, parts):
        return self.head(self.vectors(self.ids(parts)))[:, 0].numpy()


def loss(logits, attack, labels):
    """`attack` is the probability to learn; the kind is learned where a label names one."""
    kinds = F.cross_entropy(logits[:, 1:], labels - 1, ignore_index=-1, reduction="sum")
    return F.binary_cross_entropy_with_logits(logits[:, 0], attack, reduction="sum") + 0.3 * kinds


def examples(labelled, public, rng):
    """One epoch. Some texts stand inside others or in capitals, attacks as often as harmless ones."""
    found = [(text, 0) for text in rng.sample(public, len(labelled) // 10)]
    for text, label in labelled:
        if rng.random() < 0.02:
            text = text.upper()
        if rng.random() < EMBEDDED and len(text) < 200:
            text = texts.embedded(text, rng.choice(public), rng)
        found.append((text, label))
    return found


def save(model):
    slope, offset = texts.calibrate(model.odds, FALSE_ALARMS)
    own = {name: value.detach().numpy().astype(np.float16) for name, value in model.own.items()}
    save_file(own | {"calibration": np.float32([slope, offset])}, texts.HERE / "thorough.safetensors")


def main(work, files):
    rng = random.Random(1)
    torch.manual_seed(1)
    torch.set_flush_denormal(True)
    # Uses bfloat16 where the processor has it.
    torch.set_float32_matmul_precision("medium")
    model, labelled, epochs, step = Thorough(), texts.labelled(), EPOCHS, STEP
    public = texts.public(work)
    if files:
        new = texts.labelled([row for file in files for row in texts.read(file)])
        model, labelled, epochs, step = Thorough(texts.HERE / "thorough.safetensors"), new + rng.sample(labelled, max(len(new) // 2, 1_000)), 1, STEP / 3
        searched = rng.sample(public, SEARCHED)
        labelled += [(searched[at], 0) for at in np.argsort(-model.odds(searched))[:HARD]]
    own = [value.requires_grad_() for value in model.own.values()]
    optimizer = torch.optim.AdamW(own, STEP, betas=(0.9, 0.98), fused=True)
    for epoch in range(epochs):
        parts, labels = zip(*examples(labelled, public, rng))
        rows, labels = model.ids(parts), torch.tensor(labels)
        batches = texts.by_length(rows, BATCH_TOKENS, rng)
        for number, batch in enumerate(batches):
            done = (epoch + (number + 1) / len(batches)) / epochs
            optimizer.param_groups[0]["lr"] = step * min(done / 0.03, 1 - done)
            logits = model.head(model.pooled([rows[at] for at in batch]))
            optimizer.zero_grad()
            loss(logits, (labels[batch] > 0).float(), labels[batch]).backward()
            torch.nn.utils.clip_grad_norm_(own, 30)
            optimizer.step()
            if number % 100 == 0:
                print(f"epoch {epoch + 1}, batch {number} of {len(batches)}", flush=True)
        save(model)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
