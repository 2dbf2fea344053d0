name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        part: [test, race, lint, rest]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # make compat and make lint read past releases
          persist-credentials: false
      - id: go
        uses: actions/setup-go@v6
        with:
          go-version: 1.26.x
          cache: false # the parts compile with different flags, so each has its own cache
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cache/redlock
            .bin/tools
          key: ${{ matrix.part }}-${{ steps.go.outputs.go-version }}-${{ hashFiles('go.sum', '*/go.sum', 'Makefile') }}
          restore-keys: ${{ matrix.part }}-${{ steps.go.outputs.go-version }}-
      - run: |
          cache=~/.cache/redlock
          mkdir -p "$cache" .bin/tools
          sudo env "PATH=$PATH" "GOCACHE=$cache/build" "GOMODCACHE=$cache/modules" "GOLANGCI_LINT_CACHE=$cache/lint" \
            bash .ci/run change "$PART"
          sudo chown -R "$USER" "$cache" .bin/tools # so that they can be saved
        env:
          PART: ${{ matrix.part }}

  macos:
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.26.x
          cache-dependency-path: "**/go.sum"
      - run: |
          brew install redis postgresql@17 mariadb prometheus jq
          echo "$(brew --prefix postgresql@17)/bin" >>"$GITHUB_PATH"
      - run: make test
        env:
          REDLOCK_REQUIRE_REDIS: 1

  windows:
    runs-on: windows-2025
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.26.x
          cache-dependency-path: "**/go.sum"
      - run: go test ./testing/fakelock ./fencing/... ./cmd/redlock/internal/supervise
      - run: go -C integration test ./portable
