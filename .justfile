set shell := ["bash", "-euo", "pipefail", "-c"]

# List the recipes.
_default:
    @just --list

# Check format, lints, tests, licences and advisories; changes no files.
check: && test
    cargo fmt --all --check
    cargo clippy --locked --workspace --all-targets -- -D warnings
    CHECK_ADVISORIES="${CHECK_ADVISORIES:-1}" .ci/check licences

# Fix format and lints where a tool can.
fix:
    cargo fmt --all
    cargo clippy --locked --workspace --all-targets --fix --allow-dirty --allow-staged

# Run the default tests, or those of any tier whose names match, such as `jobs` or `faults::`.
test *filter:
    cargo test --locked {{filter}}

# Write the types and operations of the SDKs from the API document.
sdks:
    UPDATE_SDKS=1 cargo test --locked --lib -- the_sdks_have every_operation_keeps_its_id

# Run the demo tour on three nodes.
tour:
    cargo run --locked --release -- demo tour

# Run a benchmark; `quick` compares this build with the binary that `benches/keep` has built.
bench *arguments:
    if [ -z "${SKEP_BIN:-}" ]; then cargo build --locked --profile measure -p skep -p benches; fi
    cargo run --locked --profile measure -p benches -- {{arguments}}

# Run fault injection against real clusters; `short` by default.
chaos *arguments="short":
    cargo run --locked -p chaos -- {{arguments}}
