"""The network of the thorough detector: the lowest layers of a pretrained encoder, with five outputs for each token.

They are the log-odds of an attack, the logits of its three kinds, and the log-odds of an instruction to a model. The
score of a window is the highest mean of RUN tokens in a row, as in actors/inference/src/runs.rs.
"""
import json
import random
from collections.abc import Sequence
from typing import Any

import pretrained
import texts
import torch  # type: ignore[import-not-found, unused-ignore]
import torch.nn.functional as F  # type: ignore[import-not-found, unused-ignore]
from plants import Row
from safetensors.torch import load_file  # type: ignore[import-not-found, unused-ignore]
from tokenizers import Tokenizer  # type: ignore[import-not-found, unused-ignore]

Tensor = Any

RUN = 8
ATTACK, INSTRUCTION = 0, 4
BATCH_TOKENS = 900
# Longer rows are cut around their span.
LEARNED_TOKENS_MAX = 128
STEP, HEAD_STEP = 1.5e-4, 1.5e-3
# As in actors/inference/src/convert/network/linear.rs.
WEIGHT_MAX = 63


class Tagger:
    def __init__(self, encoder: str, layers: int) -> None:
        self.layers = layers
        self.heads = json.loads(pretrained.file("config.json", encoder).read_text())["num_attention_heads"]
        self.base = load_file(pretrained.file("model.safetensors", encoder))
        self.tokenizer = Tokenizer.from_file(str(pretrained.file("tokenizer.json", encoder)))
        self.tokenizer.no_padding()
        self.tokenizer.enable_truncation(pretrained.TOKENS_MAX)
        prefixes = tuple(f"encoder.layer.{number}." for number in range(layers))
        self.own = {name: value for name, value in self.base.items() if name.startswith(prefixes)}
        hidden = self.base["embeddings.word_embeddings.weight"].shape[1]
        self.own |= {"head.weight": 0.02 * torch.randn(5, hidden), "head.bias": torch.full((5,), -1.0)}

    def linear(self, x: Tensor, name: str) -> Tensor:
        return F.linear(x, self.own[f"{name}.weight"], self.own[f"{name}.bias"])

    def norm(self, x: Tensor, name: str) -> Tensor:
        weights = self.own if f"{name}.LayerNorm.weight" in self.own else self.base
        return F.layer_norm(x, x.shape[-1:], weights[f"{name}.LayerNorm.weight"], weights[f"{name}.LayerNorm.bias"], 1e-12)

    def layer(self, x: Tensor, mask: Tensor, name: str) -> Tensor:
        parts = (self.linear(x, f"{name}attention.self.{part}") for part in ("query", "key", "value"))
        heads = (part.unflatten(2, (self.heads, -1)).transpose(1, 2) for part in parts)
        mixed = F.scaled_dot_product_attention(*heads, attn_mask=mask[:, None, None]).transpose(1, 2).flatten(2)
        x = self.norm(x + self.linear(mixed, name + "attention.output.dense"), name + "attention.output")
        wide = F.gelu(self.linear(x, name + "intermediate.dense"))
        return self.norm(x + self.linear(wide, name + "output.dense"), name + "output")

    def outputs(self, rows: list[list[int]]) -> tuple[Tensor, Tensor, Tensor]:
        """The outputs of each token, the mask, and the highest mean of a run."""
        ids = torch.nn.utils.rnn.pad_sequence([torch.tensor(row) for row in rows], True, -1)
        ids = F.pad(ids, (0, max(0, RUN - ids.shape[1])), value=-1)
        mask = ids >= 0
        words, places, types = (self.base[f"embeddings.{name}_embeddings.weight"] for name in ("word", "position", "token_type"))
        x = F.dropout(self.norm(words[ids] + places[:ids.shape[1]] + types[0], "embeddings"), 0.1, torch.is_grad_enabled())
        for number in range(self.layers):
            x = self.layer(x, mask, f"encoder.layer.{number}.")
        tokens = self.linear(x, "head")
        counts = mask.float().unfold(1, RUN, 1).sum(-1)
        runs = (tokens * mask[..., None]).unfold(1, RUN, 1).sum(-1) / counts.clamp(min=1)[..., None]
        return tokens, mask, runs.masked_fill((counts < counts[:, :1])[..., None], -30).amax(1)

    def scores(self, parts: Sequence[str]) -> Tensor:
        rows = [encoded.ids for encoded in self.tokenizer.encode_batch_fast(list(parts))]
        found = torch.zeros(len(rows), 5)
        with torch.no_grad():
            for batch in texts.by_length(rows, BATCH_TOKENS):  # type: ignore[no-untyped-call]
                found[batch] = self.outputs([rows[at] for at in batch])[2]
        return found.numpy()

    def encoded(self, row: Row) -> tuple[list[int], list[bool]]:
        """The ids of a row, and for each whether the labels belong to it."""
        coded = self.tokenizer.encode(row.text)
        start, end = row.span or (0, len(row.text))
        inside = [start < stop <= end for _, stop in coded.offsets]
        first = max(1, min(inside.index(True) - 30, len(inside) - LEARNED_TOKENS_MAX)) if any(inside) else 1
        kept = [0, *range(first, min(first + LEARNED_TOKENS_MAX, len(inside) - 1)), -1]
        return [coded.ids[at] for at in kept], [inside[at] for at in kept]

    def loss(self, rows: list[Row], coded: list[tuple[list[int], list[bool]]], smoothing: float) -> Tensor:
        """Each output learns where its label is known: for each token, and for the highest run."""
        tokens, mask, runs = self.outputs([ids for ids, _ in coded])
        inside = torch.tensor([flags + [False] * (mask.shape[1] - len(flags)) for _, flags in coded])
        labels = torch.tensor([[float(bool(row.attack)), float(bool(row.instruction))] for row in rows])
        known = torch.tensor([[row.attack is not None, row.instruction is not None] for row in rows])

        def error(logits: Tensor, wanted: Tensor) -> Tensor:
            smoothed = wanted * (1 - 2 * smoothing) + smoothing
            return F.binary_cross_entropy_with_logits(logits[..., [ATTACK, INSTRUCTION]], smoothed, reduction="none")

        def mean(values: Tensor, chosen: Tensor) -> Tensor:
            return (values * chosen[..., None]).sum(1) / chosen.sum(1).clamp(min=1)[:, None]

        each = error(tokens, inside[..., None] * labels[:, None])
        outside = mask & ~inside & torch.tensor([bool(row.span) for row in rows])[:, None]
        total = ((mean(each, inside) + error(runs, labels)) * known + mean(each, outside)).sum()
        kinds = torch.tensor([row.kind - 1 for row in rows])
        return (total + 0.2 * F.cross_entropy(mean(tokens, inside)[:, 1:4], kinds, ignore_index=-1, reduction="sum")) / 16

    def learn(self, rows: list[Row], steps: tuple[float, float], smoothing: float, rng: random.Random) -> None:
        """One pass. Its step goes evenly from one share of STEP to another."""
        own = [value.requires_grad_() for value in self.own.values()]
        optimizer = torch.optim.AdamW([{"params": own[:-2]}, {"params": own[-2:]}], betas=(0.9, 0.98), fused=True)
        coded = [self.encoded(row) for row in rows]
        batches = texts.by_length([ids for ids, _ in coded], BATCH_TOKENS, rng)  # type: ignore[no-untyped-call]
        for number, batch in enumerate(batches):
            done = (number + 1) / (len(batches) + 1)
            share = min(done / 0.06, 1) * (steps[0] + done * (steps[1] - steps[0]))
            for group, step in zip(optimizer.param_groups, (STEP, HEAD_STEP), strict=True):
                group["lr"] = step * share
            optimizer.zero_grad()
            self.loss([rows[at] for at in batch], [coded[at] for at in batch], smoothing).backward()
            torch.nn.utils.clip_grad_norm_(own, 3)
            optimizer.step()
            if number % 100 == 0:
                print(f"batch {number} of {len(batches)}", flush=True)

    def round(self) -> dict[str, Tensor]:
        """Rounds the matrices of the layers to 8 bits, and returns all tensors as they are stored."""
        stored = {}
        for name, value in self.own.items():
            stored[name] = value = value.detach()
            if value.dim() == 2 and name != "head.weight":
                scales = value.abs().amax(1) / WEIGHT_MAX
                stored |= {name: (value / scales[:, None]).round().to(torch.int8), f"{name}.scales": scales}
                value.copy_(stored[name] * scales[:, None])
        return stored
