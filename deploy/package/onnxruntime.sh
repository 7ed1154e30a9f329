#!/usr/bin/env bash
# Puts ONNX Runtime and its licences into FOLDER/lib, where a skep in FOLDER finds it. Needs pip and unzip.
set -euo pipefail
folder="${1:?usage: onnxruntime.sh FOLDER}"
wheels="$(mktemp -d)"
trap 'rm -rf "$wheels"' EXIT

# The library needs no Python. The version only selects the wheel whose checksum is pinned.
python3 -m pip download --quiet --disable-pip-version-check --no-deps --only-binary :all: \
    --python-version 3.12 --platform "manylinux_2_28_$(uname -m)" --dest "$wheels" \
    --require-hashes --requirement "$(dirname "${BASH_SOURCE[0]}")/onnxruntime.txt"
unzip -qj "$wheels"/*.whl -d "$wheels/files" \
    'onnxruntime/capi/libonnxruntime*' onnxruntime/LICENSE onnxruntime/ThirdPartyNotices.txt
install -D -m 644 -t "$folder/lib" "$wheels"/files/*
