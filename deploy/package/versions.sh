#!/usr/bin/env bash
# Fails unless TAG, such as v1.2.3, names the version of the binary and of both SDKs in the current checkout.
set -euo pipefail
tag="${1:?usage: versions.sh TAG}"
status=0

check() {
    local file="$1" lines="$2" version
    version="$(sed -nE "$lines"' s/^ *"?version"? ?[=:] "(.*)",?$/\1/p' "$file")"
    if [ "v$version" != "$tag" ]; then
        echo "$file has version $version, and the tag is $tag" >&2
        status=1
    fi
}

check Cargo.toml '/^\[workspace.package\]/,/^\[/'
check Cargo.lock '/^name = "skep"$/,/^$/'
check protocol/sdk/python/pyproject.toml '/^\[project\]/,/^\[/'
check protocol/sdk/typescript/package.json '/^  "version"/'
exit "$status"
