name: Nightly

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        shell: bash # for pipefail
        run: make -s nightly-parts | jq -Rr '"parts=\(split(" "))"' >>"$GITHUB_OUTPUT"

  newest-go:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # .ci/run requires full history
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable # the CI workflow uses the oldest supported version
          cache: false # the tests run as root, which has its own caches
      - run: sudo env "PATH=$PATH" bash .ci/run change test

  check:
    name: ${{ matrix.part }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240 # mutants takes longest
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # compat-all and traffic read past releases
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false # the checks run as root, which has its own caches
      - uses: mamba-org/setup-micromamba@v3
      - run: sudo env "PATH=$PATH" bash .ci/run nightly "$PART"
        env:
          PART: ${{ matrix.part }}
      - if: failure() && matrix.part == 'fuzz'
        uses: actions/upload-artifact@v6
        with:
          name: fuzz-inputs
          path: "**/testdata/fuzz"
          if-no-files-found: ignore
