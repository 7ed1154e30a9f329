name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  versions:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v4
      - run: deploy/package/versions.sh "$GITHUB_REF_NAME"

  package:
    needs: versions
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # A binary needs the glibc that it was built with, and the runner's is newer than Debian 12's.
    container: rust:1.95-bookworm
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - run: apt-get update && apt-get install -y --no-install-recommends python3-pip unzip
      - run: deploy/package.sh out
      - name: Try the package
        run: |
          name="skep-${GITHUB_REF_NAME#v}-$(uname -m)"
          tar -xzf "out/$name.tar.gz"
          "$name/skep" --output table model evaluate > evaluation.txt
          grep ' on ort$' evaluation.txt
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: out
          if-no-files-found: error

  draft:
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - name: Take both SDKs from a package
        run: tar -xzf skep-*-x86_64.tar.gz --strip-components 2 --wildcards 'skep-*-x86_64/sdk/skep-*'
      - run: sha256sum skep-* > SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes skep-* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
