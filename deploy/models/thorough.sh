#!/usr/bin/env bash
# Creates OUT, the bundle of the thorough detector (165 MB), for `skep model upload docrisk-thorough`. Needs Python
# 3.11 with venv and pip, PyPI, and the pretrained encoder: from huggingface.co, or from the folder ENCODER_DIR.
set -Eeuo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
out="${1:?usage: thorough.sh OUT}"

venv="$(mktemp -d)"
trap 'rm -rf "$venv" "$out.part"' EXIT
python3 -m venv "$venv"
"$venv/bin/pip" --quiet --disable-pip-version-check install --constraint "$here/requirements.txt" numpy onnx huggingface_hub
"$venv/bin/python" -B "$here/export_thorough.py" "$out.part"
mv "$out.part" "$out"
