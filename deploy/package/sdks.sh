#!/usr/bin/env bash
# Builds the wheel and the npm tarball of the SDKs in FOLDER. Needs pip and npm.
set -euo pipefail
folder="$(realpath -m "${1:?usage: sdks.sh FOLDER}")"
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# Builds in a copy, which gets the licences and has no output of an earlier build.
copy="$(mktemp -d)"
trap 'rm -rf "$copy"' EXIT
tar --create --directory protocol/sdk --exclude dist --exclude node_modules python typescript |
    tar --extract --no-same-owner --directory "$copy"
for sdk in python typescript; do
    cat LICENSE-MIT LICENSE-APACHE >"$copy/$sdk/LICENSE"
done

mkdir -p "$folder"
python3 -m pip wheel --quiet --disable-pip-version-check --no-deps --wheel-dir "$folder" "$copy/python"
cd "$copy/typescript"
npm pack --loglevel error --ignore-scripts=false --pack-destination "$folder"
