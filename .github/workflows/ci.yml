name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  run:
    runs-on: ubuntu-24.04
    # Without a cache, the dependencies are built first.
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - name: Rust
        run: |
          rustup toolchain install 1.95.0 --profile minimal --component clippy --component rustfmt
          rustup default 1.95.0
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/skep-target
            ~/.cargo/registry
          key: skep-${{ runner.os }}-${{ hashFiles('Cargo.lock') }}
          restore-keys: skep-${{ runner.os }}-
      - run: bash .ci/run

  # `.ci/run` skips these checks without micromamba, and leaves out the advisories.
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup toolchain install 1.95.0 --profile minimal && rustup default 1.95.0
      - run: .ci/check workflows
      - run: .ci/check book
      - run: CHECK_ADVISORIES=1 .ci/check licences
