name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  run:
    runs-on: ubuntu-24.04
    # Without a cache, the dependencies are built first.
    timeout-minutes: ${{ github.event_name == 'schedule' && 180 || 90 }}
    steps:
      - uses: actions/checkout@v4
        with:
          # The rolling upgrade builds the last release.
          fetch-depth: 0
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
      - if: github.event_name != 'schedule'
        run: bash .ci/run
      - if: github.event_name == 'schedule'
        uses: mamba-org/setup-micromamba@v2
      # Some tests mount disks, and the complete run fails if they are skipped.
      - if: github.event_name == 'schedule'
        run: |
          trap 'sudo chown -R "$USER" ~/.cache ~/.cargo' EXIT
          sudo env "PATH=$PATH" "HOME=$HOME" bash .ci/run all

  # The gate leaves out these checks.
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
