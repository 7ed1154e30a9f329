#!/usr/bin/env bash
# Fills FOLDER with the part that the package and the image share: BINARY, ONNX Runtime, the licences of everything in
# them, and the credits for the texts that the detectors learned from.
set -euo pipefail
binary="$(realpath "${1:?usage: program.sh BINARY FOLDER}")"
folder="$(realpath -m "${2:?usage: program.sh BINARY FOLDER}")"
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
sources="${CARGO_HOME:-$HOME/.cargo}/registry/src"
licences="$folder/third-party"

install -D -m 755 "$binary" "$folder/skep"
# The line tables are two thirds of the file. The names of functions stay, for backtraces and profiles.
strip --strip-debug "$folder/skep"
deploy/package/onnxruntime.sh "$folder"
cp LICENSE-APACHE LICENSE-MIT "$folder"

mkdir "$licences"
# Our own crates have their path in brackets, and so are left out.
cargo tree --locked -p skep --edges normal,no-proc-macro --prefix none --format '{p} {l}' |
    sed -e '\| (/|d' -e 's/ (\*)$//' | sort -u >"$licences/crates.txt"
while read -r crate release _; do
    copies=("$sources"/*/"$crate-${release#v}")
    # C libraries, fonts and tables in a crate have licences of their own. Some crates name theirs and ship no text.
    env -C "${copies[0]%/*}" find "${copies[0]##*/}" -name tests -prune -o ! -name '*.rs' \
        \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'copyright*' -o -iname 'notice*' \) -prune \
        -exec cp -r --parents -t "$licences" {} +
done <"$licences/crates.txt"

# A build script embeds Swagger UI, so the list lacks it.
swagger="$(cargo pkgid --locked utoipa-swagger-ui-vendored)"
archives=("$sources"/*/"utoipa-swagger-ui-vendored-${swagger##*@}"/res/*.zip)
unzip -qjW "${archives[0]}" '*/LICENSE' '*/NOTICE' -d "$licences/swagger-ui"
cp node/console/licences.txt "$licences/console.txt"
cp deploy/models/SETS.md "$licences"
cp actors/formats/vocabulary/README.md "$licences/cl100k_base.md"
chmod -R u=rwX,go=rX "$folder"
