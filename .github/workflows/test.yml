# Runs the lanes of `.ci/run` in parallel, and the tests on the other two operating systems.
name: test

on:
  push:
    branches: [main]
  pull_request:
  # Every night with fresh seeds.
  schedule:
    - cron: '17 3 * * *'

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

env:
  CARGO_INCREMENTAL: 0

jobs:
  lane:
    strategy:
      fail-fast: false
      matrix:
        lane: [quick, faults, matrix]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          # The releases are built from the history.
          fetch-depth: 0
          persist-credentials: false
      - run: rustup toolchain install stable --profile default --no-self-update
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.lane }}
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.lane == 'matrix'
      # The steps install packages, and create network namespaces.
      - run: >-
          sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" RAFTLINE_FETCH_ADVISORIES=1
          .ci/run ${{ github.event_name == 'schedule' && '--full' || '' }} ${{ matrix.lane }}
      - name: Let the cache read the build
        run: sudo chown -R "$USER" target ~/.cargo

  other-systems:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install stable --profile minimal --no-self-update
      - uses: Swatinem/rust-cache@v2
      - run: cargo +stable test --locked --no-fail-fast
      - run: cargo +stable test --locked --no-fail-fast --tests -- --ignored
      - run: cargo +stable run --locked --example kv -- cluster
      - run: cargo +stable run --locked --example jobs -- cluster --jobs 300
