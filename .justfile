set shell := ["bash", "-euo", "pipefail", "-c"]

# List the recipes.
_default:
    @just --list

# Check format, lints, tests, licences and advisories; changes no files.
check: && test
    cargo fmt --all --check
    cargo clippy --locked --workspace --all-targets -- -D warnings
    if command -v cargo-deny >/dev/null; then cargo deny --config .deny.toml check; else echo "cargo-deny is not installed: licences and advisories are NOT checked"; fi

# Fix format and lints where a tool can.
fix:
    cargo fmt --all
    cargo clippy --locked --workspace --all-targets --fix --allow-dirty --allow-staged

# Run the tests, or those that match the arguments.
test *filter:
    if command -v cargo-nextest >/dev/null; then cargo nextest run --locked --workspace {{filter}}; else cargo test --locked --workspace {{filter}}; fi

# Write the types and operations of the SDKs from the API document.
sdks:
    UPDATE_SDKS=1 cargo test --locked --workspace --lib -- the_sdks_have every_operation_keeps_its_id

# Run the demo tour on three nodes.
tour:
    cargo run --locked --release -- demo tour

# Run benchmarks against comparable software.
bench *arguments:
    cargo run --locked --release -p benches -- {{arguments}}

# Run fault injection against real clusters; `short` by default.
chaos *arguments="short":
    cargo run --locked -p chaos -- {{arguments}}
