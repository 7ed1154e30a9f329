#!/usr/bin/env bash
# Creates OUT, a bundle of 90 MB with the sentence encoder all-MiniLM-L6-v2 for `skep model upload`. Needs Python
# 3.11 with venv and pip, PyPI, and the weights: from huggingface.co, or from the folder ENCODER_DIR. With 0 LAYERS
# a vector is the mean of those of its tokens, which is quick enough for benchmarks with a million.
set -Eeuo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
out="${1:?usage: minilm.sh OUT [LAYERS]}"

work="$(mktemp -d)"
trap 'rm -rf "$work" "$out.part"' EXIT
python3 -m venv "$work/venv"
"$work/venv/bin/pip" --quiet --disable-pip-version-check install --constraint "$here/requirements.txt" numpy onnx huggingface_hub
"$work/venv/bin/python" -B "$here/export_minilm.py" "$out.part" "${2:-6}"
mv "$out.part" "$out"
