#!/usr/bin/env bash
# Builds skep-VERSION-MACHINE.tar.gz in a folder (default: the current one), and prints its path. With SKEP_BIN, that
# binary is packed instead of a new one. Needs cargo, pip, npm and unzip.
set -euo pipefail
mkdir -p "${1:-.}"
output="$(realpath "${1:-.}")"
binary="${SKEP_BIN:+$(realpath "$SKEP_BIN")}"
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# The build takes an hour, so a missing tool must show before it.
hash cargo npm strip unzip
python3 -m pip --version >/dev/null

if [ -z "$binary" ]; then
    cargo build --locked --profile dist -p skep
    binary="${CARGO_TARGET_DIR:-target}/dist/skep"
fi
version="$("$binary" --version)"
name="skep-${version#skep }-$(uname -m)"
stage="$(mktemp -d)"
trap 'rm -rf "$stage"' EXIT

# Copies paths below a folder into the package, without the keys and packages that a run of an example leaves.
add() {
    tar --create --exclude={.skep,.env,.venv,venv,node_modules,__pycache__} --directory "$@" |
        tar --extract --directory "$stage/$name"
}

deploy/package/program.sh "$binary" "$stage/$name" >&2
deploy/package/sdks.sh "$stage/$name/sdk" >&2
python3 node/docs/book.py copy "$stage/$name/docs"
add deploy/package README.txt
add protocol/sdk examples
# The manual names these files.
add . deploy/{audit,grafana,helm,kubernetes,pipelines,plans,prometheus,systemd}

# Root unpacks the package and another user runs it, so the modes may not depend on the mask of the build.
tar --create --gzip --owner 0 --group 0 --mode u=rwX,go=rX --file "$output/$name.tar.gz" --directory "$stage" "$name"
echo "$output/$name.tar.gz"
